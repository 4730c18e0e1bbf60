/**
 * Simulates the NixOS system inside a guest, and the switches that change it without a reboot. The guest's side of a
 * switch continues without a daemon.
 */
import type { Random } from '@n3x/core/base/random';
import type { DriverOutcome } from '@n3x/core/ports/driver';
import type { ObservedSwitch, SwitchAction, SwitchTimes } from '@n3x/core/ports/switch';
import { failedUnitsIn, type GuestSystem, guestSystemOf, type MicroVm } from './micro-vm.ts';
import type { SimulatedHost } from './simulated-host.ts';
import type { World } from './world.ts';

/** Maximum time in ms for sending the store paths. */
const SEND_MS = 800;
/** Maximum time in ms for an activation. */
const ACTIVATE_MS = 1_500;
/** Maximum time in ms for an answer of the guest agent. */
const ANSWER_MS = 300;
/**
 * The guest agent of a guest whose name ends with 0 or 2 is mostly busy, as during a snapshot. It accepts only one in
 * this many confirmations.
 */
const BUSY_ODDS = 20;

/**
 * Whether two runners differ only in their system. Their names end with `/VCPU/REBUILDS/KIND`. The vCPUs must be equal,
 * and either both or neither must have the kind `kernel`.
 */
function maySwitch(booted: string, next: string): boolean {
  const [from, to] = [booted, next].map((runner) => runner.split('/').slice(-3));
  return from?.[0] === to?.[0] && (from?.[2] === 'kernel') === (to?.[2] === 'kernel');
}

/** The switches of all machines. */
export class SimulatedSwitches {
  readonly #world: () => World;
  readonly #random: Random;
  readonly #onPhase: (host: SimulatedHost, vm: MicroVm) => void;

  /** `onPhase` is called for each phase that a daemon learns of. */
  constructor(world: () => World, random: Random, onPhase: (host: SimulatedHost, vm: MicroVm) => void) {
    this.#world = world;
    this.#random = random;
    this.#onPhase = onPhase;
  }

  /**
   * Called when a daemon starts. The daemon has only the records of unfinished switches, and must ask the guests for
   * their phase.
   */
  attach(host: SimulatedHost): void {
    host.driver.switches = (vm, action) => this.#perform(host, vm, action);
    for (const vm of host.driver.vms.values()) {
      const last = vm.lastSwitch;
      if (last?.phase === 'sending') vm.lastSwitch = { ...last, phase: 'interrupted' };
      if (last?.phase !== 'activating' && last?.phase !== 'trial' && last?.phase !== 'unknown') continue;
      vm.lastSwitch = { ...last, phase: 'unknown', units: undefined };
      this.#world().timeline.after(0, () => this.#pollSwitch(host, vm));
    }
  }

  #perform(host: SimulatedHost, vm: MicroVm, action: SwitchAction): DriverOutcome {
    const { generation, attempt } = action;
    const last = vm.lastSwitch;
    const isSameAttempt = last?.generation === generation && last.attempt === attempt;
    if (vm.process === undefined || host.loop === undefined) return { ok: true };
    if (action.type === 'keep') {
      if (isSameAttempt) vm.lastSwitch = { ...last, isApproved: true, sinceMs: host.clock.nowMs };
    } else if (!isSameAttempt) {
      const keptRunner = last?.phase === 'kept' ? last.runner : last?.keptRunner;
      vm.lastSwitch = {
        runner: vm.runner,
        generation,
        attempt,
        phase: 'sending',
        sinceMs: host.clock.nowMs,
        keptRunner,
      };
      this.#asDaemon(host, vm, SEND_MS, (sent) => this.#beginActivation(host, vm, sent, action));
    }
    return { ok: true };
  }

  /**
   * Runs `work` a little later, if the same daemon still follows the same switch. It waits while the daemon is stalled,
   * or the guest is frozen or paused.
   */
  #asDaemon(host: SimulatedHost, vm: MicroVm, maxMs: number, work: (last: ObservedSwitch) => void): void {
    const { loop } = host;
    const { process, lastSwitch: asked } = vm;
    this.#world().timeline.after(1 + this.#random.below(maxMs), () => {
      const last = vm.lastSwitch;
      if (loop === undefined || host.loop !== loop || vm.process !== process || last === undefined) return;
      if (last.generation !== asked?.generation || last.attempt !== asked.attempt) return;
      if (host.isStalled || vm.frozen || vm.paused) this.#asDaemon(host, vm, maxMs, work);
      else work(last);
    });
  }

  /** Runs `work` in the guest, unless a later switch has replaced this one. */
  #inGuest(vm: MicroVm, delayMs: number, trial: GuestSystem['trial'], work: (guest: GuestSystem) => void): void {
    const { process } = vm;
    this.#world().timeline.after(delayMs, () => {
      if (vm.process !== process || vm.guestSystem?.trial !== trial) return;
      if (vm.frozen || vm.paused) this.#inGuest(vm, ANSWER_MS, trial, work);
      else work(guestSystemOf(vm));
    });
  }

  #reportPhase(host: SimulatedHost, vm: MicroVm, next: ObservedSwitch): void {
    if (next.phase === vm.lastSwitch?.phase) return;
    vm.lastSwitch = next;
    host.driver.processes.report();
    this.#onPhase(host, vm);
  }

  /**
   * Begins the activation in the guest, and sets the guest's timer. Once activated, the new system is on trial. The
   * timer reverts it unless the daemon has confirmed it (`kept`).
   */
  #beginActivation(host: SimulatedHost, vm: MicroVm, last: ObservedSwitch, times: SwitchTimes): void {
    const { runner } = last;
    if (!maySwitch(vm.bootedRunner, runner)) {
      this.#reportPhase(host, vm, { ...last, phase: 'refused', problem: 'its kernel has changed' });
      return;
    }
    const guest = guestSystemOf(vm);
    const trial: GuestSystem['trial'] = { phase: 'activating' };
    guest.trial = trial;
    const hangs = runner.endsWith('/hang');
    const activationMs = hangs ? times.activationSeconds * 1000 : 1 + this.#random.below(ACTIVATE_MS);
    if (!hangs) {
      this.#inGuest(vm, activationMs, trial, () => {
        if (trial.phase === 'activating') Object.assign(guest, { runner });
        if (trial.phase === 'activating') trial.phase = 'trial';
      });
    }
    this.#inGuest(vm, activationMs + times.timerSeconds * 1000, trial, () => {
      if (trial.phase === 'kept') return;
      trial.phase = 'reverted';
      guest.runner = guest.good;
    });
    this.#pollSwitch(host, vm);
    this.#reportPhase(host, vm, { ...last, phase: 'activating', sinceMs: host.clock.nowMs });
  }

  /**
   * Asks the guest for its phase until the switch is kept or reverted. Confirms a system on trial once the switch is
   * approved.
   */
  #pollSwitch(host: SimulatedHost, vm: MicroVm): void {
    this.#asDaemon(host, vm, ANSWER_MS, (last) => {
      const guest = guestSystemOf(vm);
      const { trial, runner, good } = guest;
      if (trial === undefined) return;
      const isBusy = /[02]$/.test(vm.name) && this.#random.below(BUSY_ODDS) > 0;
      if (trial.phase === 'trial' && last.isApproved && !isBusy) {
        trial.phase = 'kept';
        guest.good = runner;
      }
      const units = { failed: failedUnitsIn(vm.name, runner), failedBefore: failedUnitsIn(vm.name, good) };
      if (trial.phase === 'activating' || trial.phase === 'trial') this.#pollSwitch(host, vm);
      this.#reportPhase(host, vm, {
        ...last,
        phase: trial.phase,
        ...(trial.phase === 'trial' && { units, sinceMs: host.clock.nowMs }),
      });
    });
  }
}
