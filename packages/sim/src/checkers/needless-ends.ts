/**
 * L2: a guest is ended only if a user asked for it, its own policy says so, or the log gave it to another host. This notes
 * every reason that the agreed log has had since a process started, and asks for one when a host stops that process.
 */
import { inForce } from '@n3x/core/machine/in-force';
import { misfits } from '@n3x/core/machine/placement/fit';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { moveOf } from '@n3x/core/model/move';
import type { ObjectChange } from '@n3x/core/model/object';
import { buildGeneration, vmVolumes } from '@n3x/core/model/vm';
import type { DriverAction, DriverVm } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type VmCourse, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const NOT_ENDED = rule('L2 not-ended', {
  summary: 'a guest is ended only if a user or its own policy wants that, or the log gave it to another host',
  promise:
    'A host without a lease freezes its VMs. It ends one only if a user or its policy wants that, or another host has got it.',
  broken:
    'A guest was ended for no such reason. Look at whether the VM lost its assignment, which host got it next, and under which epoch.',
  shows: ['heartbeats', 'applies'],
});

/** One process. */
interface Run {
  readonly host: ObservedHost;
  readonly vm: DriverVm;
  readonly restarts: number;
  /** Whether the command format lets the dead-man's switch freeze it. */
  readonly freezes: boolean;
  mayEnd: boolean;
}

/** Whether the state has a reason to end the process. */
function hasReason(state: ClusterState, { host, vm: started, restarts }: Run): boolean {
  const vm = state.vm(started.name);
  const isMovingCold = vm?.moving !== undefined && moveOf(vm)?.live === undefined;
  if (vm?.uid !== started.uid || vm.deleting || vm.power === 'stopped' || isMovingCold) return true;
  if (vm.volumeTransfer !== undefined) return true;
  if (vm.restarts !== restarts || buildGeneration(vm) > started.generation) return true;
  if ((vm.forced?.generation ?? 0) > started.generation) return true;
  if (vm.assignment?.epoch === started.epoch) return false;
  if (vm.assignment !== null) return vm.assignment.hostId !== host.id || vm.generation !== started.generation;
  // It has lost its host. That is a reason only if it cannot go on there as it is.
  return !inForce(state, 6) || vm.generation !== started.generation || vmVolumes(vm).some(({ created }) => !created);
}

/** Whether a VM without a host could not come back to this one, even though the host is there. */
function hasNoRoom(state: ClusterState, { host: { id }, vm: { name } }: Run): boolean {
  const vm = state.vm(name);
  const host = state.host(id);
  if (vm === undefined || host === undefined) return true;
  const against = vm.assignment === null ? misfits(vm, host, state.indexes) : [];
  return against.some(({ rule }) => !['unreachable', 'restarting', 'fence'].includes(rule));
}

/** Watches why guests end. */
export class NeedlessEnds implements WorldObserver {
  readonly #state: () => ClusterState | undefined;
  /** By the name of the VM, and by host. */
  readonly #runs = new Map<string, Map<ObservedHost, Run>>();
  /** Processes whose host has just begun to stop them. The agreed state follows the host's only after its turn. */
  #stopped: Run[] = [];
  #thaws = 0;
  /** The last index at which an earlier format was in force. */
  #raisedIndex = 0;

  /** `state` returns the agreed state of the cluster. */
  constructor(state: () => ClusterState | undefined) {
    this.#state = state;
  }

  /** Number of guests that went on after a freeze. */
  get thaws(): number {
    return this.#thaws;
  }

  /** Call this with the changes of each agreed entry. */
  applied(changes: readonly ObjectChange[]): void {
    const state = this.#state();
    if (state !== undefined && !inForce(state, 6)) this.#raisedIndex = state.index;
    for (const { kind, name } of changes) {
      if (kind === 'vm') for (const run of this.#runs.get(name)?.values() ?? []) this.#excuse(run);
    }
  }

  #excuse(run: Run): void {
    const state = this.#state();
    // The agreed state may be older than the one from which the process was started.
    if (state !== undefined && state.index >= run.vm.epoch) run.mayEnd ||= hasReason(state, run);
  }

  frozen(_host: ObservedHost, _uid: string, isFrozen: boolean): void {
    if (!isFrozen) this.#thaws++;
  }

  course(host: ObservedHost, course: VmCourse): void {
    if (course.type === 'started') {
      const freezes = host.loop !== undefined && inForce(host.loop.state, 6) && course.vm.epoch > this.#raisedIndex;
      const run = { host, vm: course.vm, restarts: course.restarts, freezes, mayEnd: false };
      this.#runs.set(run.vm.name, (this.#runs.get(run.vm.name) ?? new Map()).set(host, run));
      this.#excuse(run);
      return;
    }
    for (const [name, runs] of this.#runs) {
      const run = runs.get(host);
      if (run?.vm.uid !== course.uid) continue;
      if (runs.delete(host) && runs.size === 0) this.#runs.delete(name);
      // A guest on a mirror must let go of its device. `mirrors.ts` checks that it does.
      const isMirrored = run.vm.volumes?.some(({ mirror }) => mirror !== undefined) === true;
      if (course.cutShort === 'switch' && run.freezes && !isMirrored)
        throw new Violation(NOT_ENDED, `the fencing watchdog of ${host.name} kills VM ${name}`);
    }
  }

  acting(host: ObservedHost, action: DriverAction): void {
    const run =
      action.type === 'stop' && action.unhealthy !== true ? this.#runs.get(action.name)?.get(host) : undefined;
    if (run === undefined || host.loop === undefined) return;
    // A host that lags follows an order to stop, even if a later entry has taken it back.
    run.mayEnd ||= hasReason(host.loop.state, run) || hasNoRoom(host.loop.state, run);
    this.#stopped.push(run);
  }

  settled(): void {
    if (this.#stopped.length === 0) return;
    const needless = this.#stopped.find(({ mayEnd }) => !mayEnd);
    this.#stopped = [];
    if (needless === undefined) return;
    const message = `${needless.host.name} ends VM ${needless.vm.name}, which nobody has stopped or changed, and no other host has got`;
    throw new Violation(NOT_ENDED, message);
  }
}
