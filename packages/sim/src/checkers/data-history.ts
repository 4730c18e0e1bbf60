/**
 * Records what has really happened on the disks of all hosts, in true time (the simulator's time, not a host's clock):
 * the writes of guests, and snapshots. The *content* of a volume is a number that represents its data.
 */
import type { ObservedHost, SnapshotEvent, VolumeEvent, WorldObserver } from '../world/observer.ts';

/** A snapshot as its host has taken it. */
export interface TakenSnapshot {
  readonly atMs: number;
  /** The content of each of its volumes, by uid. */
  readonly contents: ReadonlyMap<string, number>;
}

/** The newest data of a volume. */
export interface NewestData {
  readonly content: number;
  /** When a guest wrote it. Undefined when it is from a snapshot. */
  readonly atMs: number | undefined;
}

/** Records writes and snapshots. It judges nothing. */
export class DataHistory implements WorldObserver {
  readonly nowMs: () => number;
  readonly #newest = new Map<string, NewestData>();
  /** The time of each write, by volume and content. */
  readonly #writes = new Map<string, Map<number, number>>();
  readonly #taken = new Map<string, TakenSnapshot>();

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  /** Undefined while the volume is empty. */
  newest(uid: string): NewestData | undefined {
    return this.#newest.get(uid);
  }

  /** When a guest wrote this content. Undefined when none has. */
  writtenMs(uid: string, content: number): number | undefined {
    return this.#writes.get(uid)?.get(content);
  }

  /** The snapshot with this id, as a host has last taken it. */
  taken(id: string): TakenSnapshot | undefined {
    return this.#taken.get(id);
  }

  /** Notes that a snapshot was proved to have all that was written before `atMs`. */
  renew(id: string, atMs: number): void {
    const taken = this.#taken.get(id);
    if (taken !== undefined) this.#taken.set(id, { ...taken, atMs: Math.max(taken.atMs, atMs) });
  }

  volume(_host: ObservedHost, uid: string, event: VolumeEvent, content: number): void {
    if ((event === 'restored' || event === 'filled') && !this.#newest.has(uid))
      this.#newest.set(uid, { content, atMs: undefined });
    if (event !== 'written') return;
    const atMs = this.nowMs();
    this.#newest.set(uid, { content, atMs });
    this.#writes.set(uid, (this.#writes.get(uid) ?? new Map<number, number>()).set(content, atMs));
  }

  snapshot(_host: ObservedHost, event: SnapshotEvent): void {
    if (event.type === 'taken') this.#taken.set(event.id, { atMs: this.nowMs(), contents: event.contents });
  }
}
