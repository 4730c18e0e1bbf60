/**
 * Simulates moves of volumes between the pools of one host. The copy of a running guest's volume mirrors the guest's
 * writes for as long as the guest's process and the daemon live. Any other copy has the data that the volume had while
 * it was read.
 */
import type { VolumeAction, VolumeOutcome } from '@n3x/core/ports/volumes';
import { refusal } from './driver-failures.ts';
import { type Copy, type Directory, TORN } from './pool-disk.ts';

type Action<Type extends VolumeAction['type']> = Extract<VolumeAction, { type: Type }>;

/**
 * Number of steps of a copy. It is less than `COPY_PARTS`, the number of parts of a complete copy between hosts, so
 * this copy is never observed as complete.
 */
const PARTS = 3;

/** A copy that the daemon knows. */
interface CopySession {
  /** The id of the move. */
  readonly move: number;
  /** The process of its guest when the copy began. Undefined if the guest did not run. */
  readonly process: object | undefined;
  isReady: boolean;
}

/** The moves of one host. */
export class SimulatedPoolMoves {
  readonly #disk: Directory;
  readonly #sessions = new Map<string, CopySession>();
  /** Returns an object that identifies the process of a microVM, or undefined if it has none. */
  processOf: (name: string) => object | undefined = () => undefined;

  constructor(disk: Directory) {
    this.#disk = disk;
  }

  /** The daemon ends. */
  detach(): void {
    this.#sessions.clear();
  }

  /** Called when a VM starts with this volume. Aborts a copy that began without a running guest. */
  opened(uid: string): void {
    if (this.#sessions.get(uid)?.process === undefined) this.abort(uid);
  }

  /** Ends the copy of a volume. */
  abort(uid: string): void {
    this.#sessions.delete(uid);
  }

  /** The steps of `copyToPool`. */
  copy(action: Action<'copyToPool'>): Generator<void, VolumeOutcome> {
    const { volume, move, guest } = action;
    const session = { move, process: guest && this.processOf(guest.name), isReady: false };
    this.#sessions.set(volume.uid, session);
    return this.#copy(action, session);
  }

  *#copy({ volume, pool, move, guest }: Action<'copyToPool'>, session: CopySession): Generator<void, VolumeOutcome> {
    const { uid } = volume;
    const { copies } = this.#disk;
    let copy: Copy | undefined;
    for (let parts = 1; parts <= PARTS; parts++) {
      const image = this.#disk.imageIn(uid, volume.pool);
      if (this.#sessions.get(uid) !== session) return refusal('Cancelled', 'the copy was ended');
      if (image === undefined) return refusal('VolumeMissing', `volume ${uid} is not in the pool ${volume.pool}`);
      if (this.#disk.imageIn(uid, pool) !== undefined) return refusal('HostError', `${pool} has an image of ${uid}`);
      if (guest !== undefined && !this.#mirrorsWrites(session, guest.name))
        return refusal('HostError', 'its guest has ended');
      copy ??= { ...image, pool, move, parts, attempt: '' };
      if (copy.content !== image.content) copy.content = TORN;
      copy.parts = parts;
      copies.set(uid, copy);
      yield;
    }
    session.isReady = true;
    return { ok: true };
  }

  #mirrorsWrites({ process }: CopySession, guest: string): boolean {
    return process !== undefined && this.processOf(guest) === process;
  }

  /** Begins a `switch` to the copy, and returns a function that completes it. The completion needs no daemon. */
  switch({ volume, move, guest }: Action<'switch'>): () => VolumeOutcome {
    const { uid } = volume;
    const session = this.#sessions.get(uid);
    this.abort(uid);
    return () => {
      const copy = this.#disk.copies.get(uid);
      const image = this.#disk.imageIn(uid, volume.pool);
      if (session?.isReady !== true || session.move !== move || copy?.move !== move || image === undefined)
        return refusal('CopyBroken', 'the copy has ended');
      // The guest must be as it was when the copy began: still stopped, or still the same process.
      if (guest === undefined ? session.process !== undefined : !this.#mirrorsWrites(session, guest.name))
        return refusal('CopyBroken', 'its guest has started or ended');
      this.#disk.copies.delete(uid);
      this.#disk.put({ ...image, pool: copy.pool, move, content: guest === undefined ? copy.content : image.content });
      return { ok: true };
    };
  }
}
