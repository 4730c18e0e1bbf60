/**
 * Checks *switches*: updates of a guest's system without a reboot. A timer in the guest reverts a switch unless its
 * host confirms it. The host may confirm only after the *verdict*: the log's record of whether the update succeeded.
 * The rules compare the log with the systems that the guests really run.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { activeRunner, switchSeconds } from '@n3x/core/model/follow/switching';
import type { ObjectChange } from '@n3x/core/model/object';
import { buildGeneration, type Vm } from '@n3x/core/model/vm/vm';
import type { DriverAction } from '@n3x/core/ports/driver';
import type { MicroVm } from '../world/micro-vm.ts';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { Side } from '../world/simulated-transfers.ts';
import type { World } from '../world/world.ts';

export const SWITCH_CONFIRMED = rule('V16 switch-confirmed', {
  summary: 'a guest keeps a system only after the verdict in the log, and loses none that it could keep',
  broken: 'A host cancelled a timer too early, or left it running. Look at the report with the verdict.',
  shows: ['entries', 'applies'],
});

export const FAILED_UNITS = rule('V16 failed-units', {
  summary: 'a newly failed unit fails an update, and one that had failed before does not',
  broken: 'A host misjudged a guest. Look at the failed units in its reports before and after the update.',
  shows: ['entries', 'applies'],
});

export const REBOOT_EXPLAINED = rule('V16 reboot-explained', {
  summary: 'a guest that should switch reboots for an update only after the log has the cause',
  broken: 'A host stopped a guest for its new build. Look at its last switch.',
  shows: ['entries', 'applies'],
});

export const SWITCHED_MOVE = rule('V16 switched-move', {
  summary: 'a guest migrates live only without a timer, and its receiver starts the runner that it has booted',
  broken: 'A live migration began too early, or from the wrong runner. Look at the build on its target.',
  shows: ['entries', 'applies'],
});

function hasRevertTimer({ guestSystem }: MicroVm): boolean {
  return guestSystem?.trial?.phase === 'activating' || guestSystem?.trial?.phase === 'trial';
}

/** Checks a live migration once its two processes have connected. Throws `Violation`. */
export function checkSwitchedMove({ vm }: Side, target: Side): void {
  if (hasRevertTimer(vm)) throw new Violation(SWITCHED_MOVE, `VM ${vm.name} migrates live during a switch`);
  if (vm.bootedRunner !== target.vm.bootedRunner)
    throw new Violation(SWITCHED_MOVE, `the receiver of VM ${vm.name} on ${target.host.name} has another runner`);
}

function hasVerdict({ revision }: Vm, generation: number): boolean {
  return revision?.generation !== generation || revision.state !== 'pending';
}

/** The rules about switches. */
export class SwitchChecker implements WorldObserver {
  readonly counts = { switchesKept: 0, switchesFailed: 0, switchReboots: 0, switchedMoves: 0, switchTimers: 0 };
  readonly #world: () => World;

  constructor(world: () => World) {
    this.#world = world;
  }

  /** Call this with the changes of each committed entry. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { before, object } of changes) {
      if (before?.kind !== 'vm' || object?.kind !== 'vm') continue;
      if (object.status.switchedRunner !== undefined && object.arrival?.epoch !== before.arrival?.epoch)
        this.counts.switchedMoves += 1;
      const { revision } = before;
      if (revision?.state !== 'pending' || revision.restores !== undefined) continue;
      const pastRevision = object.revisions?.find(({ generation }) => generation === revision.generation);
      const outcome = pastRevision?.outcome ?? object.revision?.state;
      if (outcome === 'ready') this.#checkPassedUpdate(object);
      if (outcome === 'failed') this.#checkFailedUpdate(before);
    }
  }

  #guestOf({ name, assignment }: Vm): MicroVm | undefined {
    return this.#world().hostById(assignment?.hostId)?.driver.vms.get(name);
  }

  /**
   * Checks an update that has succeeded. A simulated runner that ends in `/unit` makes `app.service` fail, so it may
   * pass only if that unit had failed before.
   */
  #checkPassedUpdate(vm: Vm): void {
    const { name, revision, status } = vm;
    if (status.switching) this.counts.switchesKept += 1;
    if (revision?.runner?.endsWith('/unit') !== true) return;
    const before = status.switching ? this.#guestOf(vm)?.lastSwitch?.units?.failedBefore : revision.failedUnitsBefore;
    if (before !== undefined && !before.includes('app.service'))
      throw new Violation(FAILED_UNITS, `VM ${name} keeps a build under which a service has newly failed`);
  }

  /**
   * Checks an update that has failed. A simulated runner that ends in `/well` is healthy, so once it is active it must
   * not fail within the time limit.
   */
  #checkFailedUpdate(vm: Vm): void {
    const last = this.#guestOf(vm)?.lastSwitch;
    if (last === undefined || last.generation !== vm.revision?.generation) return;
    this.counts.switchesFailed += 1;
    const nowMs = this.#world().hostById(vm.assignment?.hostId)?.clock.nowMs ?? 0;
    const isInTime = nowMs - last.sinceMs < switchSeconds(vm.spec) * 1000;
    if (last.phase === 'trial' && last.runner.endsWith('/well') && isInTime)
      throw new Violation(FAILED_UNITS, `VM ${vm.name} loses a build under which nothing has newly failed`);
  }

  acting({ id, name, loop }: ObservedHost, action: DriverAction): void {
    const vm = loop?.state.vm('vm' in action ? action.vm.name : action.name);
    const guest = vm?.assignment?.hostId === id ? this.#guestOf(vm) : undefined;
    if (vm === undefined || guest?.process === undefined || guest.epoch !== vm.assignment?.epoch) return;
    if (action.type === 'keep' && !hasVerdict(vm, action.generation))
      throw new Violation(SWITCH_CONFIRMED, `${name} lets VM ${vm.name} keep a system before its verdict`);
    const last = guest.lastSwitch;
    const lastSwitchPassed = vm.revisions?.some(
      (past) => past.generation === last?.generation && past.outcome === 'ready',
    );
    if (action.type === 'switch' && last?.phase === 'trial' && lastSwitchPassed)
      throw new Violation(SWITCH_CONFIRMED, `the timer of VM ${vm.name} would take it past its last good system`);
    if (action.type === 'stop' && action.unhealthy !== true) this.#checkStop(name, vm, guest);
  }

  /** Checks that the log has the cause if a guest that should switch is rebooted for an update. */
  #checkStop(host: string, vm: Vm, guest: MicroVm): void {
    const isForUpdate = vm.power === 'running' && !vm.deleting && !vm.moving && guest.restarts === vm.restarts;
    if (vm.spec.switch !== true || !isForUpdate || vm.revision?.state !== 'pending') return;
    this.counts.switchReboots += 1;
    if (vm.status.rebootCause?.generation !== buildGeneration(vm))
      throw new Violation(REBOOT_EXPLAINED, `${host} reboots VM ${vm.name} for an update, and does not say why`);
  }

  /**
   * Describes what has not settled. After the faults, each guest runs its build without a timer, and the log says so.
   */
  whyNotSettled(state: ClusterState): string | undefined {
    for (const vm of state.vms()) {
      const guest = this.#guestOf(vm);
      if (guest?.process === undefined) continue;
      const runningRunner = guest.guestSystem?.runner ?? guest.bootedRunner;
      if (hasRevertTimer(guest)) return `VM ${vm.name} still has a timer`;
      if (vm.status.switching) return `VM ${vm.name} is still in a switch`;
      if (runningRunner !== guest.runner) return `VM ${vm.name} runs another system than its build`;
      if (runningRunner !== activeRunner(vm.status)) return `VM ${vm.name} runs another system than its status says`;
      if (vm.revision?.state === 'ready' && vm.revision.runner !== runningRunner)
        return `VM ${vm.name} runs another system than its history says`;
    }
    return undefined;
  }
}
