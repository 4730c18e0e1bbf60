/**
 * The port for the mirrors of one host. Actions are messages: `perform` returns immediately, and the outcome comes back
 * to the loop as a `mirrorDone` input, after a `mirrorsObserved` input that shows the effect. Every action is
 * idempotent. A mirror has at most one action in progress, plus one `answer` and one `compare`, because `open` may wait
 * for that answer. A `close` may abort a `format`. Observations arrive in the order in which they were made.
 */
import type { MirrorEngine } from '../model/mirror/mirror.ts';
import type { FileSystem } from '../model/volume/volume.ts';

/** The mirror of an action. */
export interface MirrorRef {
  readonly name: string;
  readonly engine: MirrorEngine;
  readonly pool: string;
  readonly sizeMib: number;
}

/** A mirror that this host has opened for an epoch. */
export interface OpenMirror {
  readonly name: string;
  readonly epoch: number;
}

/** A whole image on this host, by its id, or one volume of a whole snapshot. */
export type MirrorSource = { readonly image: string } | { readonly snapshot: string; readonly uid: string };

/** The configuration of a DRBD resource. */
export interface DrbdSetup {
  readonly minor: number;
  readonly port: number;
  /** Raft index at which the two hosts were chosen. */
  readonly pairedAt: number;
  /** The node id of this host: 0 or 1. The peer has the other one. */
  readonly node: number;
  readonly address: string;
  readonly peerAddress: string;
  /** Set once all hosts of the cluster support the `compare` action. */
  readonly compares?: true | undefined;
}

/** What an action does. */
export type MirrorWork =
  /**
   * DRBD: create a blank image unless there is one, configure the resource, and attach the image. With `isSpare`, the
   * log says that the peer's image has all data, so this host's image may be filled again if it is in doubt.
   */
  | { readonly type: 'setUp'; readonly setup: DrbdSetup; readonly isSpare?: true }
  /** DRBD: declare two blank, connected images equal. */
  | { readonly type: 'begin' }
  /**
   * DRBD: look for the peer. With `discards`, this host gives up its own writes if the images have diverged (a split
   * brain).
   */
  | { readonly type: 'connect'; readonly discards: boolean }
  /** DRBD: drop the connection without notifying the peer, as if the link had failed. */
  | { readonly type: 'disconnect' }
  /** DRBD: record that the image has all data of this epoch. */
  | { readonly type: 'stamp'; readonly epoch: number }
  /** DRBD: grant or refuse DRBD's request to continue without the peer. `ask` is from {@link ObservedDrbd.ask}. */
  | { readonly type: 'answer'; readonly ask: string; readonly isGranted: boolean }
  /**
   * Become primary (DRBD) or map the image (Ceph), and record the epoch. Never by force. Ceph: first shut out
   * `formerClients`, and create the image if it `isNew`. DRBD: with `isSecond`, first allow two primaries.
   */
  | {
      readonly type: 'open';
      readonly epoch: number;
      readonly isNew: boolean;
      readonly isSecond?: true;
      readonly formerClients?: readonly string[];
    }
  /** DRBD: forbid two primaries again. It fails while there are two. */
  | { readonly type: 'forbidSecond' }
  /** Ceph: shut out the client of the host that has handed the VM over. */
  | { readonly type: 'shutOut'; readonly client: string }
  /** Give the open device its first content, unless it has that: a file system, or the data of `from` and then zeros. */
  | { readonly type: 'format'; readonly fsType: FileSystem; readonly label: string; readonly from?: MirrorSource }
  /** DRBD: enlarge this host's image to the size of the mirror. The device keeps its size. */
  | { readonly type: 'enlarge' }
  /** Give the open device the size of the mirror. DRBD stops at the smaller image. */
  | { readonly type: 'grow' }
  /**
   * DRBD: begin to compare a range of both images. Without `toMib`, it reaches to their end. DRBD marks the blocks that
   * differ.
   */
  | { readonly type: 'compare'; readonly fromMib: number; readonly toMib?: number }
  /** DRBD: drop the connection, so that the next one copies the marked blocks from this host to its peer. */
  | { readonly type: 'repair' }
  /** Show the size of the open device to the guest of `vm`, if that runs. */
  | { readonly type: 'announce'; readonly vm: string }
  /**
   * Become secondary, or unmap. With `isTakenOver`, pending writes are abandoned, because their guest never resumes.
   */
  | { readonly type: 'close'; readonly isTakenOver: boolean }
  /** Delete this host's image, or the image in Ceph. */
  | { readonly type: 'remove' };

export type MirrorAction = MirrorWork & { readonly mirror: MirrorRef };

/** A DRBD resource that is up. */
export interface ObservedDrbd {
  /** Its configuration. */
  readonly setup: DrbdSetup;
  /** `good`: whole, and not known to be outdated. `partial`: blank, or the target of a resynchronisation. */
  readonly disk: 'good' | 'partial' | 'outdated' | 'failed';
  /**
   * `alone`: it does not look for the peer. `blank`: connected, and neither image is whole. `unequal`: connected, and one
   * image is behind. `equal`: connected, and DRBD calls both up to date.
   */
  readonly link: 'alone' | 'searching' | 'blank' | 'unequal' | 'equal';
  /** Set from a `compare` until its end. A lost connection ends it too. */
  readonly isComparing?: true;
  /**
   * Set after a comparison has ended, if this host has read as much as it was asked to compare. The reads of a guest
   * count too.
   */
  readonly hasCompared?: true;
  /** The size of the blocks that DRBD has marked as different, while the link is `equal` and there are any. */
  readonly differingKib?: number;
  /** MiB of the file below the device. A reboot undoes an `enlarge` that DRBD has not used yet. */
  readonly imageMib?: number;
  /**
   * Set on a primary whose disk has failed while it was resynchronising its peer. DRBD has acknowledged the last writes
   * because the peer received them, and forgets them when the image is attached again.
   */
  readonly hasLostWrites?: true;
  /** Set when the ends have connected, and have not begun their resynchronisation for a minute. */
  readonly isStuck?: true;
  /** Set while the connected peer is primary. */
  readonly isPeerOpen?: true;
  /**
   * Set while it allows two primaries. Each change of this setting also reaches a connected peer. Two hosts with
   * different settings do not connect.
   */
  readonly allowsSecond?: true;
  /** Identifies a pending request to continue without the peer. DRBD acknowledges no write until it is granted. */
  readonly ask?: string;
}

/** What this host has of a mirror. */
export interface ObservedMirror {
  readonly name: string;
  readonly pool: string;
  /** The last epoch for which this host opened or stamped it, or 0. */
  readonly epoch: number;
  /** Whether this host is primary, or has the image mapped. */
  readonly isOpen: boolean;
  /** Whether this host has written all of the first content. */
  readonly isFormatted: boolean;
  /** Whole MiB of its device, while it is open. */
  readonly sizeMib?: number;
  /** Absent while the resource is down. */
  readonly drbd?: ObservedDrbd;
  /** The client of Ceph that has the image mapped. */
  readonly client?: string;
  /** The client of the last `shutOut` since this host opened it. */
  readonly shutOut?: string;
}

/** All mirrors of a host. */
export interface FoundMirrors {
  readonly mirrors: readonly ObservedMirror[];
  /** The host's address on the storage network. Absent without such a network, null while it has no address there. */
  readonly storageAddress?: string | null;
}

/** What the host must implement to keep mirrors. */
export interface MirrorPort {
  /** The `mirrorDone` input repeats `token`. */
  perform(token: number, action: MirrorAction): void;
}
