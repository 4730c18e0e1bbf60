/** Indexes over images and the VMs that need them. Like all indexes, they are derived and never stored. */
import { type Image, imageNameFor } from '../../model/image/image.ts';
import { neededImages } from '../../model/image/image-uses.ts';
import type { Vm } from '../../model/vm/vm.ts';

/** Adds `name` to the set under `key`, or removes it if `by` is -1. */
function updateIndex(index: Map<string, Set<string>>, key: string, name: string, by: 1 | -1): void {
  const names = index.get(key) ?? new Set();
  if (by === 1) names.add(name);
  else names.delete(name);
  if (names.size === 0) index.delete(key);
  else index.set(key, names);
}

/** Indexes over images. */
export class ImageIndexes {
  /** MiB of images, by host and pool. */
  readonly #mib = new Map<string, number>();
  /** Names of VMs, by the name of an image. */
  readonly #users = new Map<string, Set<string>>();
  /** Names of pending images, by the id of their snapshot. */
  readonly #madeFrom = new Map<string, Set<string>>();

  /** MiB of the images that a pool has, or is getting. */
  mib(hostId: number, pool: string): number {
    return this.#mib.size === 0 ? 0 : (this.#mib.get(`${hostId}/${pool}`) ?? 0);
  }

  /** Names of the VMs that need an image, in no particular order. */
  neededBy(image: string): Iterable<string> {
    return this.#users.get(image) ?? [];
  }

  /** The name of an image that is being made from a snapshot, the first in alphabetical order. */
  madeFrom(snapshot: string): string | undefined {
    const names = this.#madeFrom.get(snapshot);
    return names && [...names].sort()[0];
  }

  /** Adds an image to the indexes, or removes it if `by` is -1. */
  countImage(image: Image | undefined, by: 1 | -1): void {
    if (image?.origin !== undefined) updateIndex(this.#madeFrom, image.origin.snapshot, image.name, by);
    for (const { hostId, pool } of image?.copies ?? []) {
      const mib = this.mib(hostId, pool) + by * (image?.content?.usedMib ?? 0);
      if (mib === 0) this.#mib.delete(`${hostId}/${pool}`);
      else this.#mib.set(`${hostId}/${pool}`, mib);
    }
  }

  /** Adds a VM to the indexes, or removes it if `by` is -1. */
  countVm(vm: Vm, by: 1 | -1): void {
    for (const { ref } of neededImages(vm)) updateIndex(this.#users, imageNameFor(vm.name, ref), vm.name, by);
  }
}
