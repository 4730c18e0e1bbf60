/** The context that the backup driver passes to each action. */

import type { Duplex } from 'node:stream';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Cursor } from '@n3x/core/model/backup/backup-job';
import type { ImageStore } from '../drivers/storage/images/image-store.ts';
import type { MirrorData } from '../drivers/storage/mirrors/mirror-data.ts';
import type { SnapshotImages } from '../drivers/storage/pools/snapshot-images.ts';
import type { VolumeStore } from '../drivers/storage/volumes/volume-store.ts';
import type { Restic } from './restic.ts';

/** One action in progress. */
export interface Work {
  /** Aborts when the action is cancelled, or n3xd ends. */
  readonly signal: AbortSignal;
  readonly store: VolumeStore;
  /** The images of volume snapshots on this host. */
  readonly images: SnapshotImages;
  /** The cluster's images on this host. `whole` returns a complete one by its id. */
  readonly templates: Pick<ImageStore, 'whole'>;
  readonly mirrors: Pick<MirrorData, 'restore'>;
  /** The host's loop, for the current state and Raft term. */
  loop(): { readonly state: ClusterState; readonly status: { readonly term: number } };
  restic(target: Restic['target']): Restic;
  /** The folder in which this job may stage files. */
  stage(target: string): Promise<string>;
  /** Waits for the client of an export or import. */
  client(): Promise<Duplex>;
  /**
   * Adds bytes to the progress. A verification also passes the position that it has reached. Throws when the signal has
   * aborted.
   */
  count(bytes: number, upTo?: Omit<Cursor, 'bytes'>): void;
  /** Reports the total number of bytes that the action will count. */
  expect(bytes: number): void;
  /** Reports progress as a share from 0 to 1, for work that counts no bytes. */
  reportShare(share: number): void;
}
