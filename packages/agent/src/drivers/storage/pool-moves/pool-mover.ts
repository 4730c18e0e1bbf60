/**
 * Moves volumes between the pools of a host, with the actions `copyToPool` and `switch`. Both belong to one in-memory
 * session, which copies the volume and then waits for permission to switch to the copy. A restart of the daemon loses
 * the session. docs/internals/decisions/pool-moves.md describes the steps.
 */
import { describeError } from '@n3x/core/base/errors';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import type { VolumeAction } from '@n3x/core/ports/volumes';
import { DriverFailure } from '../../../base/failure.ts';
import { isFull } from '../../../base/files.ts';
import { pause } from '../../../base/waiting.ts';
import type { Guests } from '../../guests/running-guests.ts';
import type { LiveCopies } from '../snapshots/live-copies.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import { LivePoolCopy, settleSwitch } from './live-pool-copy.ts';
import { becameFull, type CopyOrder, PoolCopy } from './pool-copy.ts';

/** Time in ms between two checks of a copy that waits for its switch. */
const WAIT_MS = 1_000;

/** What a mover works with. */
export interface MoverParts {
  readonly store: VolumeStore;
  readonly copies: LiveCopies;
  guests(): Guests | undefined;
  /** The path of the link by which a VM's runner finds a volume. */
  linkOf(vm: string, volume: HostVolume): Promise<string>;
  /** Called when a copy has appeared or disappeared at a time other than the end of an action. */
  onChange(): void;
}

/** The move of one volume. */
class Session {
  readonly order: CopyOrder;
  readonly abort = new AbortController();
  /** Signals permission to switch to the copy: the `switch` action aborts it. */
  readonly leave = new AbortController();
  readonly ready = Promise.withResolvers<void>();
  isReady = false;
  ended: Promise<void> = Promise.resolve();

  constructor(order: CopyOrder) {
    this.order = order;
  }

  /**
   * Reports the copy as ready, and resolves when the switch is permitted. Calls `watch` regularly meanwhile, and
   * rejects if it does.
   */
  async waitForLeave(watch?: () => Promise<unknown>): Promise<void> {
    const either = AbortSignal.any([this.abort.signal, this.leave.signal]);
    this.abort.signal.throwIfAborted();
    this.isReady = true;
    this.ready.resolve();
    for (await pause(WAIT_MS, either); !either.aborted; await pause(WAIT_MS, either)) await watch?.();
    this.abort.signal.throwIfAborted();
  }
}

/** The moves between the pools of a host. */
export class PoolMover {
  readonly #parts: MoverParts;
  /** By uid of the volume. */
  readonly #sessions = new Map<string, Session>();

  constructor(parts: MoverParts) {
    this.#parts = parts;
  }

  /**
   * Performs `copyToPool`, and resolves once the copy is ready for the switch. Rejects with a `DriverFailure`, and then
   * leaves no copy unless its pool has failed.
   */
  copy(order: CopyOrder): Promise<void> {
    const { uid } = order.volume;
    const earlier = this.#end(uid);
    const session = new Session(order);
    this.#sessions.set(uid, session);
    session.ended = earlier
      .then(() => this.#run(session))
      .finally(() => {
        if (this.#sessions.get(uid) === session) this.#sessions.delete(uid);
        this.#parts.onChange();
      });
    return Promise.race([session.ready.promise, session.ended]);
  }

  /** Performs `switch`. Rejects with a `DriverFailure`. */
  async switch({ volume, move, guest }: Extract<VolumeAction, { type: 'switch' }>): Promise<void> {
    const session = this.#sessions.get(volume.uid);
    if (session?.isReady !== true || session.order.move !== move || session.order.guest?.name !== guest?.name)
      throw new DriverFailure('CopyBroken', 'its VM has started or stopped since the copy', true);
    session.leave.abort();
    await session.ended;
  }

  /** Performs `discard`, for any copy. */
  async discard(volume: Pick<HostVolume, 'uid' | 'pool'>): Promise<void> {
    await this.#end(volume.uid);
    await this.#remove(volume);
  }

  /**
   * Call this before a VM starts with the volume. Aborts a copy that began without a running guest, because it would
   * miss the guest's writes.
   */
  starts(uid: string): void {
    const session = this.#sessions.get(uid);
    if (session?.order.guest === undefined) session?.abort.abort();
  }

  /** Finishes the switches that an earlier n3xd has begun. Rejects if any of them cannot be finished. */
  async settle(): Promise<void> {
    const results = await Promise.allSettled((await this.#parts.store.imageDirectories()).map(settleSwitch));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  /** Ends all moves that are not switching. */
  abortAll(): void {
    for (const { abort, leave } of this.#sessions.values()) if (!leave.signal.aborted) abort.abort();
  }

  /** Aborts the volume's session, if it has one, and waits until it has ended. */
  async #end(uid: string): Promise<void> {
    const session = this.#sessions.get(uid);
    session?.abort.abort();
    // The action that waits for the session reports its failure.
    await session?.ended.catch(() => undefined);
  }

  async #remove(volume: Pick<HostVolume, 'uid' | 'pool'>): Promise<void> {
    const { store } = this.#parts;
    await settleSwitch(await store.directory(volume, 'copy'));
    await store.discard(volume);
  }

  async #run(session: Session): Promise<void> {
    const { volume, pool, guest } = session.order;
    const target = { uid: volume.uid, pool };
    try {
      await this.#remove(target);
      await (guest === undefined ? this.#moveStopped(session) : this.#moveRunning(session, guest.name));
    } catch (error) {
      // If the removal fails, the host observes the leftover copy and discards it later.
      await this.#remove(target).catch(() => undefined);
      if (session.abort.signal.aborted) throw new DriverFailure('Cancelled', 'the copy was interrupted', true);
      if (isFull(error)) throw becameFull(pool);
      if (!(error instanceof DriverFailure))
        throw new DriverFailure('HostError', `the copy has failed: ${describeError(error)}`, true, error);
      throw error.reason === 'DiskFull' ? new DriverFailure('DiskFull', error.message, false) : error;
    }
  }

  async #create({ order, abort }: Session): Promise<PoolCopy> {
    abort.signal.throwIfAborted();
    const copy = await PoolCopy.create(this.#parts.store, order);
    this.#parts.onChange();
    return copy;
  }

  async #moveStopped(session: Session): Promise<void> {
    const copy = await this.#create(session);
    await copy.fill(session.abort.signal);
    await session.waitForLeave();
    await copy.stamp();
    await copy.rename();
  }

  async #moveRunning(session: Session, name: string): Promise<void> {
    const { copies, guests, linkOf } = this.#parts;
    const guest = await guests()?.hold(name, async (running) => running);
    if (guest === undefined) throw new DriverFailure('HostError', `${name} has just ended`, true);
    if (guest.hypervisor !== 'qemu') {
      const message = `${guest.hypervisor} cannot move the disk of a running VM: first run \`n3xctl vm stop ${name} --wait\``;
      throw new DriverFailure('Unsupported', message, false);
    }
    await copies.withJobs(guest, async () => {
      const copy = await this.#create(session);
      const live = new LivePoolCopy(copy, guest, session.order);
      await live.fill(session.abort.signal);
      await session.waitForLeave(() => live.inspect());
      await copy.stamp();
      await live.switch(await linkOf(name, session.order.volume));
    });
  }
}
