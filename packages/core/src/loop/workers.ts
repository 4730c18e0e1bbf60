/**
 * Runs the workers of a host. A worker is a reconciler for one kind of thing, and acts through a driver. A "turn" is
 * one pass over the workers.
 */

import { assert } from '../base/assert.ts';
import { DeployWorker } from '../deploy/worker.ts';
import { BackupWorker } from '../host/backups/worker.ts';
import { ChannelWorker } from '../host/channels/worker.ts';
import { FollowWorker } from '../host/follow/worker.ts';
import { ImageWorker } from '../host/images/worker.ts';
import { MirrorWorker } from '../host/mirrors/worker.ts';
import { NeedsWorker } from '../host/needs/worker.ts';
import { NetbootWorker } from '../host/netboot/worker.ts';
import { NetworkWorker } from '../host/networks/worker.ts';
import { SecretWorker } from '../host/secrets/worker.ts';
import { ShapingWorker } from '../host/shaping/worker.ts';
import { SnapshotWorker } from '../host/snapshots/worker.ts';
import { StandbyWorker } from '../host/standby/worker.ts';
import { StopOrderWorker } from '../host/stop-order/worker.ts';
import { SystemWorker } from '../host/system/worker.ts';
import { VmWorker } from '../host/vm/worker.ts';
import { VolumeWorker } from '../host/volumes/worker.ts';
import type { FindWorker, Ticks, WholeTurn, Worker, WorkerHost } from '../host/worker.ts';
import type { DriverInput } from '../ports/driver-input.ts';

/** What the loop needs of a worker. */
type AnyWorker = Pick<
  Worker<never, never, WholeTurn>,
  'needs' | 'isIdle' | 'handle' | 'stateChanged' | 'ticks' | 'run'
>;

/** They run in this order. VMs come last, because they wait for what the others have found in the same turn. */
const WORKERS: readonly (new (host: WorkerHost, find: FindWorker) => AnyWorker)[] = [
  VolumeWorker,
  MirrorWorker,
  SnapshotWorker,
  ImageWorker,
  BackupWorker,
  StandbyWorker,
  SystemWorker,
  NetbootWorker,
  NetworkWorker,
  NeedsWorker,
  ShapingWorker,
  ChannelWorker,
  FollowWorker,
  DeployWorker,
  SecretWorker,
  StopOrderWorker,
  VmWorker,
];

/** A run looks at every VM of the host. So the workers pause between runs, for one tick per `vmsPerTick` VMs. */
const PAUSE = { vmsPerTick: 200, ticksMax: 10 };

/** All workers of a host. Most inputs concern none of them, and then a flush does not ask each one. */
export class Workers {
  readonly #allWorkers: AnyWorker[] = [];
  /** The workers that have their driver on this host. */
  readonly #active: { readonly worker: AnyWorker; readonly ticks: Ticks }[] = [];
  /** Whether an input has arrived since the last run. */
  #hasNewInput = true;
  #isStateNew = false;
  #mayBeDue = true;
  readonly #hostId: number;
  #pauseTicks = 0;
  #restTicks = 0;
  /** The value of `Turn.alone` at the last run. */
  #isAlone: boolean | undefined;

  constructor(host: WorkerHost) {
    this.#hostId = host.id;
    for (const Kind of WORKERS) {
      const worker = new Kind(host, this.find);
      const { needs, ticks } = worker;
      this.#allWorkers.push(worker);
      if (needs === undefined || host.ports[needs] !== undefined) this.#active.push({ worker, ticks });
    }
  }

  /** Returns the worker of a class. A constructor can find only the workers before it in `WORKERS`. */
  readonly find: FindWorker = (kind) => {
    for (const worker of this.#allWorkers) if (worker instanceof kind) return worker;
    assert(false, `${kind.name} comes earlier in the list of workers`);
  };

  /** Whether no worker has an action in progress. */
  get areIdle(): boolean {
    return this.#active.every(({ worker }) => worker.isIdle);
  }

  /** Ticks until a worker needs a turn, if nothing changes. */
  get restTicks(): number {
    return this.#mayBeDue || this.#isStateNew ? 0 : this.#restTicks;
  }

  handle(input: DriverInput, nowMs: number): void {
    this.#mayBeDue = true;
    this.#hasNewInput = true;
    for (const { worker } of this.#active) worker.handle(input, nowMs);
  }

  /** With `mayWait`, the workers see the new state only after the next tick or input. */
  stateChanged(mayWait = false): void {
    if (!mayWait) this.#mayBeDue = true;
    this.#isStateNew = true;
  }

  /** Call this when the lease changes which VMs may run. */
  leaseChanged(): void {
    this.#pauseTicks = 0;
    this.#mayBeDue = true;
    this.find(VmWorker).wake();
  }

  /** Call this when the host begins to shut down. */
  goesDown(nowMs: number): void {
    this.#mayBeDue = true;
    this.find(StopOrderWorker).beginShutdown(nowMs);
  }

  /** `passed` is the number of ticks that this one stands for. */
  tick(passed: number): void {
    this.#pauseTicks = Math.max(0, this.#pauseTicks - passed);
    this.#mayBeDue = true;
    for (const { ticks } of this.#active) {
      ticks.sinceRun += passed;
      ticks.quiet -= passed;
    }
  }

  /**
   * Whether any worker may be due. `alone` says that the host has had no quorum for a while, and may act on its
   * unconfirmed state.
   */
  needsRun(alone: boolean): boolean {
    return this.#pauseTicks === 0 && (this.#mayBeDue || alone !== this.#isAlone);
  }

  /** Runs the workers that are due. Call it only if {@link needsRun} says so. */
  run(turn: WholeTurn): void {
    this.#mayBeDue = false;
    const runsAll = this.#hasNewInput || this.#isStateNew || turn.alone !== this.#isAlone;
    if (this.#isStateNew) for (const { worker } of this.#active) worker.stateChanged();
    this.#hasNewInput = false;
    this.#isStateNew = false;
    this.#isAlone = turn.alone;
    // A worker runs if there is news for all, or its quiet ticks are over. Its run may wake an earlier worker, so
    // another pass may be due.
    this.#restTicks = Number.POSITIVE_INFINITY;
    for (const { worker, ticks } of this.#active) {
      if (runsAll) ticks.hasNews = true;
      if ((runsAll || ticks.quiet <= 0) && worker.run(turn)) this.#mayBeDue = true;
      if (ticks.isWaiting && ticks.quiet < this.#restTicks) this.#restTicks = ticks.quiet;
    }
    if (!this.#mayBeDue) return;
    const vmCount = turn.state.indexes.onHost(this.#hostId).size;
    this.#pauseTicks = Math.min(PAUSE.ticksMax, Math.floor(vmCount / PAUSE.vmsPerTick));
  }
}
