/** The workers of a host. */
import { assert } from '../base/assert.ts';
import { BackupWorker } from '../host/backups/worker.ts';
import { ChannelWorker } from '../host/channels/worker.ts';
import { ImageWorker } from '../host/images/worker.ts';
import { MirrorWorker } from '../host/mirrors/worker.ts';
import { NetbootWorker } from '../host/netboot/worker.ts';
import { NetworkWorker } from '../host/networks/worker.ts';
import { SecretWorker } from '../host/secrets/worker.ts';
import { ShapingWorker } from '../host/shaping/worker.ts';
import { SnapshotWorker } from '../host/snapshots/worker.ts';
import { StandbyWorker } from '../host/standby/worker.ts';
import { SystemWorker } from '../host/system/worker.ts';
import { VmWorker } from '../host/vm/worker.ts';
import { VolumeWorker } from '../host/volumes/worker.ts';
import type { FindWorker, WholeTurn, Worker, WorkerHost } from '../host/worker.ts';
import type { DriverInput } from '../ports/driver-input.ts';

/** What the loop needs of a worker. */
type AnyWorker = Pick<Worker<never, never, WholeTurn>, 'handle' | 'stateChanged' | 'tick' | 'run'>;

/** They run in this order. VMs come last, because they wait for what the others have found in the same turn. */
const WORKERS: readonly (new (host: WorkerHost, find: FindWorker) => AnyWorker)[] = [
  VolumeWorker,
  SnapshotWorker,
  ImageWorker,
  BackupWorker,
  StandbyWorker,
  MirrorWorker,
  SystemWorker,
  NetbootWorker,
  NetworkWorker,
  ShapingWorker,
  ChannelWorker,
  SecretWorker,
  VmWorker,
];

/** All workers of a host. Most inputs concern none of them, and then a flush does not ask each one. */
export class Workers {
  readonly #all: AnyWorker[] = [];
  #mayBeDue = true;
  #isAlone: boolean | undefined;

  constructor(host: WorkerHost) {
    for (const Kind of WORKERS) this.#all.push(new Kind(host, this.find));
  }

  readonly find: FindWorker = (kind) => {
    for (const worker of this.#all) if (worker instanceof kind) return worker;
    assert(false, `${kind.name} comes earlier in the list of workers`);
  };

  handle(input: DriverInput, nowMs: number): void {
    this.#mayBeDue = true;
    for (const worker of this.#all) worker.handle(input, nowMs);
  }

  stateChanged(): void {
    this.#mayBeDue = true;
    for (const worker of this.#all) worker.stateChanged();
  }

  /** Call this when the lease changes which VMs may run. */
  leaseChanged(): void {
    this.#mayBeDue = true;
    this.find(VmWorker).wake();
  }

  tick(): void {
    this.#mayBeDue = true;
    for (const worker of this.#all) worker.tick();
  }

  run(turn: WholeTurn): void {
    if (!this.#mayBeDue && turn.alone === this.#isAlone) return;
    this.#mayBeDue = false;
    this.#isAlone = turn.alone;
    // A run may wake a worker that has had its turn.
    for (const worker of this.#all) if (worker.run(turn)) this.#mayBeDue = true;
  }
}
