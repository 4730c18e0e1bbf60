/**
 * Simulates the mirror drivers of all hosts on models of DRBD and Ceph (the engines), and the guests that write to
 * their devices. The engines belong to the machines, so they keep running without a daemon. In a third of the runs they
 * have a separate network.
 */

import type { Random } from '@n3x/core/base/random';
import type { LoopInput } from '@n3x/core/loop/input';
import { type MirrorEngine, mirrorEngineSchema } from '@n3x/core/model/mirror/mirror';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import type { MirrorAction, MirrorPort, ObservedMirror } from '@n3x/core/ports/mirrors';
import { refusal } from './driver-failures.ts';
import type { MirrorDevices } from './driver-parts.ts';
import { CephModel } from './mirrors/ceph-model.ts';
import { MirrorContents } from './mirrors/contents.ts';
import { DrbdModel } from './mirrors/drbd-model.ts';
import { type EngineEnvironment, type EngineModel, WORK_MS } from './mirrors/engine.ts';
import { withLateReports } from './mirrors/late-reports.ts';
import type { ObservedHost, VmProcessEvent, WorldObserver } from './observer.ts';
import type { SimulatedHost } from './simulated-host.ts';
import type { Tampering } from './tampering.ts';
import type { World } from './world.ts';

/** Time in ms between two polls. */
const POLL_MS = 1_000;
/** Maximum time in ms of an action or a poll. A slow one takes ten times as long. */
const STEP_MS = 150;
/** In permille: slow actions and polls, and failing actions. */
const SLOW_PERMILLE = 50;
const FAIL_PERMILLE = 30;

const POOL_DEFAULTS = { path: '/srv', capacityMib: 1_048_576, reserveMib: 0 };
/** Each mirrored pool has the name of its engine. */
const POOLS = [
  { name: DEFAULT_POOL, ...POOL_DEFAULTS },
  ...mirrorEngineSchema.options.map((mirror) => ({ name: mirror, ...POOL_DEFAULTS, mirror })),
];

/** One process of a VM on one mirror. */
export interface Writer {
  readonly host: ObservedHost;
  /** Uid of the VM. */
  readonly vm: string;
  /** Name of the mirror. */
  readonly name: string;
  readonly engine: MirrorEngine;
  readonly epoch: number;
  /**
   * `paused`: QEMU has finished all its writes. `frozen`: some writes may be in flight. `killed`: the process has
   * ended, but its writes may be in flight until the device is closed or used again.
   */
  state: 'runs' | 'paused' | 'frozen' | 'killed';
  /**
   * The writes that the engine has completed while the process was frozen. The guest sees them acknowledged if it is
   * thawed.
   */
  readonly undeliveredAcks: number[];
  /** Whether its last write has not been acknowledged. */
  isWaiting?: boolean;
  /**
   * Set once its device was unmapped by force. The process keeps a dead disk, and a later mapping of the same image is
   * another one (`do_rbd_remove` and `do_rbd_add` in Linux's `drivers/block/rbd.c`).
   */
  isUnmapped?: true;
}

/** Sees what happens to the data. */
export interface MirrorObserver {
  opened(writer: Writer): void;
  /** The write with this number has reached a disk. */
  stored(writer: Writer, id: number, isAcknowledged: boolean): void;
  /** A frozen guest continues, and sees these writes acknowledged. */
  thawed(writer: Writer, ids: readonly number[]): void;
  /** The device of a process is unmapped by force. No later mapping brings it back. */
  unmapped(writer: Writer): void;
  /** An action or a resynchronisation may have changed the images. */
  changed(name: string): void;
  /** A fault destroys a host's part of a mirror. */
  destroyed(name: string): void;
}

/** The drivers, their engines and their guests. */
export class SimulatedMirrors implements WorldObserver, EngineEnvironment {
  readonly engines: { readonly drbd: DrbdModel; readonly rbd: EngineModel };
  readonly contents = new MirrorContents(() => this.engines);
  /** Whether actions fail and reports are late now and then. */
  isFlaky = true;
  readonly #world: () => World;
  readonly #random: Random;
  readonly #observer: MirrorObserver;
  readonly #hasOwnNetwork: boolean;
  readonly #cuts = new Set<{ readonly hostId: number }>();
  /** The port of each running daemon, by its host. */
  readonly #ports = new Map<number, MirrorPort>();
  #writers: Writer[] = [];
  #lastWriteId = 0;

  constructor(world: () => World, random: Random, observer: MirrorObserver) {
    this.#world = world;
    this.#random = random;
    this.#observer = observer;
    this.#hasOwnNetwork = random.below(3) === 0;
    this.engines = { drbd: new DrbdModel(this, random.fork('drbd')), rbd: new CephModel(this) };
  }

  /** Gives every daemon its pools and its driver. */
  around(inner: Tampering): Tampering {
    return {
      ...inner,
      input: (host, input) => {
        const withPools =
          input.type === 'hostInfo' ? { ...input, settings: { ...input.settings, pools: POOLS } } : input;
        return inner.input?.(host, withPools) ?? [withPools];
      },
      ports: (host, ports, deliver) => {
        const machine = this.#world().hostById(host.id);
        const transport = withLateReports(ports.transport, this.#world().timeline, this.#random, () => this.isFlaky);
        const withMirrors =
          machine === undefined ? ports : { ...ports, transport, mirrors: this.#attach(machine, deliver) };
        return inner.ports?.(host, withMirrors, deliver) ?? withMirrors;
      },
    };
  }

  /** Runs one step of the engines and of the guests' writes, and schedules the next step. */
  work(): void {
    for (const engine of Object.values(this.engines)) for (const name of engine.work()) this.#observer.changed(name);
    for (const writer of this.#writers) {
      if (writer.state === 'paused' || this.#random.below(2) === 0) continue;
      const id = ++this.#lastWriteId;
      const result = writer.isUnmapped ? 'held' : this.engines[writer.engine].write(writer.host.id, writer.name, id);
      if (result === 'acknowledged' && writer.state === 'runs') this.contents.acknowledge(writer.name, id);
      writer.isWaiting = result !== 'acknowledged';
      if (result === 'acknowledged' && writer.state === 'frozen') writer.undeliveredAcks.push(id);
      if (result !== 'held') this.#observer.stored(writer, id, result === 'acknowledged' && writer.state === 'runs');
    }
    this.#world().timeline.after(WORK_MS, () => this.work());
  }

  /** Returns all mirrors that the engines find on a machine. */
  inspect(hostId: number): ObservedMirror[] {
    const found = Object.values(this.engines).flatMap((engine) => engine.inspect(hostId));
    return this.contents.withStamps(hostId, found);
  }

  /** The processes that have a mirror open. */
  users(name: string): Writer[] {
    return this.#writers.filter((one) => one.name === name && one.state !== 'killed' && !one.isUnmapped);
  }

  isBusy(hostId: number, name: string): boolean {
    return this.users(name).some(({ host }) => host.id === hostId);
  }

  reaches(hostId: number, other?: number): boolean {
    for (const cut of this.#cuts) if (cut.hostId === hostId || cut.hostId === other) return false;
    const { network, hosts } = this.#world();
    if (this.#hasOwnNetwork || hosts.length === 1) return true;
    if (other !== undefined) return network.isOpen(hostId, other);
    return hosts.some(({ id }) => id !== hostId && network.isOpen(hostId, id));
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type !== 'started') return;
    const { uid: vm, epoch, volumes = [] } = course.vm;
    for (const { mirror: name, pool } of volumes) {
      if (name === undefined) continue;
      this.#dropKilled(host.id, name);
      const writer: Writer = {
        host,
        vm,
        name,
        engine: mirrorEngineSchema.parse(pool),
        epoch,
        state: 'runs',
        undeliveredAcks: [],
      };
      this.#writers.push(writer);
      this.#observer.opened(writer);
    }
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    // When a process ends, its paused writers have nothing in flight and are dropped. Its other writers become
    // `killed`.
    if (runs) return;
    this.#writers = this.#writers.filter((one) => one.host !== host || one.vm !== uid || one.state !== 'paused');
    this.#setWriterState(host, uid, 'killed');
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    const vms = this.#world().hostById(host.id)?.driver.vms.values() ?? [];
    const isPaused = [...vms].some((vm) => vm.uid === uid && vm.paused === true);
    this.#setWriterState(host, uid, isPaused ? 'paused' : isFrozen ? 'frozen' : 'runs');
  }

  stopped({ id }: ObservedHost): void {
    this.#ports.delete(id);
  }

  discarded({ id }: ObservedHost): void {
    this.#powerOff(id, true);
  }

  #setWriterState(host: ObservedHost, uid: string, state: Writer['state']): void {
    for (const one of this.#writers) {
      if (one.host !== host || one.vm !== uid || one.state === 'killed') continue;
      const wasFrozen = one.state === 'frozen';
      one.state = state;
      if (wasFrozen && state === 'runs') this.#observer.thawed(one, one.undeliveredAcks.splice(0));
    }
  }

  #dropKilled(hostId: number, name: string): void {
    this.#writers = this.#writers.filter(
      (one) => one.host.id !== hostId || one.name !== name || one.state !== 'killed',
    );
  }

  #powerOff(hostId: number, isDiskLost: boolean): void {
    for (const { name } of isDiskLost ? this.engines.drbd.inspect(hostId) : []) this.#observer.destroyed(name);
    this.#writers = this.#writers.filter(({ host }) => host.id !== hostId);
    for (const engine of Object.values(this.engines)) engine.powerOff(hostId, isDiskLost);
    // Inspecting has a side effect: it forgets the stamps (the records of being completely filled) of lost mirrors.
    this.inspect(hostId);
  }

  #devices(hostId: number): MirrorDevices {
    return {
      isOpen: (name, epoch) =>
        this.inspect(hostId).some((one) => one.name === name && one.isOpen && one.epoch === epoch),
      data: this.contents.on(hostId, (name) => this.#dropKilled(hostId, name)),
      isWaiting: (uid) =>
        this.#writers.some((one) => one.host.id === hostId && one.vm === uid && one.state === 'runs' && one.isWaiting),
      hasImages: () => this.inspect(hostId).length > 0,
      powerOff: (isDiskLost) => this.#powerOff(hostId, isDiskLost),
      cut: () => {
        const cut = { hostId };
        this.#cuts.add(cut);
        return () => this.#cuts.delete(cut);
      },
    };
  }

  #stepMs(): number {
    return (1 + this.#random.below(STEP_MS)) * (this.#random.below(1_000) < SLOW_PERMILLE ? 10 : 1);
  }

  #attach(host: SimulatedHost, deliver: (input: LoopInput) => void): MirrorPort {
    const { id, volumes } = host;
    const { timeline } = this.#world();
    volumes.mirrors = this.#devices(id);
    const later = (delayMs: number, run: () => void) =>
      timeline.after(delayMs, () => this.#ports.get(id) === port && run());
    let lastReport = '';
    let lastDeliveryMs = 0;
    // Reports the mirrors if they have changed, followed by `after`. Delivery is delayed, so a report is outdated when
    // it arrives, but reports and results stay in order.
    const report = (...after: LoopInput[]): void => {
      const mirrors = volumes.failure === undefined ? this.inspect(id) : [];
      const text = JSON.stringify(mirrors);
      const observations =
        text === lastReport ? [] : [{ type: 'mirrorsObserved', mirrors, storageAddress: `10.77.0.${id}` } as const];
      lastReport = text;
      lastDeliveryMs = Math.max(lastDeliveryMs, timeline.nowMs + this.#stepMs());
      for (const input of [...observations, ...after]) timeline.at(lastDeliveryMs, () => deliver(input));
    };
    const poll = (): void => {
      report();
      later(POLL_MS, poll);
    };
    const port: MirrorPort = {
      perform: (token, action) => {
        const fails = this.isFlaky && this.#random.below(1_000) < FAIL_PERMILLE;
        const attempt = (): void => {
          const result = fails || volumes.failure !== undefined ? 'failed' : this.#act(id, action);
          const failure = refusal('MirrorFailed', `the simulated ${action.type} failed`);
          if (result === 'waits') later(WORK_MS, attempt);
          else report({ type: 'mirrorDone', token, outcome: result === 'done' ? { ok: true } : failure });
        };
        later(this.#stepMs(), attempt);
      },
    };
    this.#ports.set(id, port);
    later(0, poll);
    return port;
  }

  #act(hostId: number, action: MirrorAction): ReturnType<EngineModel['act']> {
    const { engine, name } = action.mirror;
    if (action.type === 'format' && action.from) return this.contents.format(hostId, action, action.from);
    const result = this.engines[engine].act(hostId, action);
    // Writes that were waiting for a device never reach it once it was closed.
    if (result === 'done' && ['close', 'open', 'remove'].includes(action.type)) {
      this.#dropKilled(hostId, name);
      // Ceph unmaps the device even from processes that still have it open.
      for (const one of engine === 'rbd' ? this.users(name) : []) {
        if (one.host.id !== hostId) continue;
        one.isUnmapped = true;
        this.#observer.unmapped(one);
      }
    }
    if (result !== 'waits') this.#observer.changed(name);
    return result;
  }
}
