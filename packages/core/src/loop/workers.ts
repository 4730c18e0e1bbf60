/** The workers of a host. */

import { assert } from '../base/assert.ts';
import { BackupWorker } from '../host/backups/worker.ts';
import { ChannelWorker } from '../host/channels/worker.ts';
import { FollowWorker } from '../host/follow/worker.ts';
import { ImageWorker } from '../host/images/worker.ts';
import { MirrorWorker } from '../host/mirrors/worker.ts';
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
type AnyWorker = Pick<Worker<never, never, WholeTurn>, 'needs' | 'handle' | 'stateChanged' | 'ticks' | 'run'>;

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
  ShapingWorker,
  ChannelWorker,
  FollowWorker,
  SecretWorker,
  StopOrderWorker,
  VmWorker,
];

/** A run looks at every VM of the host. So the workers pause between runs, for one tick per `vmsPerTick` VMs. */
const REST = { vmsPerTick: 200, ticksMax: 10 };

/** All workers of a host. Most inputs concern none of them, and then a flush does not ask each one. */
export class Workers {
  readonly #made: AnyWorker[] = [];
  /** The workers that have their driver on this host. */
  readonly #all: { readonly worker: AnyWorker; readonly ticks: Ticks }[] = [];
  /** Whether an input or the state may have made any of them due. */
  #hasNews = true;
  #isStateNew = false;
  #mayBeDue = true;
  readonly #hostId: number;
  #restTicks = 0;
  #isAlone: boolean | undefined;

  constructor(host: WorkerHost) {
    this.#hostId = host.id;
    for (const Kind of WORKERS) {
      const worker = new Kind(host, this.find);
      const { needs, ticks } = worker;
      this.#made.push(worker);
      if (needs === undefined || host.ports[needs] !== undefined) this.#all.push({ worker, ticks });
    }
  }

  readonly find: FindWorker = (kind) => {
    for (const worker of this.#made) if (worker instanceof kind) return worker;
    assert(false, `${kind.name} comes earlier in the list of workers`);
  };

  handle(input: DriverInput, nowMs: number): void {
    this.#mayBeDue = true;
    this.#hasNews = true;
    for (const { worker } of this.#all) worker.handle(input, nowMs);
  }

  /** With `mayWait`, the workers see the new state only after the next tick or input. */
  stateChanged(mayWait = false): void {
    if (!mayWait) this.#mayBeDue = true;
    this.#isStateNew = true;
  }

  /** Call this when the lease changes which VMs may run. */
  leaseChanged(): void {
    this.#restTicks = 0;
    this.#mayBeDue = true;
    this.find(VmWorker).wake();
  }

  /** Call this when the host begins to shut down. */
  goesDown(nowMs: number): void {
    this.#mayBeDue = true;
    this.find(StopOrderWorker).goesDown(nowMs);
  }

  tick(): void {
    this.#restTicks = Math.max(0, this.#restTicks - 1);
    this.#mayBeDue = true;
    for (const { ticks } of this.#all) {
      ticks.sinceRun++;
      ticks.quiet--;
    }
  }

  /** Whether any worker may be due. `alone` is the field of `Turn`. */
  needsRun(alone: boolean): boolean {
    return this.#restTicks === 0 && (this.#mayBeDue || alone !== this.#isAlone);
  }

  /** Runs the workers that are due. Call it only if {@link needsRun} says so. */
  run(turn: WholeTurn): void {
    this.#restTicks = Math.min(
      REST.ticksMax,
      Math.floor(turn.state.indexes.onHost(this.#hostId).size / REST.vmsPerTick),
    );
    this.#mayBeDue = false;
    const asksAll = this.#hasNews || this.#isStateNew || turn.alone !== this.#isAlone;
    if (this.#isStateNew) for (const { worker } of this.#all) worker.stateChanged();
    this.#hasNews = false;
    this.#isStateNew = false;
    this.#isAlone = turn.alone;
    // A run may wake a worker that has had its turn.
    for (const { worker, ticks } of this.#all)
      if ((asksAll || ticks.quiet <= 0) && worker.run(turn)) this.#mayBeDue = true;
  }
}
