/**
 * Checks that drains, rebalancing and rollouts cause no needless outage (rules named `L2 …`): they respect each set's
 * limit of unavailable VMs, wait for the VMs that they have taken down, do nothing while paused, and leave the cluster
 * a voter. The checker is derived from these promises, not from the state machine's `apply`.
 */

import { NONE } from '@n3x/core/base/none';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isLeaving, moveOf } from '@n3x/core/model/move/move';
import type { ObjectChange } from '@n3x/core/model/object';
import { type Rollout, shareOf } from '@n3x/core/model/rollout/rollout';
import { isTaken, type RolloutHost } from '@n3x/core/model/rollout/rollout-host';
import { isHalted, type Vm } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { whyNeedNotStay } from './room.ts';
import { isServing } from './sets.ts';

export const SET_SPARED = rule('L2 set-spared', {
  summary: 'drains, rebalancing and reboots of rollouts never take down more VMs of a set than allowed',
  promise: 'Drains, rebalancing and rollouts stop a ready VM of a set only while the set can spare it.',
  broken: 'A VM was stopped while too many others were down. Look at the entries that began its move and let it leave.',
  shows: ['entries', 'applies'],
});

export const ROLLOUT_WAITS = rule('L2 rollout-waits', {
  summary: 'a rollout goes on only when the VMs that it has moved or stopped are ready again',
  broken: 'A host began or switched, or the rollout ended, too early. Look at the last reports about the VM.',
  shows: ['entries', 'applies'],
});

export const PAUSE_HOLDS = rule('L2 pause-holds', {
  summary: 'a paused rollout drains and switches no host',
  promise: 'A paused rollout moves no further VM, and lets no further host switch.',
  broken: 'A host went on after the pause. Look at its step when the pause was applied.',
  shows: ['entries', 'applies'],
});

export const VMS_RETURN = rule('L2 vms-return', {
  summary: 'a canary gets a guest, and VMs return to their spread, before a rollout goes on',
  promise: 'After a reboot, a canary gets a guest, and the VMs of a set return to their spread.',
  broken: 'The rollout went on, although a VM could have returned at any time. Look at the steps after the update.',
  shows: ['entries', 'applies'],
});

export const VOTE_FIRST = rule('L2 vote-first', {
  summary: 'a rollout never takes the only voter of several hosts',
  promise: 'The vote moves to another host before a rollout takes the only voter.',
  broken: 'The other hosts are left without a quorum. Look at the configuration when the host got its turn.',
  shows: ['entries', 'applies'],
});

/** Whether a VM runs and is ready on a reachable host, and has not been told to leave it. */
function isUp(state: ClusterState, vm: Vm | undefined): vm is Vm {
  return vm !== undefined && isServing(vm) && !isLeaving(vm) && state.host(vm.assignment?.hostId)?.reachable === true;
}

/**
 * Returns the member for each ordinal of the VM's set, or undefined where one is missing. The list is empty for a VM
 * that no set needs.
 */
function setMembersOf(state: ClusterState, { memberOf }: Vm): (Vm | undefined)[] {
  const set = state.table('vmset').get(memberOf?.set);
  if (set === undefined || set.deleting || set.uid !== memberOf?.uid || memberOf.ordinal >= set.replicas) return [];
  return Array.from({ length: set.replicas }, (_, ordinal) => state.vm(`${set.name}-${ordinal}`));
}

/**
 * Whether the VM's set cannot spare it: the VM is available, and the set already has as many members down as it allows.
 */
export function setCannotSpare(state: ClusterState, vm: Vm): boolean {
  const down = setMembersOf(state, vm).filter((other) => !isUp(state, other)).length;
  const allowedDown = state.table('vmset').get(vm.memberOf?.set)?.maxUnavailable ?? 1;
  return isUp(state, vm) && down >= allowedDown;
}

/** What one rollout has done to VMs. */
interface RolloutEffects {
  state: Rollout['state'];
  /** Whether the rollout has paused itself before. If it runs again, a user has decided to continue. */
  hasPausedItself: boolean;
  /**
   * By name, the VMs that were ready when the rollout began to drain or reboot their host, with the id of that host.
   */
  readonly originalHosts: Map<string, number>;
  /** The moves by which the rollout sends VMs to updated hosts. Each is identified by its log index. */
  readonly returnMoves: Set<number>;
  /** VMs that it has moved or stopped, and that have not been ready since. */
  readonly down: Set<string>;
  /** Updated hosts to which one of their former VMs could have returned at any time since the update. */
  readonly hostsAwaitingReturn: Set<number>;
}

/** Follows moves and rollouts in the log. */
export class UpkeepChecker {
  readonly #vms = new Map<string, Vm>();
  readonly #steps = new Map<string, RolloutHost['step']>();
  readonly #rollouts = new Map<string, RolloutEffects>();
  /** Hosts that reboot for a rollout. */
  readonly #rebooting = new Set<number>();

  /**
   * Processes the changes of one entry. `isFromController` says whether the leader's rollout controller proposed it.
   * Throws `Violation`.
   */
  applied(changes: readonly ObjectChange[], state: ClusterState, isFromController: boolean): void {
    for (const { kind, name, object } of changes) {
      if (object?.kind === 'rollout') this.#checkRollout(state, object, isFromController);
      if (object?.kind === 'vm') this.#checkVm(state, object, isFromController);
      else if (kind === 'vm') this.#vms.delete(name);
    }
    for (const { object } of changes) if (object?.kind === 'rollouthost') this.#checkHost(state, object);
    for (const [name, effects] of this.#rollouts) {
      for (const vmName of effects.down) {
        const vm = state.vm(vmName);
        if (vm === undefined || vm.deleting || vm.power === 'stopped' || isHalted(vm) || this.#isAvailable(state, vm))
          effects.down.delete(vmName);
      }
      for (const hostId of effects.hostsAwaitingReturn)
        if (!this.#couldVmReturn(state, name, effects, hostId)) effects.hostsAwaitingReturn.delete(hostId);
    }
  }

  /** Whether a VM is up, and its host is not rebooting for a rollout. */
  #isAvailable(state: ClusterState, vm: Vm | undefined): boolean {
    return isUp(state, vm) && (vm.assignment === null || !this.#rebooting.has(vm.assignment.hostId));
  }

  #checkRollout(state: ClusterState, { name, state: now }: Rollout, isFromController: boolean): void {
    const effects = this.#rollouts.get(name) ?? {
      state: now,
      hasPausedItself: false,
      originalHosts: new Map(),
      returnMoves: new Set(),
      down: new Set(),
      hostsAwaitingReturn: new Set(),
    };
    if (now === 'done') this.#assertVmsReady(state, name, effects, `${name} is done`, true);
    // A rollout that pauses itself leaves the decision to a user, so its earlier effects no longer count.
    if (now === 'paused' && effects.state !== now && isFromController) {
      effects.hasPausedItself = true;
      for (const collection of [effects.originalHosts, effects.returnMoves, effects.down, effects.hostsAwaitingReturn])
        collection.clear();
    }
    effects.state = now;
    if (now === 'done' || now === 'aborted') this.#rollouts.delete(name);
    else this.#rollouts.set(name, effects);
  }

  /** Checks a VM that a drain or rebalancing moves, and records the move for the rollouts that cause it. */
  #checkVm(state: ClusterState, vm: Vm, isFromController: boolean): void {
    const before = this.#vms.get(vm.name);
    this.#vms.set(vm.name, vm);
    const move = moveOf(vm);
    if (vm.deleting || vm.power === 'stopped')
      for (const { originalHosts } of this.#rollouts.values()) originalHosts.delete(vm.name);
    if (before === undefined || (move?.cause !== 'drain' && move?.cause !== 'rebalance')) return;
    const hostId = vm.assignment?.hostId ?? NONE;
    const isNewMove = moveOf(before)?.index !== move.index;
    const beginsToLeave = isLeaving(vm) && !isLeaving(before);
    for (const [name, effects] of this.#rollouts) {
      const source = state.table('rollouthost').get(`${name}.${hostId}`);
      const isDrained = move.cause === 'drain' && source?.step === 'draining';
      if (isDrained && source.drained === true && effects.state === 'paused' && isNewMove) {
        throw new Violation(PAUSE_HOLDS, `${vm.name} is moved off ${source.host}, although ${name} is paused`);
      }
      const target = state.table('rollouthost').get(`${name}.${move.targetId}`);
      if (isNewMove && isFromController && target !== undefined && effects.state === 'running') {
        effects.returnMoves.add(move.index);
        effects.hostsAwaitingReturn.delete(target.hostId);
      }
      const isRolloutMove = isDrained
        ? effects.originalHosts.get(vm.name) === hostId
        : effects.returnMoves.has(move.index);
      if (beginsToLeave && isRolloutMove) effects.down.add(vm.name);
    }
    if (beginsToLeave && this.#isAvailable(state, before))
      this.#assertSetWithinLimit(state, vm, `a ${move.cause} stops ${vm.name}`);
  }

  /** Checks that the VM's set has no more members down than it allows. */
  #assertSetWithinLimit(state: ClusterState, vm: Vm, what: string): void {
    const set = state.table('vmset').get(vm.memberOf?.set);
    const down = setMembersOf(state, vm).filter((member) => !this.#isAvailable(state, member)).length;
    if (set === undefined || down <= set.maxUnavailable) return;
    throw new Violation(
      SET_SPARED,
      `${what}, so that ${down} of ${set.replicas} VMs in set ${set.name} are down; the limit is ${set.maxUnavailable}`,
    );
  }

  /** Checks a host whose step in a rollout may have changed. */
  #checkHost(state: ClusterState, rolloutHost: RolloutHost): void {
    const { rollout: name, hostId, host, step, way } = rolloutHost;
    const before = this.#steps.get(`${name}.${hostId}`);
    this.#steps.set(`${name}.${hostId}`, step);
    const effects = this.#rollouts.get(name);
    if (before === step) return;
    // A host that is back in service has finished its reboot.
    if (!isTaken(rolloutHost) && (before === 'switching' || before === 'keeping')) this.#rebooting.delete(hostId);
    if (effects === undefined) return;
    // `back` means that an aborted rollout has rolled the host back.
    if (step === 'updated' && rolloutHost.back !== true) effects.hostsAwaitingReturn.add(hostId);
    if (step !== 'draining' && step !== 'switching') return;
    if (effects.state === 'paused') throw new Violation(PAUSE_HOLDS, `${host} is ${step}, although ${name} is paused`);
    this.#assertVmsReady(state, name, effects, `${host} is ${step} for ${name}`, before === 'ready');
    this.#assertOtherVoter(state, rolloutHost);
    // Only a reboot takes the host's VMs down.
    if (way !== 'reboot') return;
    const ready = [...state.vmsOnHost(hostId)].filter((vm) => isUp(state, vm));
    for (const vm of ready) effects.originalHosts.set(vm.name, hostId);
    if (step === 'draining') return;
    this.#rebooting.add(hostId);
    // The reboot may exceed a set's limit if a user has accepted that, if the rollout is rolling back and so cannot
    // ask, or if there is no other host.
    const isAllowed = effects.hasPausedItself || effects.state === 'returning' || remainingHosts(state).length === 1;
    for (const vm of ready) {
      effects.down.add(vm.name);
      if (!isAllowed) this.#assertSetWithinLimit(state, vm, `${host} reboots with ${vm.name}`);
    }
  }

  /**
   * Checks that no VM is still down because of the rollout. With `expectsReturns`, the rollout is done with its earlier
   * hosts, so their VMs must have returned too.
   */
  #assertVmsReady(
    state: ClusterState,
    name: string,
    effects: RolloutEffects,
    what: string,
    expectsReturns: boolean,
  ): void {
    if (effects.state !== 'running') return;
    if (effects.down.size > 0) {
      throw new Violation(ROLLOUT_WAITS, `${what}, although ${[...effects.down].join(', ')} is not ready again`);
    }
    const rollout = state.table('rollout').get(name);
    const [waitingHostId] = effects.hostsAwaitingReturn;
    if (waitingHostId === undefined || rollout === undefined || !expectsReturns) return;
    // A rollout that takes several hosts at a time need not wait for returns until it ends.
    if (rollout.state !== 'done' && shareOf(rollout.spec.maxUnavailable, rollout.hosts.length) > 1) return;
    throw new Violation(VMS_RETURN, `${what}, although no VM has returned to ${state.host(waitingHostId)?.name}`);
  }

  /** Checks that the rollout does not take the only voter of a cluster with several hosts. */
  #assertOtherVoter(state: ClusterState, { hostId, host, rollout }: RolloutHost): void {
    const others = remainingHosts(state).filter(({ id }) => id !== hostId);
    if (state.host(hostId)?.membership !== 'voter' || others.length === 0) return;
    if ([...state.hosts()].some(({ id, membership }) => id !== hostId && ['voter', 'leaving'].includes(membership)))
      return;
    throw new Violation(VOTE_FIRST, `${rollout} takes ${host}, the only voter of ${others.length + 1} hosts`);
  }

  /**
   * Whether a VM that has left the host could return now, either as the first guest of a canary or to restore its set's
   * spread across hosts.
   */
  #couldVmReturn(state: ClusterState, name: string, { originalHosts }: RolloutEffects, hostId: number): boolean {
    const host = state.host(hostId);
    const rolloutHost = state.table('rollouthost').get(`${name}.${hostId}`);
    if (host?.reachable !== true || rolloutHost?.step !== 'updated' || rolloutHost.ill === true) return false;
    const vmsHere = [...state.vmsOnHost(hostId), ...state.vmsMovingTo(hostId)];
    if (vmsHere.some((vm) => !isUp(state, vm) || vm.moving !== undefined)) return false;
    const rolloutHosts = [...state.table('rollouthost').all()].filter(({ rollout }) => rollout === name);
    const isFirstUpdated =
      rolloutHost.from !== rolloutHost.to && rolloutHosts.filter(({ step }) => step === 'updated').length === 1;
    const isEmptyCanary = isFirstUpdated && vmsHere.length === 0 && rolloutHosts.some(({ step }) => step === 'ready');
    return [...originalHosts].some(([vmName, originalHostId]) => {
      const vm = state.vm(vmName);
      if (originalHostId !== hostId || vm === undefined || vm.moving !== undefined || !this.#isAvailable(state, vm))
        return false;
      const setMembers = setMembersOf(state, vm);
      if (setMembers.some((other) => other?.moving !== undefined || !this.#isAvailable(state, other))) return false;
      const membersOn = (id: number | undefined) =>
        setMembers.filter((other) => other?.assignment?.hostId === id).length;
      const isCrowded = membersOn(vm.assignment?.hostId) > 1 && membersOn(hostId) === 0;
      return (isEmptyCanary || isCrowded) && whyNeedNotStay(state, vm, [host]) !== undefined;
    });
  }
}

/** The hosts that are neither leaving the cluster nor left out by its recovery. */
function remainingHosts(state: ClusterState) {
  return [...state.hosts()].filter(({ membership }) => membership !== 'leaving' && membership !== 'lost');
}
