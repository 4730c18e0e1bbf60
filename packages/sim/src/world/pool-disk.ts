/**
 * Simulates the disk of a host's pools, with its volumes, copies and snapshots. An image has a counter in place of
 * data. Each item carries a mark, which identifies the cluster member that made it. Items that other members left stay
 * next to this host's own, possibly under the same ids.
 */
import type { Moment } from '@n3x/core/model/snapshot/snapshot';
import type { PartRef } from '@n3x/core/ports/snapshots';
import type { VolumeOutcome } from '@n3x/core/ports/volumes';
import { refusal } from './driver-failures.ts';
import { belongsTo, type Tenant } from './tenant.ts';

/** The image of a volume. */
export interface Image {
  readonly mark: Tenant['mark'];
  readonly uid: string;
  readonly pool: string;
  /** The last epoch for which a VM has opened it. */
  epoch: number;
  /** Number of writes. 0 when it is empty. */
  content: number;
  sizeMib: number;
  /** The last transfer for which it was released, which copies its data back to the VM's own directory. */
  released?: number;
  /** Set while it may have the files of a snapshot, until its guest starts. */
  isBorrowed?: boolean;
  /** The id of the move that brought it into its pool. */
  readonly move?: number;
}

/** A copy of a volume for a move. */
export interface Copy extends Image {
  readonly move: number;
  /** Number of parts that have been copied so far. */
  parts: number;
  /** The attempt that read the last part. */
  attempt: string;
}

/** The state of one volume in a snapshot. */
export type VolumeState = Readonly<Pick<Image, 'content' | 'sizeMib'>>;

/** A snapshot, or what an interrupted action has left of one. */
export interface StoredSnapshot {
  readonly mark: Tenant['mark'];
  readonly id: string;
  /** The complete volumes, by uid. */
  readonly volumes: Map<string, VolumeState>;
  /** Number of fetched pieces. */
  pieces: number;
  /** Whether all its volumes are complete on the disk. */
  isWhole: boolean;
  /** Set if its files have become volumes. */
  isUsedUp?: true;
  /** When it was taken, and how consistent its data is. */
  moment?: Moment;
  /**
   * Set for a view: a snapshot that the running guest's process serves, and that is never complete on the disk. The
   * view ends with that process, and so does its record of changes.
   */
  view?: { isReleased: boolean; isAlive(): boolean };
}

/** Whether a snapshot is a view that can be read. */
export function isOpenView({ view }: Pick<StoredSnapshot, 'view'>): boolean {
  return view?.isReleased === false && view.isAlive();
}

/** The content of a torn image, which mixes several states of a volume. The volume never had that content. */
export const TORN = -1_000_000;

/**
 * The outcome of an action in a pool whose disk is not mounted. A host recognises its pools, and creates nothing in the
 * empty directory.
 */
export const NOT_MOUNTED: VolumeOutcome = refusal('PoolMissing', 'the disk of the simulated pool is not mounted');
/** The outcome of every action in a pool whose disk gives errors. */
export const BROKEN: VolumeOutcome = refusal('HostError', 'the disk of the simulated pool gives errors');
/** The outcome of an action on a full disk. */
export const NO_ROOM: VolumeOutcome = refusal('DiskFull', 'the simulated disk is full');

/** The content of a directory for volumes. */
export class Directory {
  readonly images = new Map<string, Image>();
  /**
   * The second image of each volume that exists in two pools. `images` has the image that was opened or created last.
   */
  readonly twins = new Map<string, Image>();
  readonly copies = new Map<string, Copy>();
  readonly snapshots = new Map<string, StoredSnapshot>();
  /** Things that other members left. */
  readonly others = { images: [] as Image[], copies: [] as Copy[], snapshots: [] as StoredSnapshot[] };

  clear(): void {
    for (const own of [this.images, this.twins, this.copies, this.snapshots]) own.clear();
    for (const left of Object.values(this.others)) left.length = 0;
  }

  /** The image of a volume in a pool. */
  imageIn(uid: string, pool: string): Image | undefined {
    return [this.images.get(uid), this.twins.get(uid)].find((image) => image?.pool === pool);
  }

  /** Makes an image the one that guests write to. An image in another pool stays beside it. */
  put(image: Image): void {
    const other = this.images.get(image.uid);
    if (other !== undefined && other.pool !== image.pool) this.twins.set(image.uid, other);
    else if (this.twins.get(image.uid)?.pool === image.pool) this.twins.delete(image.uid);
    this.images.set(image.uid, image);
  }

  /** Returns one volume of a complete snapshot. */
  part({ snapshot, uid }: PartRef): VolumeState | undefined {
    const found = this.snapshots.get(snapshot);
    return found?.isWhole === true ? found.volumes.get(uid) : undefined;
  }

  /** Like `part`, but also accepts a view that can be read. */
  partOrView(ref: PartRef): VolumeState | undefined {
    const found = this.snapshots.get(ref.snapshot);
    return found !== undefined && isOpenView(found) ? found.volumes.get(ref.uid) : this.part(ref);
  }

  /**
   * Returns one volume of a snapshot that can be the base of an incremental copy, because this host knows the changes
   * since then.
   */
  base(ref: PartRef): VolumeState | undefined {
    const found = this.snapshots.get(ref.snapshot);
    return found?.view?.isAlive() === true ? found.volumes.get(ref.uid) : this.part(ref);
  }

  /** Takes over the content of another directory, and sorts it by its owner. */
  inherit({ images, copies, snapshots, others }: Directory, tenant: Tenant): void {
    for (const image of [...images.values(), ...others.images]) {
      if (belongsTo(tenant, image.mark)) this.images.set(image.uid, image);
      else this.others.images.push(image);
    }
    for (const copy of [...copies.values(), ...others.copies]) {
      if (belongsTo(tenant, copy.mark)) this.copies.set(copy.uid, copy);
      else this.others.copies.push(copy);
    }
    for (const snapshot of [...snapshots.values(), ...others.snapshots]) {
      if (belongsTo(tenant, snapshot.mark)) this.snapshots.set(snapshot.id, snapshot);
      else this.others.snapshots.push(snapshot);
    }
  }
}

/** What a host sends of an image, or the reason for its refusal. */
export type Source =
  | (VolumeState & {
      readonly epoch: number;
      /** The sender's content of the base snapshot that the reader has named. Undefined if the sender lacks it. */
      readonly base: number | undefined;
    })
  | { readonly refusal: string };

/**
 * Returns the content that a reader ends up with, given its own copy of the `base` snapshot. Only the difference is
 * sent if both sides have the base. If their bases differ, the result is torn.
 */
export function receivedContent(
  source: Exclude<Source, { refusal: string }>,
  base: VolumeState | undefined,
): { readonly content: number; readonly isIncremental: boolean } {
  const isIncremental = base !== undefined && source.base !== undefined;
  return { isIncremental, content: isIncremental && base.content !== source.base ? TORN : source.content };
}
