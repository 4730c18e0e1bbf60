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
import { hasDiskControl } from '../../guests/guest-pause.ts';
import type { Guests } from '../../guests/running-guests.ts';
import type { LiveCopies } from '../snapshots/live-copies.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import { LivePoolCopy, settleSwitch } from './live-pool-copy.ts';
import { becameFull, type CopyOrder, PoolCopy } from './pool-copy.ts';

/** Time in ms between two checks of a copy that waits for its switch. */
const CHECK_INTERVAL_MS = 1_000;

/** What a mover works with. */
export interface MoverDependencies {
  readonly store: VolumeStore;
  readonly copies: LiveCopies;
  /** Gives access to the host's running guests, if that is available. */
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
  /** Resolves when the copy is ready for the switch. */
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
  async waitForPermission(watch?: () => Promise<unknown>): Promise<void> {
    const abortedOrPermitted = AbortSignal.any([this.abort.signal, this.leave.signal]);
    this.abort.signal.throwIfAborted();
    this.isReady = true;
    this.ready.resolve();
    for (
      await pause(CHECK_INTERVAL_MS, abortedOrPermitted);
      !abortedOrPermitted.aborted;
      await pause(CHECK_INTERVAL_MS, abortedOrPermitted)
    )
      await watch?.();
    this.abort.signal.throwIfAborted();
  }
}

/** The moves between the pools of a host. */
export class PoolMover {
  readonly #parts: MoverDependencies;
  /** By uid of the volume. */
  readonly #sessions = new Map<string, Session>();

  constructor(parts: MoverDependencies) {
    this.#parts = parts;
  }

  /**
   * Performs `copyToPool`, and resolves once the copy is ready for the switch. Rejects with a `DriverFailure`, and then
   * leaves no copy unless its pool has failed.
   */
  copy(order: CopyOrder): Promise<void> {
    const { uid } = order.volume;
    const earlierEnded = this.#abortSession(uid);
    const session = new Session(order);
    this.#sessions.set(uid, session);
    session.ended = earlierEnded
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
    // The copy must be ready, belong to this move (`move` is its index in the log), and have been made for the same
    // guest, or for none.
    if (session?.isReady !== true || session.order.move !== move || session.order.guest?.name !== guest?.name)
      throw new DriverFailure('CopyBroken', 'its VM has started or stopped since the copy', true);
    session.leave.abort();
    await session.ended;
  }

  /** Ends the volume's session and deletes its copy in this pool, even a copy that is not from a move between pools. */
  async discard(volume: Pick<HostVolume, 'uid' | 'pool'>): Promise<void> {
    await this.#abortSession(volume.uid);
    await this.#removeCopy(volume);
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
  async #abortSession(uid: string): Promise<void> {
    const session = this.#sessions.get(uid);
    session?.abort.abort();
    // The action that waits for the session reports its failure.
    await session?.ended.catch(() => undefined);
  }

  /** Deletes a copy. An interrupted switch is finished first, because a guest may be using the copy. */
  async #removeCopy(volume: Pick<HostVolume, 'uid' | 'pool'>): Promise<void> {
    const { store } = this.#parts;
    await settleSwitch(await store.directory(volume, 'copy'));
    await store.discard(volume);
  }

  async #run(session: Session): Promise<void> {
    const { volume, pool, guest } = session.order;
    const target = { uid: volume.uid, pool };
    try {
      await this.#removeCopy(target);
      await (guest === undefined ? this.#moveStopped(session) : this.#moveRunning(session, guest.name));
    } catch (error) {
      // If the removal fails, the host observes the leftover copy and discards it later.
      await this.#removeCopy(target).catch(() => undefined);
      if (session.abort.signal.aborted) throw new DriverFailure('Cancelled', 'the copy was interrupted', true);
      if (isFull(error)) throw becameFull(pool);
      if (!(error instanceof DriverFailure))
        throw new DriverFailure('HostError', `the copy has failed: ${describeError(error)}`, true, error);
      // A full pool is not retriable, because another attempt would fill it again.
      throw error.reason === 'DiskFull' ? new DriverFailure('DiskFull', error.message, false) : error;
    }
  }

  async #createCopy({ order, abort }: Session): Promise<PoolCopy> {
    abort.signal.throwIfAborted();
    const copy = await PoolCopy.create(this.#parts.store, order);
    this.#parts.onChange();
    return copy;
  }

  async #moveStopped(session: Session): Promise<void> {
    const copy = await this.#createCopy(session);
    await copy.fill(session.abort.signal);
    await session.waitForPermission();
    await copy.stamp();
    await copy.rename();
  }

  async #moveRunning(session: Session, name: string): Promise<void> {
    const { copies, guests, linkOf } = this.#parts;
    const guest = await guests()?.hold(name, async (running) => running);
    if (guest === undefined) throw new DriverFailure('HostError', `${name} has just ended`, true);
    if (!(await hasDiskControl(guest))) {
      const message = `${guest.hypervisor} cannot move this disk of a running VM: first run \`n3xctl vm stop ${name} --wait\``;
      throw new DriverFailure('Unsupported', message, false);
    }
    await copies.withJobs(guest, async () => {
      const copy = await this.#createCopy(session);
      const live = new LivePoolCopy(copy, guest, session.order);
      await live.fill(session.abort.signal);
      await live.check(session.abort.signal);
      await session.waitForPermission(() => live.inspect());
      await copy.stamp();
      await live.switch(await linkOf(name, session.order.volume));
    });
  }
}
