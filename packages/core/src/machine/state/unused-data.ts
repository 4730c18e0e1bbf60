/**
 * Indexes the volume images that no guest writes to any more: replaced volumes, and the old copies of moved ones. They
 * count with the size of their data, not their full size.
 */
import { type StoredVolume, usedMib, type VmVolume } from '../../model/volume/volume.ts';

/** A volume image that no guest writes to any more. */
export interface UnusedImage {
  readonly uid: string;
  readonly pool: string;
  /** `deleted`: a replaced volume that its host has yet to remove. */
  readonly type: 'replaced' | 'deleted' | 'oldCopy';
  readonly dataMib: number;
  readonly emptyMib: number;
}

/**
 * Whether another volume has replaced this one in its VM. Mirrors are excluded, because their images keep their full
 * size.
 */
export function isSuperseded(volume: VmVolume | StoredVolume): boolean {
  return 'kind' in volume && (volume.replaced ?? volume.recreatedAs) !== undefined && volume.mirror === undefined;
}

/** The unused images of all hosts. */
export class UnusedData {
  /** By host and uid. */
  readonly #images = new Map<number, Map<string, UnusedImage>>();
  #countsData = false;

  /** Call this when the cluster's record was replaced. */
  setFormat(format: number): void {
    this.#countsData = format >= 8;
  }

  /**
   * Adds a volume that exists to the index, or removes it if `by` is -1. Its `place` is where it is, and `former` is
   * where its old copy is after a move.
   */
  count(volume: VmVolume | StoredVolume, by: 1 | -1): void {
    const { place, former } = volume;
    if (former !== undefined) this.#set(former.hostId, volume, 'oldCopy', by);
    if (place !== undefined && isSuperseded(volume))
      this.#set(place.hostId, volume, 'deleting' in volume ? 'deleted' : 'replaced', by);
  }

  #set(hostId: number, volume: VmVolume | StoredVolume, type: UnusedImage['type'], by: 1 | -1): void {
    const { uid, pool, sizeMib } = volume;
    const images = this.#images.get(hostId) ?? new Map<string, UnusedImage>();
    const dataMib = usedMib(volume);
    if (by === 1) images.set(uid, { uid, pool, type, dataMib, emptyMib: sizeMib - dataMib });
    else images.delete(uid);
    if (images.size === 0) this.#images.delete(hostId);
    else this.#images.set(hostId, images);
  }

  /** MiB of the images in a pool that do not count, because they are empty. */
  emptyMib(hostId: number, pool: string): number {
    const images = this.#countsData ? this.#images.get(hostId) : undefined;
    if (images === undefined) return 0;
    let mib = 0;
    for (const image of images.values()) if (image.pool === pool) mib += image.emptyMib;
    return mib;
  }

  /** Returns the unused images in a pool, sorted by uid. */
  in(hostId: number, pool: string): UnusedImage[] {
    const images = [...(this.#images.get(hostId)?.values() ?? [])];
    return images.filter((image) => image.pool === pool).sort((a, b) => (a.uid < b.uid ? -1 : 1));
  }
}
