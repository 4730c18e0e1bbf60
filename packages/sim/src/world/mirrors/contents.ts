/**
 * Simulates how mirrors are filled with their initial content, and how snapshots read their data. One attempt to fill a
 * mirror is a few writes with negative numbers. The engines therefore mirror it like the writes of a guest, and any
 * fault may leave only a part of it. A stamp is a host's record that a mirror is completely filled.
 */
import type { MirrorEngine } from '@n3x/core/model/mirror/mirror';
import type { MirrorAction, MirrorSource, ObservedMirror, OpenMirror } from '@n3x/core/ports/mirrors';
import { TORN } from '../pool-disk.ts';
import type { EngineModel } from './engine.ts';

/** Number of writes in one attempt. */
const WRITES_PER_ATTEMPT = 6;

/**
 * An attempt in progress. Each yield takes some simulated time. The return value says whether everything was written.
 */
export type Filling = Generator<void, boolean>;

/** The data on the mirrors of one machine, for its other drivers. */
export interface MirrorData {
  /** Fills the mirror with `content`, unless it is already filled. The content counts only after `finish`. */
  write(name: string, content: number): Filling;
  finish(name: string): void;
  /** Returns the mirror's content, or undefined unless the mirror is open for that epoch. */
  read(mirror: OpenMirror): number | undefined;
}

/** The hooks of a run that has images or snapshots. */
export interface ContentHooks {
  /** Returns the content of an image or snapshot, or undefined unless the machine has all of it. */
  source(hostId: number, from: MirrorSource): number | undefined;
  /** Called when a write of an attempt has reached a disk. */
  written(hostId: number, name: string): void;
}

/** Tracks the attempts to fill mirrors, the stamps, and the last acknowledged write of each mirror. */
export class MirrorContents {
  /** Undefined unless the run has images or snapshots on mirrors. */
  hooks: ContentHooks | undefined;
  readonly #engines: () => Readonly<Record<MirrorEngine, EngineModel>>;
  /** The content of each attempt. */
  readonly #attempts: number[] = [];
  /** The names of the mirrors that each host has stamped as completely filled, by host id. */
  readonly #stamps = new Map<number, Set<string>>();
  /** The attempt in progress for each `format` action. */
  readonly #formats = new WeakMap<MirrorAction, Filling>();
  readonly #acknowledged = new Map<string, number>();

  constructor(engines: () => Readonly<Record<MirrorEngine, EngineModel>>) {
    this.#engines = engines;
  }

  /**
   * Returns the mirrors that the engines found on a machine, with `isFormatted` set for the stamped ones. Forgets the
   * stamps of mirrors that are gone, since a stamp is deleted with its mirror's directory.
   */
  withStamps(hostId: number, found: readonly ObservedMirror[]): ObservedMirror[] {
    const stamps = this.#stamps.get(hostId);
    for (const name of stamps ?? []) if (!found.some((one) => one.name === name)) stamps?.delete(name);
    return found.map((one) => (stamps?.has(one.name) ? { ...one, isFormatted: true } : one));
  }

  /** Performs one step of a `format` from an image or a snapshot. */
  format(hostId: number, action: MirrorAction, from: MirrorSource): 'done' | 'failed' | 'waits' {
    const { name } = action.mirror;
    const content = this.hooks?.source(hostId, from);
    if (content === undefined) return 'failed';
    const filling = this.#formats.get(action) ?? this.#write(hostId, name, content);
    this.#formats.set(action, filling);
    const step = filling.next();
    if (step.value === true) this.#stamp(hostId, name);
    return step.done !== true ? 'waits' : step.value ? 'done' : 'failed';
  }

  /**
   * Returns access to the mirrors' data on one machine. A read calls `sync`, which completes the writes of a killed
   * guest.
   */
  on(hostId: number, sync: (name: string) => void): MirrorData {
    return {
      write: (name, content) => this.#write(hostId, name, content, 0),
      finish: (name) => this.#stamp(hostId, name),
      read: ({ name, epoch }) => {
        const { engine, found } = this.#find(hostId, name) ?? {};
        const data = found?.isOpen && found.epoch === epoch ? engine?.data(hostId, name) : undefined;
        if (data === undefined) return undefined;
        sync(name);
        const last = Math.max(0, ...data);
        // The content is the number of the guest's last write. It is the initial content if no guest has written, or if
        // that content is incomplete.
        return last === 0 || this.#initialContentIn(data) === TORN ? this.#initialContentIn(data) : last;
      },
    };
  }

  /** Returns the mirror's initial content, below the writes of guests, as a machine finds it. */
  first(hostId: number, name: string): number {
    return this.#initialContentIn(this.#find(hostId, name)?.engine.data(hostId, name) ?? new Set());
  }

  /** Records that a guest has seen this write acknowledged. */
  acknowledge(name: string, id: number): void {
    this.#acknowledged.set(name, id);
  }

  /** Returns the number of the last acknowledged write, or 0. */
  acknowledged(name: string): number {
    return this.#acknowledged.get(name) ?? 0;
  }

  /**
   * Returns the content of the last attempt in `data`: 0 without an attempt, and `TORN` if that attempt is incomplete.
   */
  #initialContentIn(data: ReadonlySet<number>): number {
    const last = -Math.min(0, ...data);
    if (last === 0) return 0;
    const attempt = Math.floor((last - 1) / WRITES_PER_ATTEMPT);
    for (let piece = 1; piece <= WRITES_PER_ATTEMPT; piece++)
      if (!data.has(-(attempt * WRITES_PER_ATTEMPT + piece))) return TORN;
    return this.#attempts[attempt] ?? TORN;
  }

  #find(hostId: number, name: string): { engine: EngineModel; found: ObservedMirror } | undefined {
    for (const engine of Object.values(this.#engines())) {
      const found = engine.inspect(hostId).find((one) => one.name === name);
      if (found !== undefined) return { engine, found };
    }
    return undefined;
  }

  #stamp(hostId: number, name: string): void {
    if (this.#find(hostId, name) === undefined) return;
    this.#stamps.set(hostId, (this.#stamps.get(hostId) ?? new Set<string>()).add(name));
  }

  /**
   * Writes one attempt, piece by piece, unless the mirror is already stamped. It fails if the mirror has another epoch
   * than `epoch`, or is closed or reopened meanwhile.
   */
  *#write(hostId: number, name: string, content: number, epoch?: number): Filling {
    if (this.#stamps.get(hostId)?.has(name)) return true;
    const atStart = this.#find(hostId, name)?.found;
    if (atStart === undefined || atStart.epoch !== (epoch ?? atStart.epoch)) return false;
    const writesBefore = (this.#attempts.push(content) - 1) * WRITES_PER_ATTEMPT;
    for (let piece = 1; piece <= WRITES_PER_ATTEMPT;) {
      const { engine, found } = this.#find(hostId, name) ?? {};
      if (!found?.isOpen || found.epoch !== atStart.epoch || found.client !== atStart.client) return false;
      const result = engine?.write(hostId, name, -(writesBefore + piece));
      if (result !== 'held') this.hooks?.written(hostId, name);
      if (result === 'acknowledged') piece++;
      yield;
    }
    return true;
  }
}
