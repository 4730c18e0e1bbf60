/** Tracks the blocks in which two DRBD images differ without DRBD knowing it, as after a disk fault. */

/** One such block. */
export interface Difference {
  /** The block's offset in the image, in MiB. */
  readonly mib: number;
  /** Whether a comparison has found it. The next resynchronisation then copies it. */
  isMarked: boolean;
}

/** The differences of all pairs of images. */
export class Differences<Image extends object> {
  readonly #all = new WeakMap<Image, WeakMap<Image, Difference[]>>();

  /** Returns the mutable list of differences between two images, given in either order. */
  between(a: Image, b: Image): Difference[] {
    const known = this.#all.get(a)?.get(b) ?? this.#all.get(b)?.get(a);
    if (known !== undefined) return known;
    const list: Difference[] = [];
    this.#all.set(a, (this.#all.get(a) ?? new WeakMap()).set(b, list));
    return list;
  }

  /** Marks the differences that a comparison finds between `fromMib` and `toMib` (exclusive). */
  mark(a: Image, b: Image, { fromMib, toMib = Infinity }: { readonly fromMib: number; readonly toMib?: number }): void {
    for (const one of this.between(a, b)) one.isMarked ||= one.mib >= fromMib && one.mib < toMib;
  }

  /** Removes the marked differences, because a resynchronisation has copied them. */
  copy(a: Image, b: Image): void {
    const list = this.between(a, b);
    list.splice(0, list.length, ...list.filter(({ isMarked }) => !isMarked));
  }
}
