/**
 * Heaps of hosts, with the best host on top: the one with the most points, or the first of equals. Hosts are
 * represented by their position in a list, and their data is in flat arrays, because every pass ranks some thousand
 * hosts for each kind of VM.
 */

/** The place of a host that is in no heap. */
const NOWHERE = -1;

/** Data shared by all heaps over one list of hosts. */
export class HostRanks {
  /** Points of each host. */
  readonly points: Float64Array;
  /** The index of each host in its heap's array. */
  readonly places: Int32Array;

  /** Creates the arrays for `count` hosts. */
  constructor(count: number) {
    this.points = new Float64Array(count);
    this.places = new Int32Array(count).fill(NOWHERE);
  }
}

/** A binary heap of hosts that can find each host in it. */
export class HostHeap {
  readonly #points: Float64Array;
  readonly #places: Int32Array;
  readonly #hosts: number[];

  /** Builds a heap from a list of hosts, and keeps that list. Their points are in `ranks`. */
  constructor(hosts: number[], { points, places }: HostRanks) {
    this.#hosts = hosts;
    this.#points = points;
    this.#places = places;
    for (let index = 0; index < hosts.length; index++) this.#put(hosts[index] ?? 0, index);
    for (let at = (hosts.length >> 1) - 1; at >= 0; at--) this.#sink(at);
  }

  /** The best host; undefined when the heap is empty. */
  get top(): number | undefined {
    return this.#hosts[0];
  }

  /** Adds a host that is in no heap yet, with its current points. */
  push(host: number): void {
    this.#put(host, this.#hosts.length);
    this.#rise(this.#hosts.length - 1);
  }

  /** Removes the best host. */
  pop(): void {
    const [top] = this.#hosts;
    const last = this.#hosts.pop();
    if (top === undefined || last === undefined) return;
    this.#places[top] = NOWHERE;
    if (last === top) return;
    this.#put(last, 0);
    this.#sink(0);
  }

  /** Changes the points of a host. Has no effect on a host that is in no heap. */
  update(host: number, points: number): void {
    const at = this.#places[host] ?? NOWHERE;
    if (at === NOWHERE) return;
    this.#points[host] = points;
    this.#rise(at);
    this.#sink(this.#places[host] ?? at);
  }

  /**
   * The best hosts that `accept` allows, up to `count`, best first. Checks at most `maxChecks` hosts and removes none.
   */
  first(count: number, maxChecks: number, accept: (host: number) => boolean): number[] {
    const found: number[] = [];
    // The next best host is always directly below a host that was already checked.
    const frontier: number[] = this.#hosts.length === 0 ? [] : [0];
    for (let looked = 0; looked < maxChecks && found.length < count; looked++) {
      let next = -1;
      let best: number | undefined;
      for (let at = 0; at < frontier.length; at++) {
        const other = this.#hosts[frontier[at] ?? -1];
        if (other === undefined || (best !== undefined && !this.#isBetter(other, best))) continue;
        best = other;
        next = at;
      }
      if (best === undefined) break;
      const below = 2 * (frontier[next] ?? 0) + 1;
      frontier[next] = below;
      frontier.push(below + 1);
      if (accept(best)) found.push(best);
    }
    return found;
  }

  #isBetter(a: number, b: number): boolean {
    const ofA = this.#points[a] ?? 0;
    const ofB = this.#points[b] ?? 0;
    return ofA > ofB || (ofA === ofB && a < b);
  }

  #put(host: number, at: number): void {
    this.#hosts[at] = host;
    this.#places[host] = at;
  }

  #rise(from: number): void {
    const host = this.#hosts[from];
    if (host === undefined) return;
    let at = from;
    while (at > 0) {
      const parentIndex = (at - 1) >> 1;
      const parent = this.#hosts[parentIndex];
      if (parent === undefined || !this.#isBetter(host, parent)) break;
      this.#put(parent, at);
      at = parentIndex;
    }
    this.#put(host, at);
  }

  #sink(from: number): void {
    const host = this.#hosts[from];
    if (host === undefined) return;
    let at = from;
    for (;;) {
      let childIndex = 2 * at + 1;
      let child = this.#hosts[childIndex];
      if (child === undefined) break;
      const other = this.#hosts[childIndex + 1];
      if (other !== undefined && this.#isBetter(other, child)) {
        child = other;
        childIndex += 1;
      }
      if (!this.#isBetter(child, host)) break;
      this.#put(child, at);
      at = childIndex;
    }
    this.#put(host, at);
  }
}
