/** The worker that runs the reconciler of a host's volumes, starts its actions, and proposes its reports. */

import type { ClusterState } from '../../machine/state/state.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import type { Host } from '../../model/host/host.ts';
import { isInMemory, POOL_TEXT_MAX, type PoolFacts, poolFailure } from '../../model/volume/pool.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import type {
  FailedPool,
  FoundVolumes,
  ObservedCopy,
  ObservedVolume,
  VolumeAction,
  VolumeOutcome,
} from '../../ports/volumes.ts';
import { type ActionFailure, Attempts } from '../attempts.ts';
import { ownVolumes } from '../marks.ts';
import { type Schedule, type Turn, Worker } from '../worker.ts';
import type { CopyFailure } from './copies.ts';
import { type HostDisks, inUseProblem } from './guest-volumes.ts';
import { authoritativeImage } from './pool-moves.ts';
import { reconcileVolumes } from './reconcile.ts';
import type { VolumeView } from './start-blocker.ts';

/**
 * Shortest time in ms between two reports of a volume's disk usage, and the smallest change as a fraction of its size.
 */
const REPORT_MS = 30_000;
const REPORT_MIN_FRACTION = 1 / 64;
/** Time in ms after which even a smaller change is reported. */
const REPORT_LATE_MS = 600_000;

/** Shortest time in ms between two progress reports of a copy. */
const PROGRESS_REPORT_MS = 5_000;

/** Returns the key under which attempts are counted, so that a failure does not delay another move or another size. */
function purposeOf(action: VolumeAction): string {
  if (action.type === 'create' || action.type === 'grow') return `${action.type}/${action.volume.sizeMib}`;
  if (action.type === 'release') return `release/${action.transfer}`;
  if (action.type === 'copyToPool') return `copy/${action.move}`;
  return 'move' in action ? `${action.type}/${action.move}` : action.type;
}

/** Runs one action at a time for each volume, except that a `discard` may abort a copy to another pool. */
export class VolumeWorker extends Worker<'volumes', VolumeAction> implements VolumeView {
  readonly #attempts = new Attempts<Omit<CopyFailure, 'attempts'>>();
  /**
   * Actions that have just succeeded. They must not repeat at once if the next observation does not show their effect.
   */
  readonly #successes = new Attempts<object>();
  /** When the disk usage of each volume was last reported, by uid. */
  readonly #reportedMs = new Map<string, number>();
  /** When progress was last reported, by uid of the moving VM or volume. */
  readonly #progressReportedMs = new Map<string, number>();
  /** By uid of the volume: the log index of the move to another pool whose copy is ready. */
  readonly #readyPoolCopies = new Map<string, number>();
  /** Everything on the disks, whoever left it; null before the first observation. */
  #found: FoundVolumes | null = null;
  /** The found volumes that belong to this host, by uid. */
  #observed: ReadonlyMap<string, ObservedVolume> | null = null;
  #copies: ReadonlyMap<string, ObservedCopy> = new Map();
  #guests: readonly ObservedVm[] | null = null;
  #foreignCount: number | null = null;
  /** Without a quorum, the worker only observes the volumes, which restarting VMs need. */
  protected override readonly schedule: Schedule = { runsAlone: true, settles: true };

  get observed(): ReadonlyMap<string, ObservedVolume> | null {
    return this.#observed;
  }

  /** Number of foreign volumes; null before the first observation. */
  get others(): number | null {
    return this.#foreignCount;
  }

  get copies(): ReadonlyMap<string, ObservedCopy> {
    return this.#copies;
  }

  get failed(): readonly FailedPool[] | undefined {
    return this.#found?.failed;
  }

  get unreadable(): readonly string[] | undefined {
    return this.#found?.unreadable;
  }

  /**
   * The guests and volumes of this host. Undefined if the cluster has ever been recovered and the first observation is
   * still to come.
   */
  disks(state: ClusterState): HostDisks | undefined {
    if (state.cluster?.recoveries !== undefined && (this.#guests === null || this.#observed === null)) return undefined;
    return { state, hostId: this.host.id, observed: this.#guests ?? [], volumes: this };
  }

  /**
   * Updates the facts of the host's pools from the last observation. Before the first observation, a failure that the
   * log knows stays.
   */
  poolFacts(atStart: readonly PoolFacts[], host: Host, wallMs: number): PoolFacts[] {
    return atStart.map((initial) => {
      const measured = this.#found?.measured?.find(({ name }) => name === initial.name) ?? initial;
      const { allowsTmpfs } = host.settings.pools?.find(({ name }) => name === initial.name) ?? {};
      const isVolatile = isInMemory(measured.can?.backend) && allowsTmpfs !== true;
      const facts: PoolFacts = isVolatile ? { ...measured, isVolatile } : measured;
      const known = poolFailure(host, initial.name);
      const message =
        this.#found === null ? known?.message : this.failed?.find(({ pool }) => pool === initial.name)?.message;
      if (message !== undefined)
        return { ...facts, failure: { message: message.slice(0, POOL_TEXT_MAX), sinceMs: known?.sinceMs ?? wallMs } };
      const { health } = this.#found?.unsound?.find(({ pool }) => pool === initial.name) ?? {};
      const low = this.#found?.low?.find(({ pool }) => pool === initial.name)?.space;
      const isFull = this.#found?.full?.includes(initial.name);
      return { ...facts, ...(isFull && { isFull }), ...(low && { low }), ...(health && { health }) };
    });
  }

  failure(uid: string): ActionFailure | undefined {
    return this.#attempts.get(uid)?.failure;
  }

  isBusy(uid: string): boolean {
    return [...this.running.values()].some(({ volume }) => volume.uid === uid);
  }

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'volumeDone') this.#done(input.token, input.outcome, nowMs);
    if (input.type === 'observed') this.#guests = input.vms;
    if (input.type !== 'volumesObserved') return;
    this.#found = input;
    this.wake();
  }

  #done(token: number, outcome: VolumeOutcome, nowMs: number): void {
    const action = this.ended(token);
    if (action === undefined) return;
    const { uid } = action.volume;
    const fields = { volume: uid, action: action.type };
    if (outcome.ok && action.type === 'copyToPool') this.#readyPoolCopies.set(uid, action.move);
    else this.#readyPoolCopies.delete(uid);
    if (outcome.ok) {
      this.#attempts.delete(uid);
      if (action.type !== 'grow') this.#successes.record(uid, purposeOf(action), nowMs, {});
      this.host.ports.journal.log('info', 'host.volumeDone', fields);
      return;
    }
    const { reason, message, retriable } = outcome;
    const copiedBytes = this.#copies.get(uid)?.copiedBytes ?? 0;
    this.#attempts.record(uid, purposeOf(action), nowMs, { failure: outcome, retriable, copiedBytes });
    this.host.ports.journal.log('warn', 'host.volumeFailed', { ...fields, reason, message });
  }

  protected override isReady(state: ClusterState): boolean {
    return state.cluster !== undefined && this.#found !== null;
  }

  protected reconcile({ state, current, nowMs }: Turn): void {
    if (this.#found === null) return;
    const running = this.lanes(({ volume }) => volume.uid);
    const duplicateImages: ObservedVolume[] = [];
    this.#observed = ownVolumes(state, this.host.id, this.#found.volumes, (one, other) => {
      const chosen = authoritativeImage(state, one, other);
      duplicateImages.push(chosen === one ? other : one);
      return chosen;
    });
    this.#copies = ownVolumes(state, this.host.id, this.#found.copies);
    const { volumes, copies, failed = [], unreadable = [] } = this.#found;
    const foundCount = volumes.length + copies.length;
    this.#foreignCount = foundCount - this.#observed.size - duplicateImages.length - this.#copies.size;
    if (!current) return;
    const { actions, proposals } = reconcileVolumes({
      state,
      hostId: this.host.id,
      observed: this.#observed,
      copies: this.#copies,
      failed,
      unreadable,
      isFound: (uid) => volumes.some((one) => one.uid === uid),
      poolMoves: {
        guests: this.#guests,
        twins: duplicateImages,
        isRunning: (uid) => running.has(uid),
        isCopied: (uid, move) => this.#readyPoolCopies.get(uid) === move,
      },
      /**
       * An action waits for a running one (but a `discard` may abort a `copyToPool`), and for its back-off. A removal
       * also waits while a guest uses the volume.
       */
      isBusy: (uid, action) => {
        this.runAgain();
        return (
          (running.has(uid) && !(action.type === 'discard' && running.get(uid)?.type === 'copyToPool')) ||
          (action.type === 'remove' && this.#isInUse(state, uid)) ||
          [this.#attempts, this.#successes].some((one) => one.isWaiting(uid, purposeOf(action), nowMs))
        );
      },
      failure: (uid) => this.failure(uid),
      failureOf: (action) => this.#attempts.of(action.volume.uid, purposeOf(action))?.failure,
      trouble: (uid, move) => this.#attempts.of(uid, `copy/${move}`),
      mayReportProgress: (uid) => {
        this.runAgain();
        return nowMs - (this.#progressReportedMs.get(uid) ?? Number.NEGATIVE_INFINITY) >= PROGRESS_REPORT_MS;
      },
      mayReport: (uid, change, sizeMib) => this.#mayReport(uid, change, sizeMib, nowMs),
    });
    for (const action of actions) {
      this.host.ports.journal.log('info', 'host.volumeAction', { volume: action.volume.uid, action: action.type });
      this.begin(this.host.ports.volumes, action);
    }
    for (const { key, command } of proposals) {
      if (command.type === 'volumeReport') for (const { uid } of command.reports) this.#reportedMs.set(uid, nowMs);
      const isProgress =
        command.type === 'vmMoveCopying' || command.type === 'volumeMoveCopying' || command.type === 'volumePoolCopy';
      if (isProgress) this.#progressReportedMs.set(command.uid, nowMs);
      this.host.offer(key, command);
    }
    const busy = this.lanes(({ volume }) => volume.uid);
    this.#successes.forget((uid, { notBeforeMs }) => !busy.has(uid) && nowMs >= notBeforeMs);
    if (this.#successes.size > 0) this.runAgain();
    this.#forgetGoneVolumes(state);
  }

  /** Whether a guest still uses the volume. After a recovery, the log may delete such a volume. */
  #isInUse(state: ClusterState, uid: string): boolean {
    if (state.cluster?.recoveries === undefined) return false;
    const disks = this.disks(state);
    return disks === undefined || inUseProblem(disks, uid, undefined) !== undefined;
  }

  #mayReport(uid: string, change: number, sizeMib: number, nowMs: number): boolean {
    const isLarge = change >= sizeMib * 1_048_576 * REPORT_MIN_FRACTION;
    const dueMs = (this.#reportedMs.get(uid) ?? Number.NEGATIVE_INFINITY) + (isLarge ? REPORT_MS : REPORT_LATE_MS);
    this.runAgain(dueMs);
    return nowMs >= dueMs;
  }

  #forgetGoneVolumes(state: ClusterState): void {
    const isGone = (uid: string): boolean => !this.#observed?.has(uid) && volumeOf(state, uid) === undefined;
    this.#attempts.forget(isGone);
    for (const uid of this.#reportedMs.keys()) if (isGone(uid)) this.#reportedMs.delete(uid);
    for (const uid of this.#readyPoolCopies.keys()) if (!this.#copies.has(uid)) this.#readyPoolCopies.delete(uid);
    if (this.#progressReportedMs.size === 0) return;
    const incomingVms = new Set([...state.vmsMovingTo(this.host.id)].map((vm) => vm.uid));
    for (const uid of this.#progressReportedMs.keys()) {
      const moving = state.table('volume').get(uid)?.moving ?? volumeOf(state, uid)?.volume.poolMove;
      if (!incomingVms.has(uid) && moving === undefined) this.#progressReportedMs.delete(uid);
    }
  }
}
