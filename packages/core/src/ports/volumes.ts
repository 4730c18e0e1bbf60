/**
 * The volumes of one host: images in the directories of its pools. A stamp next to each image identifies the volume and
 * its last writer. Actions are messages: `perform` returns immediately, and the outcome comes back to the loop as a
 * `volumeDone` input, after a `volumesObserved` input that shows the effect. Every action is idempotent.
 */

import type { PoolFacts, PoolHealth, PoolSpace } from '../model/volume/pool.ts';
import type { FolderWay, HostVolume } from '../model/volume/volume.ts';
import type { NodeId } from '../raft/types.ts';
import type { DriverOutcome } from './driver.ts';
import type { Mark } from './mark.ts';
import type { PartRef } from './snapshots.ts';

/** The running guest of a volume that moves to another pool. */
export interface PoolWriter {
  /** Name of its microVM. */
  readonly name: string;
  /** Whether its disks use the host's page cache. */
  readonly isCached: boolean;
}

/** One action on one volume. Each volume has at most one in progress, but `discard` may follow `copyToPool`. */
export type VolumeAction =
  /**
   * Create an empty image with its file system, stamped as never written. Never overwrites anything. With `image`, the id
   * of a whole image on this host, it begins with that data instead.
   */
  | { readonly type: 'create'; readonly volume: HostVolume; readonly image?: string }
  /**
   * Create the image from a whole snapshot on this host, stamped as never written. Never overwrites anything. The image
   * may be smaller than `volume.sizeMib`. With `mayUseUp`, a pool that would have to copy the data gives the volume the
   * snapshot's own files instead. The snapshot then ends when the VM starts, and not before.
   */
  | { readonly type: 'restore'; readonly volume: HostVolume; readonly from: PartRef; readonly mayUseUp?: true }
  /**
   * Create a declared volume from the existing data at its path for the VM `vm`. With `isInPlace`, nothing is copied and
   * the guest may run. Otherwise the guest is stopped, and the original of a copy stays valid until the next start of the
   * VM with this volume. With `isExclusive`, it does not matter that the host seems to use a folder.
   */
  | {
      readonly type: 'adopt';
      readonly volume: HostVolume;
      readonly vm: string;
      readonly isInPlace?: true;
      readonly isExclusive?: true;
    }
  /**
   * The reverse of `adopt`: put the volume's data at its path in the VM's directory, and then stamp the volume as
   * released for the transfer that began at Raft index `transfer`. The volume stays valid.
   */
  | { readonly type: 'release'; readonly volume: HostVolume; readonly vm: string; readonly transfer: number }
  /** Enlarge the image to `volume.sizeMib`, and tell a running guest if its hypervisor can. Never shrinks it. */
  | { readonly type: 'grow'; readonly volume: HostVolume; readonly vm?: string }
  /** Delete the image, its stamp and any partial copy. Its snapshots stay. `isSuperseded`: another pool has the volume. */
  | { readonly type: 'remove'; readonly volume: Pick<HostVolume, 'uid' | 'pool'>; readonly isSuperseded?: true }
  /**
   * Copy the volume from `sourceId`, for the move that began at Raft index `move`. An interrupted copy for the same
   * move is resumed; a copy for another move is deleted first. The copy does not count as a volume until it is
   * accepted. Done once the whole copy, with the stamp of the source, is durable and every byte was compared.
   * `base` is a snapshot of the volume that both hosts should have. Then only the difference is sent and compared.
   */
  | {
      readonly type: 'copy';
      readonly volume: HostVolume;
      readonly move: number;
      readonly sourceId: NodeId;
      readonly base?: PartRef;
    }
  /**
   * Turn the complete copy for this move into the volume, replacing an older one. Does nothing if that has already
   * happened.
   */
  | { readonly type: 'accept'; readonly volume: HostVolume; readonly move: number }
  /**
   * Copy the volume into another pool of this host, from the beginning. With `guest`, which must run, the copy follows its writes
   * from then on. The copy is never observed as whole. The end of the daemon or a start of the VM makes it useless.
   */
  | {
      readonly type: 'copyToPool';
      readonly volume: HostVolume;
      readonly pool: string;
      readonly move: number;
      readonly guest?: PoolWriter;
    }
  /**
   * Turn the copy from `copyToPool` into an image of the volume, stamped with `move` (the Raft index of the pool move),
   * and switch the guest to it. The guest never runs between these two steps, even if the daemon dies. Fails unless the
   * copy has all writes. The old image stays.
   */
  | { readonly type: 'switch'; readonly volume: HostVolume; readonly move: number; readonly guest?: PoolWriter }
  /** Delete the copy and nothing else. It first ends a `copyToPool`. An interrupted `switch` may finish instead. */
  | { readonly type: 'discard'; readonly volume: Pick<HostVolume, 'uid' | 'pool'> };

/** A volume as found on the host. It is read from disk, never from memory alone. */
export interface ObservedVolume {
  readonly uid: string;
  readonly pool: string;
  /** The epoch stamped next to the image. It is the epoch of the last writer, or 0 before the first one. */
  readonly epoch: number;
  /** Disk space used by the image. Less than its size while it is sparse. */
  readonly usedBytes: number;
  /** Size of the image. Absent when unknown. */
  readonly sizeMib?: number;
  /** As stamped next to the image, and `folder` for the image of a share that is still mounted. Absent when unknown. */
  readonly fsType?: HostVolume['fsType'];
  /** Set for a folder. */
  readonly way?: FolderWay | undefined;
  /** Raft index of the move that brought it into this pool. Absent when it was created there. */
  readonly move?: number;
  /** Raft index of the last transfer for which the `release` action has put its data back into the VM's directory. */
  readonly released?: number;
  /** Who created it. Several clusters or hosts may have left volumes with the same uid. Absent when unknown. */
  readonly mark?: Mark;
}

/** A copy of a volume that is in progress, or complete but not yet accepted. Each volume has at most one. */
export interface ObservedCopy {
  readonly uid: string;
  readonly pool: string;
  /** Raft index of the move that it is for. */
  readonly move: number;
  /** The epoch stamped next to the source image. */
  readonly epoch: number;
  /** Bytes of the image that are durable here, including holes. */
  readonly copiedBytes: number;
  /** Whether the copy is complete. */
  readonly isWhole: boolean;
  /** Who is creating it, as for a volume. */
  readonly mark?: Mark;
}

/** A pool that its host cannot use. It may hold more than was found in it. */
export interface FailedPool {
  readonly pool: string;
  /** The cause, in one line. */
  readonly message: string;
}

/** The contents of a host's pools. The optional lists are absent when they are empty. */
export interface FoundVolumes {
  readonly volumes: readonly ObservedVolume[];
  /** Copies that are not volumes yet. */
  readonly copies: readonly ObservedCopy[];
  readonly failed?: readonly FailedPool[];
  /** Names of the pools that have volumes, and less free space than their reserve. */
  readonly full?: readonly string[];
  /** The pools that have volumes, and are short of space. */
  readonly low?: readonly { readonly pool: string; readonly space: PoolSpace }[];
  /** The pools that work, but are not healthy. */
  readonly unsound?: readonly { readonly pool: string; readonly health: PoolHealth }[];
  /** Uids of volumes and copies that exist but cannot be read, unless they are known to belong to others. */
  readonly unreadable?: readonly string[];
  /**
   * New facts of pools that have become usable again. The facts from the start of the daemon may describe a different
   * disk.
   */
  readonly measured?: readonly PoolFacts[];
}

/** What the host must implement to manage volumes. */
export interface VolumePort {
  /** The `volumeDone` input repeats `token`. */
  perform(token: number, action: VolumeAction): void;
}

/** The outcome of an action on a volume. */
export type VolumeOutcome = DriverOutcome;
