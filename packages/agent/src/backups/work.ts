/** What an action of the backup driver gets. */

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
  readonly images: SnapshotImages;
  readonly templates: Pick<ImageStore, 'whole'>;
  readonly mirrors: Pick<MirrorData, 'restore'>;
  loop(): { readonly state: ClusterState; readonly status: { readonly term: number } };
  restic(target: Restic['target']): Restic;
  /** The folder in which this job may stage files. */
  stage(target: string): Promise<string>;
  /** Waits for the client of an export or import. */
  client(): Promise<Duplex>;
  /** Adds to the progress. A check also says up to where it has read. Throws when the signal has aborted. */
  count(bytes: number, upTo?: Omit<Cursor, 'bytes'>): void;
  /** Says how many bytes the action will have counted at its end. */
  expect(bytes: number): void;
  /** For work that counts no bytes: this share of it is done, from 0 to 1. */
  reach(share: number): void;
}
