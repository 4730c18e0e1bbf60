/**
 * Checks *switches*: updates of a guest's system without a reboot. A timer in the guest reverts a switch unless its
 * host confirms it after the log's verdict. The rules compare the log with the systems that the guests really run.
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

function hasTimer({ guestSystem }: MicroVm): boolean {
  return guestSystem?.trial?.phase === 'activating' || guestSystem?.trial?.phase === 'trial';
}

/** Checks a live migration once its two processes have connected. Throws `Violation`. */
export function checkSwitchedMove({ vm }: Side, target: Side): void {
  if (hasTimer(vm)) throw new Violation(SWITCHED_MOVE, `VM ${vm.name} migrates live during a switch`);
  if (vm.bootedRunner !== target.vm.bootedRunner)
    throw new Violation(SWITCHED_MOVE, `the receiver of VM ${vm.name} on ${target.host.name} has another runner`);
}

function hasVerdict({ revision }: Vm, generation: number): boolean {
  return revision?.generation !== generation || revision.state !== 'pending';
}

/** The rules about switches. */
export class SwitchRules implements WorldObserver {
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
      const past = object.revisions?.find(({ generation }) => generation === revision.generation);
      const outcome = past?.outcome ?? object.revision?.state;
      if (outcome === 'ready') this.#passed(object);
      if (outcome === 'failed') this.#failed(before);
    }
  }

  #guestOf({ name, assignment }: Vm): MicroVm | undefined {
    return this.#world().hostById(assignment?.hostId)?.driver.vms.get(name);
  }

  #passed(vm: Vm): void {
    const { name, revision, status } = vm;
    if (status.switching) this.counts.switchesKept += 1;
    if (revision?.runner?.endsWith('/unit') !== true) return;
    const before = status.switching ? this.#guestOf(vm)?.lastSwitch?.units?.failedBefore : revision.failedUnitsBefore;
    if (before !== undefined && !before.includes('app.service'))
      throw new Violation(FAILED_UNITS, `VM ${name} keeps a build under which a service has newly failed`);
  }

  #failed(vm: Vm): void {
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
    const found = vm?.assignment?.hostId === id ? this.#guestOf(vm) : undefined;
    if (vm === undefined || found?.process === undefined || found.epoch !== vm.assignment?.epoch) return;
    if (action.type === 'keep' && !hasVerdict(vm, action.generation))
      throw new Violation(SWITCH_CONFIRMED, `${name} lets VM ${vm.name} keep a system before its verdict`);
    const last = found.lastSwitch;
    const isGood = vm.revisions?.some((past) => past.generation === last?.generation && past.outcome === 'ready');
    if (action.type === 'switch' && last?.phase === 'trial' && isGood)
      throw new Violation(SWITCH_CONFIRMED, `the timer of VM ${vm.name} would take it past its last good system`);
    if (action.type === 'stop' && action.unhealthy !== true) this.#stopped(name, vm, found);
  }

  #stopped(host: string, vm: Vm, found: MicroVm): void {
    const isForUpdate = vm.power === 'running' && !vm.deleting && !vm.moving && found.restarts === vm.restarts;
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
      const found = this.#guestOf(vm);
      if (found?.process === undefined) continue;
      const runs = found.guestSystem?.runner ?? found.bootedRunner;
      if (hasTimer(found)) return `VM ${vm.name} still has a timer`;
      if (vm.status.switching) return `VM ${vm.name} is still in a switch`;
      if (runs !== found.runner) return `VM ${vm.name} runs another system than its build`;
      if (runs !== activeRunner(vm.status)) return `VM ${vm.name} runs another system than its status says`;
      if (vm.revision?.state === 'ready' && vm.revision.runner !== runs)
        return `VM ${vm.name} runs another system than its history says`;
    }
    return undefined;
  }
}
