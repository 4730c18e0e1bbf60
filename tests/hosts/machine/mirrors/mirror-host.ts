/** One host in a trial of mirrors: the real worker and gate, over a copy of the state that may lag. */
import { hasOpenedMirrors } from '@n3x/core/host/mirrors/receiver';
import { mirrorBlocker } from '@n3x/core/host/mirrors/start-blocker';
import { MirrorWorker } from '@n3x/core/host/mirrors/worker';
import type { Command } from '@n3x/core/machine/command';
import { SAMPLE_START_MS, type SampleCluster } from '@n3x/core/machine/sample';
import { streamOf } from '@n3x/core/model/move/move';
import type { MirrorPort } from '@n3x/core/ports/mirrors';
import { applyNext, VM } from './mirror-log.ts';

const JOURNAL = {
  log: () => undefined,
  fatal: (event: string) => {
    throw new Error(event);
  },
};

/** The mirror that a guest uses, and its epoch. */
export interface Start {
  readonly name: string;
  readonly epoch: number;
}

export class MirrorHost {
  readonly id: number;
  /** Commands on their way to the log, by the key of their decision. */
  readonly proposals = new Map<string, Command>();
  worker: MirrorWorker;
  /** How far its wall clock is ahead, in ms. */
  aheadMs = 0;
  readonly #sample: SampleCluster;
  readonly #port: MirrorPort;
  #applied = 0;

  /** `sample` is the state before the first entry. */
  constructor(id: number, sample: SampleCluster, port: MirrorPort) {
    this.id = id;
    this.#sample = sample;
    this.#port = port;
    this.worker = this.restart();
  }

  /** Replaces the worker with a new worker without memory. */
  restart(): MirrorWorker {
    const offer = (key: string, command: Command): void => {
      if (!this.proposals.has(key)) this.proposals.set(key, command);
    };
    this.worker = new MirrorWorker({ id: this.id, ports: { mirrors: this.#port, journal: JOURNAL }, offer });
    return this.worker;
  }

  /** Applies the entries that it lacks. */
  follow(entries: readonly Command[]): void {
    for (const command of entries.slice(this.#applied)) applyNext(this.#sample.state, command);
    this.#applied = entries.length;
  }

  /** Lets the worker act. */
  run(nowMs: number): void {
    this.worker.ticks.sinceRun++;
    this.worker.run({
      state: this.#sample.state,
      nowMs,
      wallMs: SAMPLE_START_MS + this.aheadMs + nowMs,
      current: true,
    });
  }

  /** What the host would start its guest or its receiver with; undefined while it must not start it. */
  get start(): Start | undefined {
    const { state } = this.#sample;
    const vm = state.vm(VM);
    const name = vm?.volumes?.[0]?.mirror?.name;
    if (vm === undefined || name === undefined) return undefined;
    const stream = streamOf(vm);
    if (stream?.targetId === this.id)
      return hasOpenedMirrors(state, vm, this.id, this.worker.observed) ? { name, epoch: stream.index } : undefined;
    if (vm.assignment?.hostId !== this.id) return undefined;
    const isHeld = mirrorBlocker(state, vm, this.id, this.worker.observed) !== undefined;
    return isHeld ? undefined : { name, epoch: vm.assignment.epoch };
  }
}
