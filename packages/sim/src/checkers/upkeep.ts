/**
 * Checks L2 for drains, rebalancing and rollouts: they respect each set's limit of unavailable VMs, wait for the VMs
 * that they have taken down, do nothing while paused, and leave the cluster a voter. The checker is derived from these
 * promises, not from the state machine's `apply`. Each `#need…` method throws a `Violation` unless its condition holds.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isLeaving, moveOf } from '@n3x/core/model/move/move';
import type { ObjectChange } from '@n3x/core/model/object';
import { type Rollout, shareOf } from '@n3x/core/model/rollout/rollout';
import { isTaken, type RolloutHost } from '@n3x/core/model/rollout/rollout-host';
import { isHalted, type Vm } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { whyNeedNotStay } from './room.ts';
import { serves } from './sets.ts';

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

/** The first command format with these rules. */
const SINCE_FORMAT = 6;

function isUp(state: ClusterState, vm: Vm | undefined): vm is Vm {
  return vm !== undefined && serves(vm) && !isLeaving(vm) && state.host(vm.assignment?.hostId)?.reachable === true;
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
export function lacksOthers(state: ClusterState, vm: Vm): boolean {
  const down = setMembersOf(state, vm).filter((other) => !isUp(state, other)).length;
  const most = state.table('vmset').get(vm.memberOf?.set)?.maxUnavailable ?? 1;
  return isUp(state, vm) && down >= most;
}

/** What one rollout has done to VMs. */
interface RolloutEffects {
  state: Rollout['state'];
  /** Whether the rollout has paused itself before. If it runs again, a user has decided to continue. */
  hasAsked: boolean;
  /** VMs that were ready when their host began to drain, with that host. */
  readonly homes: Map<string, number>;
  /** Indexes of the moves by which it sends VMs to updated hosts. */
  readonly sent: Set<number>;
  /** VMs that it has moved or stopped, and that have not been ready since. */
  readonly down: Set<string>;
  /** Updated hosts to which one of their former VMs could have returned at any time since the update. */
  readonly owed: Set<number>;
}

/** Follows moves and rollouts in the log. */
export class UpkeepRules {
  readonly #vms = new Map<string, Vm>();
  readonly #steps = new Map<string, RolloutHost['step']>();
  readonly #rollouts = new Map<string, RolloutEffects>();
  /** Hosts that reboot for a rollout. */
  readonly #rebooting = new Set<number>();

  /**
   * Processes the changes of one entry. `isLeaders` says whether the leader's rollout controller proposed it. Throws
   * `Violation`.
   */
  applied(changes: readonly ObjectChange[], state: ClusterState, isLeaders: boolean): void {
    if ((state.cluster?.commandFormat ?? 0) < SINCE_FORMAT) return;
    for (const { kind, name, object } of changes) {
      if (object?.kind === 'rollout') this.#checkRollout(state, object, isLeaders);
      if (object?.kind === 'vm') this.#checkVm(state, object, isLeaders);
      else if (kind === 'vm') this.#vms.delete(name);
    }
    for (const { object } of changes) if (object?.kind === 'rollouthost') this.#checkHost(state, object);
    for (const [name, doings] of this.#rollouts) {
      for (const vmName of doings.down) {
        const vm = state.vm(vmName);
        if (vm === undefined || vm.deleting || vm.power === 'stopped' || isHalted(vm) || this.#isAvailable(state, vm))
          doings.down.delete(vmName);
      }
      for (const hostId of doings.owed) if (!this.#isOwed(state, name, doings, hostId)) doings.owed.delete(hostId);
    }
  }

  #isAvailable(state: ClusterState, vm: Vm | undefined): boolean {
    return isUp(state, vm) && (vm.assignment === null || !this.#rebooting.has(vm.assignment.hostId));
  }

  #checkRollout(state: ClusterState, { name, state: now }: Rollout, isLeaders: boolean): void {
    const doings = this.#rollouts.get(name) ?? {
      state: now,
      hasAsked: false,
      homes: new Map(),
      sent: new Set(),
      down: new Set(),
      owed: new Set(),
    };
    if (now === 'done') this.#needVmsReady(state, name, doings, `${name} is done`, true);
    if (now === 'paused' && doings.state !== now && isLeaders) {
      doings.hasAsked = true;
      for (const part of [doings.homes, doings.sent, doings.down, doings.owed]) part.clear();
    }
    doings.state = now;
    if (now === 'done' || now === 'aborted') this.#rollouts.delete(name);
    else this.#rollouts.set(name, doings);
  }

  #checkVm(state: ClusterState, vm: Vm, isLeaders: boolean): void {
    const before = this.#vms.get(vm.name);
    this.#vms.set(vm.name, vm);
    const move = moveOf(vm);
    if (vm.deleting || vm.power === 'stopped') for (const { homes } of this.#rollouts.values()) homes.delete(vm.name);
    if (before === undefined || (move?.cause !== 'drain' && move?.cause !== 'rebalance')) return;
    const hostId = vm.assignment?.hostId ?? 0;
    const isNew = moveOf(before)?.index !== move.index;
    const leaves = isLeaving(vm) && !isLeaving(before);
    for (const [name, doings] of this.#rollouts) {
      const source = state.table('rollouthost').get(`${name}.${hostId}`);
      const isDrained = move.cause === 'drain' && source?.step === 'draining';
      if (isDrained && source.drained === true && doings.state === 'paused' && isNew) {
        throw new Violation(PAUSE_HOLDS, `${vm.name} is moved off ${source.host}, although ${name} is paused`);
      }
      const target = state.table('rollouthost').get(`${name}.${move.targetId}`);
      if (isNew && isLeaders && target !== undefined && doings.state === 'running') {
        doings.sent.add(move.index);
        doings.owed.delete(target.hostId);
      }
      const isItsMove = isDrained ? doings.homes.get(vm.name) === hostId : doings.sent.has(move.index);
      if (leaves && isItsMove) doings.down.add(vm.name);
    }
    if (leaves && this.#isAvailable(state, before)) this.#needSpare(state, vm, `a ${move.cause} stops ${vm.name}`);
  }

  #needSpare(state: ClusterState, vm: Vm, what: string): void {
    const set = state.table('vmset').get(vm.memberOf?.set);
    const down = setMembersOf(state, vm).filter((member) => !this.#isAvailable(state, member)).length;
    if (set === undefined || down <= set.maxUnavailable) return;
    throw new Violation(
      SET_SPARED,
      `${what}, so that ${down} of ${set.replicas} VMs in set ${set.name} are down; the limit is ${set.maxUnavailable}`,
    );
  }

  #checkHost(state: ClusterState, one: RolloutHost): void {
    const { rollout: name, hostId, host, step, way } = one;
    const before = this.#steps.get(`${name}.${hostId}`);
    this.#steps.set(`${name}.${hostId}`, step);
    const doings = this.#rollouts.get(name);
    if (before === step) return;
    if (!isTaken(one) && (before === 'switching' || before === 'keeping')) this.#rebooting.delete(hostId);
    if (doings === undefined) return;
    if (step === 'updated' && one.back !== true) doings.owed.add(hostId);
    if (step !== 'draining' && step !== 'switching') return;
    if (doings.state === 'paused') throw new Violation(PAUSE_HOLDS, `${host} is ${step}, although ${name} is paused`);
    this.#needVmsReady(state, name, doings, `${host} is ${step} for ${name}`, before === 'ready');
    this.#needVoter(state, one);
    if (way !== 'reboot') return;
    const ready = [...state.vmsOnHost(hostId)].filter((vm) => isUp(state, vm));
    for (const vm of ready) doings.homes.set(vm.name, hostId);
    if (step === 'draining') return;
    this.#rebooting.add(hostId);
    // The reboot may exceed a set's limit if a user has accepted that, if the rollout is rolling back and so cannot
    // ask, or if there is no other host.
    const isAllowed = doings.hasAsked || doings.state === 'returning' || membersOf(state).length === 1;
    for (const vm of ready) {
      doings.down.add(vm.name);
      if (!isAllowed) this.#needSpare(state, vm, `${host} reboots with ${vm.name}`);
    }
  }

  /**
   * Checks that no VM is still down because of the rollout. With `isNext`, the rollout is done with its earlier hosts,
   * so their VMs must have returned too.
   */
  #needVmsReady(state: ClusterState, name: string, doings: RolloutEffects, what: string, isNext: boolean): void {
    if (doings.state !== 'running') return;
    if (doings.down.size > 0) {
      throw new Violation(ROLLOUT_WAITS, `${what}, although ${[...doings.down].join(', ')} is not ready again`);
    }
    const rollout = state.table('rollout').get(name);
    const [owed] = doings.owed;
    if (owed === undefined || rollout === undefined || !isNext) return;
    if (rollout.state !== 'done' && shareOf(rollout.spec.maxUnavailable, rollout.hosts.length) > 1) return;
    throw new Violation(VMS_RETURN, `${what}, although no VM has returned to ${state.host(owed)?.name}`);
  }

  #needVoter(state: ClusterState, { hostId, host, rollout }: RolloutHost): void {
    const others = membersOf(state).filter(({ id }) => id !== hostId);
    if (state.host(hostId)?.membership !== 'voter' || others.length === 0) return;
    if ([...state.hosts()].some(({ id, membership }) => id !== hostId && ['voter', 'leaving'].includes(membership)))
      return;
    throw new Violation(VOTE_FIRST, `${rollout} takes ${host}, the only voter of ${others.length + 1} hosts`);
  }

  /**
   * Whether a VM that has left the host could return now, either as the first guest of a canary or to restore its set's
   * spread across hosts.
   */
  #isOwed(state: ClusterState, name: string, { homes }: RolloutEffects, hostId: number): boolean {
    const host = state.host(hostId);
    const one = state.table('rollouthost').get(`${name}.${hostId}`);
    if (host?.reachable !== true || one?.step !== 'updated' || one.ill === true) return false;
    const here = [...state.vmsOnHost(hostId), ...state.vmsMovingTo(hostId)];
    if (here.some((vm) => !isUp(state, vm) || vm.moving !== undefined)) return false;
    const parts = [...state.table('rollouthost').all()].filter(({ rollout }) => rollout === name);
    const isFirst = one.from !== one.to && parts.filter(({ step }) => step === 'updated').length === 1;
    const isEmptyCanary = isFirst && here.length === 0 && parts.some(({ step }) => step === 'ready');
    return [...homes].some(([vmName, home]) => {
      const vm = state.vm(vmName);
      if (home !== hostId || vm === undefined || vm.moving !== undefined || !this.#isAvailable(state, vm)) return false;
      const places = setMembersOf(state, vm);
      if (places.some((other) => other?.moving !== undefined || !this.#isAvailable(state, other))) return false;
      const on = (id: number | undefined) => places.filter((other) => other?.assignment?.hostId === id).length;
      const isCrowded = on(vm.assignment?.hostId) > 1 && on(hostId) === 0;
      return (isEmptyCanary || isCrowded) && whyNeedNotStay(state, vm, [host]) !== undefined;
    });
  }
}

function membersOf(state: ClusterState) {
  return [...state.hosts()].filter(({ membership }) => membership !== 'leaving' && membership !== 'lost');
}
