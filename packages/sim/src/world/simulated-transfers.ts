/**
 * Simulates live migrations between machines, with the pitfalls of the real QEMU:
 * - A source that misses the last answer resumes its guest by itself.
 * - A receiver without `-S` (start paused) executes as soon as it has everything.
 * - `cont` (resume) works on a source that has already sent everything.
 */

import type { Random } from '@n3x/core/base/random';
import type { DriverAction, DriverOutcome } from '@n3x/core/ports/driver';
import { isMigrationUnderWay, type LiveAction, type Transfer } from '@n3x/core/ports/live';
import { startArguments } from '@n3x/core/runner/start-arguments';
import { refusal } from './driver-failures.ts';
import type { MicroVm } from './micro-vm.ts';
import { TORN } from './pool-disk.ts';
import type { SimulatedHost } from './simulated-host.ts';
import { COPY_PARTS } from './simulated-volumes.ts';
import type { World } from './world.ts';

/**
 * The stages of a transfer, in their order. At `letGo` the source reports that it has released the guest. At `whole`
 * the target reports that it has everything.
 */
export const STAGES = ['waiting', 'disks', 'memory', 'switchover', 'completed', 'letGo', 'whole'] as const;
export type Stage = (typeof STAGES)[number];

/** Maximum time in ms for a stage. */
const STAGE_MS = 400;
/** Time in ms without a word from the other side, after which a transfer is given up. */
const SILENCE_MS = 2_000;
/** Time in ms that one side waits for the other to begin. */
const BEGIN_MS = 20_000;

type Start = Extract<DriverAction, { type: 'start' }>;

/** One side of a transfer. */
export interface Side {
  readonly host: SimulatedHost;
  readonly vm: MicroVm;
  readonly process: MicroVm['process'];
  /** The daemon that began it. */
  readonly loop: SimulatedHost['loop'];
  /** The id of the move, which is the VM's epoch on the target. */
  readonly move: number;
  /**
   * When it last heard from the other side, in true ms. At first this is in the future, to give that side time to
   * begin.
   */
  heardAtMs: number;
}

interface Receiver extends Side {
  readonly start: Start;
  /** Whether its guest has begun to execute here. */
  hasWoken: boolean;
}

/** Callbacks for the events of transfers. */
export interface TransferEvents {
  /** A transfer has reached a stage. */
  staged(stage: Stage, source: Side, target: Side): void;
  /** A receiver has got the memory that its source has now. */
  copied(source: Side, target: Side): void;
  /** A paused guest is about to execute. */
  continues(host: SimulatedHost, vm: MicroVm): void;
}

/** The transfers of all machines. */
export class SimulatedTransfers {
  /** Whether last answers get lost now and then. */
  isFlaky = true;
  readonly #world: () => World;
  readonly #random: Random;
  readonly #events: TransferEvents | undefined;
  readonly #receivers = new WeakMap<MicroVm, Receiver>();

  constructor(world: () => World, random: Random, events?: TransferEvents) {
    this.#world = world;
    this.#random = random;
    this.#events = events;
  }

  /**
   * Called when a daemon starts. It has only the records of earlier transfers, and marks the unfinished ones as broken.
   */
  attach(host: SimulatedHost): void {
    for (const vm of host.driver.vms.values()) {
      if (vm.transfer && isMigrationUnderWay(vm.transfer))
        vm.transfer = { ...vm.transfer, phase: 'broken', problem: 'a restart' };
    }
    host.driver.transfers = {
      receive: (vm, start) => this.#receive(host, vm, start),
      perform: (vm, action) => (action.type === 'send' ? this.#send(host, vm, action) : this.#resume(host, vm, action)),
    };
  }

  /** QEMU's command `cont`. */
  cont(host: SimulatedHost, vm: MicroVm): void {
    if (vm.process === undefined || vm.paused !== true || vm.frozen) return;
    this.#events?.continues(host, vm);
    const receiver = this.#receivers.get(vm);
    if (receiver?.process !== vm.process || receiver.hasWoken) host.driver.processes.pause(vm, false);
    else {
      receiver.hasWoken = true;
      host.driver.processes.wake(vm, receiver.start);
    }
  }

  #begin(host: SimulatedHost, vm: MicroVm, move: number, side: Transfer['side']): Side {
    vm.transfer = { move, side, phase: 'copying' };
    return { host, vm, move, process: vm.process, loop: host.loop, heardAtMs: this.#world().timeline.nowMs + BEGIN_MS };
  }

  #report({ host, vm, move }: Side, changes: Partial<Transfer>): void {
    if (vm.transfer?.move === move) vm.transfer = { ...vm.transfer, ...changes };
    host.driver.processes.report();
  }

  /** Whether the daemon that began this side of the transfer still works on it. */
  #isActive({ host, vm, loop, move, process }: Side): boolean {
    const phase = vm.transfer?.move === move ? vm.transfer.phase : undefined;
    return (
      loop !== undefined && host.loop === loop && vm.process === process && (phase === 'copying' || phase === 'letGo')
    );
  }

  /**
   * Calls `step` repeatedly while the transfer lasts, but not while the side's daemon is stalled. `isSilent` says
   * whether the other side has been silent for too long.
   */
  #repeat(side: Side, step: (isSilent: boolean) => void): void {
    const { timeline } = this.#world();
    timeline.after(1 + this.#random.below(STAGE_MS), () => {
      if (!this.#isActive(side)) return;
      if (!side.host.isStalled) step(timeline.nowMs - side.heardAtMs > SILENCE_MS);
      this.#repeat(side, step);
    });
  }

  #receive(host: SimulatedHost, vm: MicroVm, start: Start): void {
    const { epoch, volumes = [] } = start.vm;
    const receiver = { ...this.#begin(host, vm, epoch, 'receiver'), start, hasWoken: false };
    this.#receivers.set(vm, receiver);
    const { mark } = host.volumes.tenant;
    const hasPool = host.volumes.failure === undefined;
    for (const { uid, pool, sizeMib, mirror } of hasPool ? volumes : []) {
      if (mirror !== undefined) continue;
      const copy = { mark, uid, pool, sizeMib, epoch, move: epoch, content: TORN, parts: COPY_PARTS, attempt: '' };
      host.volumes.disk.copies.set(uid, copy);
    }
    host.volumes.open([], epoch);
    const giveUp = (): void => {
      host.driver.processes.kill(vm);
      this.#report(receiver, { phase: 'broken', problem: 'the receiver has given up' });
    };
    if (!hasPool) giveUp();
    this.#repeat(receiver, (isSilent) => isSilent && giveUp());
  }

  #send(host: SimulatedHost, vm: MicroVm, { move, targetId }: Extract<LiveAction, { type: 'send' }>): DriverOutcome {
    if (isMigrationUnderWay(vm.transfer)) return { ok: true };
    if (vm.process === undefined || host.loop === undefined) return refusal('HostError', 'its QEMU has ended');
    const source = this.#begin(host, vm, move, 'sender');
    const world = this.#world();
    let stageIndex = 0;
    let target: Receiver | undefined;
    this.#repeat(source, (isSilent) => {
      const targetVm = world.hostById(targetId)?.driver.vms.get(vm.name);
      if (stageIndex === 0) target = targetVm && this.#receivers.get(targetVm);
      const isTargetReady =
        target?.move === move && this.#isActive(target) && !target.host.isStalled && !target.vm.frozen;
      if (target === undefined || !isTargetReady || vm.frozen || !world.network.isOpen(host.id, targetId)) {
        if (isSilent && vm.transfer?.phase === 'copying') this.#abortAndResume(source);
        return;
      }
      for (const side of [source, target]) side.heardAtMs = world.timeline.nowMs;
      // QEMU pauses a guest only when all its writes are done.
      if (STAGES[stageIndex] === 'switchover' && host.volumes.mirrors?.isWaiting(vm.uid)) return;
      const stage = STAGES[stageIndex++] ?? 'whole';
      this.#enterStage(stage, source, target);
      this.#events?.staged(stage, source, target);
    });
    return { ok: true };
  }

  #enterStage(stage: Stage, source: Side, target: Receiver): void {
    const { host, vm } = source;
    if (stage === 'disks' || stage === 'memory')
      this.#report(source, { progress: { part: stage, doneMib: 1, totalMib: 2 } });
    if (stage === 'switchover') host.driver.processes.pause(vm, true);
    if (stage === 'letGo') this.#report(source, { phase: 'letGo', sinceMs: host.clock.nowMs });
    if (stage === 'whole') this.#report(target, { phase: 'whole' });
    if (stage !== 'completed') return;
    for (const { uid } of target.start.vm.volumes ?? []) {
      const copy = target.host.volumes.disk.copies.get(uid);
      if (copy?.move === target.move) copy.content = host.volumes.disk.images.get(uid)?.content ?? TORN;
    }
    target.vm.guestSystem = vm.guestSystem && { ...vm.guestSystem };
    this.#events?.copied(source, target);
    this.#report(target, { progress: { part: 'memory', doneMib: 2, totalMib: 2 } });
    // The receiver executes at once unless n3xd's real arguments for QEMU start it paused.
    if (!startArguments({ processor: '' }, true).includes('-S')) this.cont(target.host, target.vm);
    // Sometimes the source misses the last answer, and resumes its guest although the target has everything.
    if (this.isFlaky && this.#random.below(8) === 0) this.#abortAndResume(source);
  }

  /** Aborts the transfer, and resumes the guest on the source. */
  #abortAndResume(source: Side): void {
    this.cont(source.host, source.vm);
    this.#report(source, { phase: 'broken', problem: 'the sender has given up' });
  }

  /**
   * Resumes the guest on this side after a transfer. On the receiver, the copies of its volumes first become its
   * images.
   */
  #resume(
    host: SimulatedHost,
    vm: MicroVm,
    { move, volumes, isReady }: Extract<LiveAction, { type: 'resume' }>,
  ): DriverOutcome {
    const { transfer } = vm;
    if (vm.process === undefined || transfer?.move !== move || !isMigrationUnderWay(transfer)) return { ok: true };
    if (vm.frozen) return refusal('HostError', 'its QEMU does not answer');
    if (transfer.side === 'receiver') {
      const { disk, failure } = host.volumes;
      if (failure !== undefined) return failure;
      for (const { uid } of volumes) {
        const copy = disk.copies.get(uid);
        if (copy?.move === move && disk.copies.delete(uid)) disk.images.set(uid, copy);
      }
      vm.ready = isReady;
    }
    this.cont(host, vm);
    vm.transfer = transfer.side === 'sender' ? undefined : { ...transfer, phase: 'resumed' };
    return { ok: true };
  }
}
