/**
 * Checks that a guest is ended only if a user asked for it, its own policy says so, or the log gave it to another host.
 * For each process, the checker notes whether the committed log has given any such reason since its start. It demands
 * one when a host stops that process.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { moveOf } from '@n3x/core/model/move/move';
import type { ObjectChange } from '@n3x/core/model/object';
import { buildGeneration, type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { DriverAction, DriverVm } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const NOT_ENDED = rule('L2 not-ended', {
  summary: 'a guest is ended only if a user or its own policy wants that, or the log gave it to another host',
  promise:
    'A host without a lease freezes its VMs. It ends one only if a user or its policy wants that, or another host has got it.',
  broken:
    'A guest was ended for no such reason. Look at whether the VM lost its assignment, which host got it next, and under which epoch.',
  shows: ['heartbeats', 'applies'],
});

export const ADOPTED_RUNNING = rule('L2 adopted-running', {
  summary: 'a guest runs on while its images and folders become volumes in place',
  broken: 'A guest was ended for an adoption that copies nothing. Look at the transfer, and at the step of its host.',
  shows: ['clients', 'applies'],
});

export const NOT_FROZEN = rule('L2 single-host', {
  summary: 'the only host of a cluster freezes no VM',
  promise: 'No other host could take a VM, so the fencing watchdog has no deadline.',
  broken: 'A guest was frozen for nothing. Look at the deadlines that the host has armed.',
  shows: ['applies'],
});

/** One process of a guest. */
interface GuestProcess {
  readonly host: ObservedHost;
  readonly vm: DriverVm;
  readonly restarts: number;
  /** Whether the log has given a reason to end it. */
  mayEnd: boolean;
  /** Whether an adoption in place has begun since its start. */
  isAdopted?: boolean;
  /** The log index at which the VM was taken from this host. */
  takenIndex?: number | undefined;
  /** The log index at which this host became reachable again after that. */
  backIndex?: number | undefined;
}

/** Whether the state has a reason to end the process. */
function hasReason(state: ClusterState, run: GuestProcess): boolean {
  const { host, vm: started, restarts } = run;
  const vm = state.vm(started.name);
  const isMovingCold = vm?.moving !== undefined && moveOf(vm)?.live === undefined;
  if (vm?.uid !== started.uid || vm.deleting || vm.power === 'stopped' || isMovingCold) return true;
  if (vm.volumeTransfer !== undefined && vm.volumeTransfer.isInPlace !== true) return true;
  if (vm.restarts !== restarts || buildGeneration(vm) > started.generation) return true;
  if ((vm.forced?.generation ?? 0) > started.generation) return true;
  if (vm.assignment?.epoch === started.epoch) return false;
  // The VM has a new assignment. The process may end if the spec has changed, or if another host has rightly got the
  // VM.
  if (vm.assignment !== null)
    return vm.generation !== started.generation || (vm.assignment.hostId !== host.id && !couldReturn(state, vm, run));
  // It has lost its assignment. That justifies ending it only if it cannot resume there unchanged.
  return vm.generation !== started.generation || vmVolumes(vm).some(({ created }) => !created);
}

/**
 * Whether the scheduler gave the VM to another host, although it knew that the host with its frozen process was back.
 */
function couldReturn(state: ClusterState, { decision }: Vm, run: GuestProcess): boolean {
  const host = state.host(run.host.id);
  const isHostHealthy = host?.reachable === true && host.restarting === undefined && host.facts?.fence?.works === true;
  // `weighing.from` is the index of the state on which the scheduler has decided.
  const schedulerKnew =
    decision?.maker === 'scheduler' && (decision.weighing?.from ?? 0) >= (run.backIndex ?? Number.POSITIVE_INFINITY);
  return (
    isHostHealthy && schedulerKnew && host.modifiedIndex <= (decision.weighing?.from ?? 0) && !isKeptAway(state, run)
  );
}

/**
 * Whether the VM may legitimately not return to the host with its process: for example because a user wants that host
 * empty, its pool has failed, or a later VM has a claim on it.
 */
function isKeptAway(state: ClusterState, { host: { id }, vm: { name }, takenIndex = 0 }: GuestProcess): boolean {
  const vm = state.vm(name);
  const host = state.host(id);
  if (vm === undefined || host === undefined || (vm.takenFrom === undefined && vm.assignment === null)) return true;
  if (host.membership === 'leaving' || host.drain?.mode === 'evacuate' || host.drain?.outcome === 'drained')
    return true;
  if (host.facts?.pools?.some(({ failure }) => failure !== undefined)) return true;
  const { near, limits } = vm.spec.placement;
  if (near !== undefined || limits !== undefined) return true;
  return [...state.vmsOnHost(id), ...state.vmsMovingTo(id)].some(
    ({ assignment, moving, revision }) =>
      (assignment?.epoch ?? 0) > takenIndex || moving !== undefined || revision !== undefined,
  );
}

/** Watches why guests end. */
export class NeedlessEndChecker implements WorldObserver {
  readonly #state: () => ClusterState | undefined;
  /** By the name of the VM, and by host. */
  readonly #runs = new Map<string, Map<ObservedHost, GuestProcess>>();
  /**
   * Processes that their host has just begun to stop. They are checked in `settled`, because the committed state
   * catches up with the host's only then.
   */
  #stopped: GuestProcess[] = [];
  #thaws = 0;

  /** `state` returns the committed state of the cluster. */
  constructor(state: () => ClusterState | undefined) {
    this.#state = state;
  }

  /** Number of guests that resumed after a freeze. */
  get thaws(): number {
    return this.#thaws;
  }

  /** Call this with the changes of each committed entry. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { kind, name, object, before } of changes) {
      if (kind === 'vm') for (const run of this.#runs.get(name)?.values() ?? []) this.#noteReasons(run);
      if (object?.kind === 'host' && before?.kind === 'host' && object.reachable && !before.reachable)
        this.#cameBack(object.id, object.modifiedIndex);
    }
  }

  #cameBack(hostId: number, index: number): void {
    for (const runs of this.#runs.values()) {
      for (const run of runs.values())
        if (run.host.id === hostId && run.takenIndex !== undefined) run.backIndex = index;
    }
  }

  #noteReasons(run: GuestProcess): void {
    const state = this.#state();
    // The committed state may be older than the state from which the process was started.
    if (state === undefined || state.index < run.vm.epoch) return;
    run.mayEnd ||= hasReason(state, run);
    const vm = state.vm(run.vm.name);
    if (vm?.volumeTransfer?.isInPlace === true) run.isAdopted = true;
    if (vm?.takenFrom?.load !== undefined) run.takenIndex ??= state.index;
    else if (vm?.assignment?.epoch === run.vm.epoch)
      Object.assign(run, { takenIndex: undefined, backIndex: undefined });
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    if (!isFrozen) this.#thaws++;
    // `nextHostId` is 2 if the cluster has only ever had one host. Other clusters are not checked, because the deadline
    // of the fencing watchdog stays until the next lease after the removal of a host.
    else if (this.#state()?.cluster?.nextHostId === 2)
      throw new Violation(NOT_FROZEN, `VM ${uid} is frozen on ${host.name}, which is the only host`);
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type === 'started') {
      const run = { host, vm: course.vm, restarts: course.restarts, mayEnd: false };
      this.#runs.set(run.vm.name, (this.#runs.get(run.vm.name) ?? new Map()).set(host, run));
      this.#noteReasons(run);
      return;
    }
    for (const [name, runs] of this.#runs) {
      const run = runs.get(host);
      if (run?.vm.uid !== course.uid) continue;
      if (runs.delete(host) && runs.size === 0) this.#runs.delete(name);
      if (course.cutShort === 'watchdog')
        throw new Violation(NOT_ENDED, `the fencing watchdog of ${host.name} kills VM ${name}`);
    }
  }

  acting(host: ObservedHost, action: DriverAction): void {
    const run =
      action.type === 'stop' && action.unhealthy !== true ? this.#runs.get(action.name)?.get(host) : undefined;
    if (run === undefined || host.loop === undefined) return;
    // A host that lags follows an order to stop, even if a later entry has taken it back.
    const { state } = host.loop;
    run.mayEnd ||= hasReason(state, run) || (state.vm(run.vm.name)?.assignment === null && isKeptAway(state, run));
    this.#stopped.push(run);
  }

  settled(): void {
    if (this.#stopped.length === 0) return;
    const needless = this.#stopped.find(({ mayEnd }) => !mayEnd);
    this.#stopped = [];
    if (needless === undefined) return;
    const message = `${needless.host.name} ends VM ${needless.vm.name}, which nobody has stopped or changed, and no other host has got`;
    throw new Violation(needless.isAdopted === true ? ADOPTED_RUNNING : NOT_ENDED, message);
  }
}
