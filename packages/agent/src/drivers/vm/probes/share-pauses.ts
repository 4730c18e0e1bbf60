/**
 * Pauses a guest before the pool of one of its shares is full, and lets it continue when there is room again. QEMU
 * holds a write to a disk that fails for lack of space. But the host's ext4 in a share has confirmed its writes long
 * before they reach the pool, and would lose them.
 */
import { discard } from '../../../base/guarded-files.ts';
import { pauseGuest, resumeGuest } from '../../guests/guest-pause.ts';
import { noteFile, type RunningGuest } from '../../guests/running-guests.ts';
import type { Layout } from '../../microvm/layout.ts';
import { unwrittenShareBytes } from '../../storage/declared/attach.ts';

const MIB = 1_048_576;
/**
 * The parts of a pool's reserve at which a guest is paused, and continues. A pool whose volumes are all written stands
 * at its reserve, and is not in trouble.
 */
const RESERVE_PART = { pause: 0.5, resume: 0.75 } as const;
const RESERVE_MIN_BYTES = 16 * MIB;
/** With less room than this, a fast guest could fill the pool between two full checks. */
const NEAR_BYTES = 8_192 * MIB;
/** A pool is measured for at most this part of the time. Block pools run a program for it. */
const MEASURING_PART = 0.02;
/** The file in the directory of a VM that tells the next n3xd of such a pause. */
const POOL_FULL_NOTE = '.n3x-pool-full';

/** Measures a pool. */
export type PoolRoom = (pool: string) => Promise<{ readonly freeBytes: number; readonly reserveBytes: number }>;

/** A running guest, and the pools of its shares. */
export interface ShareWriter extends Omit<RunningGuest, 'note'> {
  readonly pools: readonly string[];
}

interface Watched {
  readonly guest: ShareWriter;
  /** Whether this n3xd or an earlier one has decided to pause it. */
  isPaused: boolean;
  /** Whether this n3xd has paused it. */
  standsStill: boolean;
  isNear: boolean;
  isBusy: boolean;
  dueMs: number;
}

/** The running guests of a host that have shares. */
export class SharePauses {
  readonly #layout: Layout;
  readonly #room: PoolRoom;
  readonly #onChange: (guest: ShareWriter, isPaused: boolean) => void;
  readonly #onError: (error: unknown) => void;
  readonly #watched = new Map<number, Watched>();

  constructor(
    layout: Layout,
    room: PoolRoom,
    onChange: (guest: ShareWriter, isPaused: boolean) => void,
    onError: (error: unknown) => void,
  ) {
    this.#layout = layout;
    this.#room = room;
    this.#onChange = onChange;
    this.#onError = onError;
  }

  /** Whether the process is paused for its pool. */
  has(pid: number): boolean {
    return this.#watched.get(pid)?.isPaused === true;
  }

  /** Forgets all other processes. */
  keep(pids: ReadonlySet<number>): void {
    for (const pid of this.#watched.keys()) if (!pids.has(pid)) this.#watched.delete(pid);
  }

  /** Begins to watch a guest, unless it is watched already. Its shares change only with a restart. */
  async watch(pid: number, describe: () => Promise<ShareWriter>): Promise<void> {
    if (this.#watched.has(pid)) return;
    const guest = await describe();
    // The note of an earlier process has another pid.
    const isPaused = (await this.#layout.readFile(guest.name, POOL_FULL_NOTE)) === String(pid);
    this.#watched.set(pid, { guest, isPaused, standsStill: false, isNear: true, isBusy: false, dueMs: 0 });
  }

  /** Pauses or resumes a watched guest. With `isQuick`, it skips one whose pools have much room. Never rejects. */
  async check(pid: number, isQuick = false): Promise<void> {
    const watched = this.#watched.get(pid);
    if (watched === undefined || watched.isBusy) return;
    if (isQuick && (!watched.isNear || watched.isPaused || performance.now() < watched.dueMs)) return;
    watched.isBusy = true;
    await this.#adjust(watched).catch(this.#onError);
    watched.isBusy = false;
  }

  async #adjust(watched: Watched): Promise<void> {
    const { guest, isPaused } = watched;
    const beganMs = performance.now();
    const unwrittenBytes = await unwrittenShareBytes(this.#layout, guest.name);
    let spareBytes = Number.POSITIVE_INFINITY;
    for (const pool of guest.pools) {
      // A pool that does not answer has its own warning.
      const room = await this.#room(pool).catch(() => undefined);
      if (room === undefined) return;
      const keptBytes = Math.max(RESERVE_MIN_BYTES, room.reserveBytes) * RESERVE_PART[isPaused ? 'resume' : 'pause'];
      spareBytes = Math.min(spareBytes, room.freeBytes - unwrittenBytes - keptBytes);
    }
    watched.dueMs = beganMs + (performance.now() - beganMs) / MEASURING_PART;
    watched.isNear = spareBytes < NEAR_BYTES;
    const mustPause = spareBytes < 0;
    if (mustPause && !watched.standsStill) await this.#pause(watched);
    // A snapshot's pause must last until that snapshot ends it.
    if (!mustPause && isPaused && !(await this.#layout.has(guest.name, noteFile('paused'))))
      await this.#resume(watched);
    if (watched.isPaused !== isPaused) this.#onChange(guest, watched.isPaused);
  }

  async #pause(watched: Watched): Promise<void> {
    const { guest } = watched;
    if (watched.isPaused) {
      // An earlier n3xd may have ended between its note and the pause. Only QEMU can tell, and others may refuse.
      await pauseGuest(guest).catch(() => false);
    } else {
      // The note may be on the disk that is full.
      await this.#layout.writeFile(guest.name, POOL_FULL_NOTE, String(guest.pid)).catch(this.#onError);
      watched.isPaused = await pauseGuest(guest);
      if (!watched.isPaused) await discard(this.#layout.path(guest.name, POOL_FULL_NOTE));
    }
    watched.standsStill = watched.isPaused;
  }

  async #resume(watched: Watched): Promise<void> {
    await resumeGuest(watched.guest);
    watched.isPaused = false;
    watched.standsStill = false;
    await discard(this.#layout.path(watched.guest.name, POOL_FULL_NOTE));
  }
}
