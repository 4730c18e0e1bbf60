/**
 * The port for the snapshots on one host. Actions are messages: `perform` returns immediately, and the outcome comes
 * back to the loop as a `snapshotDone` input, after a `snapshotsObserved` input that shows the effect. Every action is
 * idempotent. Snapshots outlive their volumes.
 *
 * A view is a temporary snapshot that a running QEMU serves without copying the disks.
 */

import type { Moment } from '../model/snapshot/snapshot.ts';
import type { HostVolume } from '../model/volume/volume.ts';
import type { NodeId } from '../raft/types.ts';
import type { Mark } from './mark.ts';
import type { OpenMirror } from './mirrors.ts';

/** One volume in one snapshot. */
export interface PartRef {
  readonly snapshot: string;
  /** The uid that the volume had then. */
  readonly uid: string;
}

/** A volume of a snapshot that is taken or fetched. */
export interface SnapshotVolume extends HostVolume {
  /** MiB beyond its reserve that the pool must keep free for guests if data is copied. Default: none. */
  readonly promisedMib?: number;
  /** MiB that are empty in the pool's replaced volumes and old copies. No guest fills them. Default: none. */
  readonly unfillableMib?: number;
}

/** The reason of an action that has failed for lack of disk space. */
export const DISK_FULL = 'DiskFull';

/** The reason of a `take` that was not needed. */
export const UNCHANGED = 'Unchanged';

/** One action on one snapshot. Each snapshot has at most one in progress, but `drop` may follow the others. */
export type SnapshotAction =
  /**
   * Take a snapshot of volumes of this host. No guest writes between the snapshots of two volumes, even if it is just
   * starting. The action fails unless every volume is here, and the epoch recorded next to its image is at least
   * `writer`. A complete snapshot with this id stays as it is; the remains of an interrupted attempt are deleted first.
   * The guest continues whatever happens, even if n3xd dies.
   *
   * Where snapshots are full copies, they have the data as of the start of the copy, or of its end with an old QEMU.
   * The action fails if the guest ends before the copy does.
   */
  | {
      readonly type: 'take';
      readonly id: string;
      /** A volume with `mirror` is read from that device, which must be open and at most `sizeMib` large. */
      readonly volumes: readonly (SnapshotVolume & { readonly writer: number; readonly mirror?: OpenMirror })[];
      /** The VM that may be writing to them. */
      readonly vm?: string;
      /** Ask the guest to freeze its file systems for the snapshot. If it does not, the snapshot is taken without. */
      readonly quiesce?: Quiesce;
      /** Uids of the volumes that were added after the VM's process had started, and that it may not have. */
      readonly late?: readonly string[];
      /** Set if the VM should run. If it does not, a full copy would delay its start, so the take fails instead. */
      readonly shouldRun?: true;
      /** Set if the snapshot is read once, and soon. It may then be a view, which takes no space, and can end at any time. */
      readonly mayStayView?: true;
      /** An earlier snapshot. If no volume has changed since that, the action may do nothing, and end as {@link UNCHANGED}. */
      readonly unlessSameAs?: string;
      /** Set if it must have the files of shared folders too. Otherwise their parts are empty. */
      readonly withShared?: true;
    }
  /**
   * Copy a snapshot from `sourceId`. An interrupted attempt is resumed. `base` is an older state of the volume that both
   * hosts should have, so that only the difference is sent. Without it on either host, everything is sent.
   */
  | {
      readonly type: 'fetch';
      readonly id: string;
      readonly volumes: readonly (SnapshotVolume & { readonly base?: PartRef })[];
      readonly sourceId: NodeId;
      /** For a replica: the time in ms that it may spend on comparing data that has not changed. */
      readonly compareMs?: number;
    }
  /** End a view. Its host can then no longer read it, but may still know what has changed since. */
  | { readonly type: 'release'; readonly id: string }
  /** Delete a snapshot, whole or not. It first aborts a `fetch` or `take` of it. Volumes that were made from it stay. */
  | { readonly type: 'drop'; readonly id: string };

/** A snapshot as found on the host. It is read from disk, never from memory alone. */
export interface ObservedSnapshot {
  readonly id: string;
  /** Whether all its volumes are here, complete and durable. */
  readonly isWhole: boolean;
  /** Set for a view until its `release`. It is whole only while it can be read, and is never durable. */
  readonly isView?: true;
  /** Set if its files have become the volumes that were made from it; see `mayUseUp` of a volume's `restore`. */
  readonly isUsedUp?: true;
  /**
   * Bytes of an unfinished fetch that are durable. It need not be exact, but must grow while a fetch makes progress.
   */
  readonly copiedBytes: number;
  /** For a complete replica: the progress of its gradual comparison with its source, in percent. */
  readonly comparedPercent?: number;
  /** When and how consistently it was taken. Present when it is complete and this host took it. */
  readonly moment?: Moment;
  /** MiB of data in each volume. Present with `moment`, if the host has measured them. */
  readonly used?: readonly { readonly uid: string; readonly mib: number }[];
  /** The cluster and host that created it. Several clusters may have left snapshots with the same id. */
  readonly mark?: Mark;
}

/** What the host must implement to manage snapshots. */
export interface SnapshotPort {
  /** The `snapshotDone` input repeats `token`. */
  perform(token: number, action: SnapshotAction): void;
}

/** A guest without an agent gets a note on its snapshot if the freeze was `asked` for, and none with `withAgent`. */
export type Quiesce = 'asked' | 'withAgent';
