/**
 * Determines the fate of a VM in a forecast: what becomes of it when a host dies or is drained, why, and what would
 * help.
 */

import type { VmFate } from '../api/forecast-routes.ts';
import { atItsData } from '../machine/move/parked.ts';
import { findProject } from '../machine/project/find.ts';
import { spareBlocker } from '../machine/set/spare.ts';
import { chooseFailover } from '../machine/snapshot/failover.ts';
import { newestReplica } from '../machine/snapshot/replicas.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { strategyOf } from '../model/cluster/cluster.ts';
import { roughDuration } from '../model/duration.ts';
import type { Host } from '../model/host/host.ts';
import { failoverFlagValue, isFenced, type Vm, vmVolumes } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { dataPlacesText, placeAdvice } from '../model/volume/data-place-text.ts';
import { bindingPlaces, needsNoHostData } from '../model/volume/vm-data.ts';
import { explainUnplaceable } from '../scheduler/feasible.ts';
import { doubtedPeerOf, doubtText } from '../scheduler/held.ts';
import { relocate } from '../scheduler/relocation.ts';
import { runnerAfterLoss } from './standby.ts';

type Explanation = Pick<VmFate, 'reason' | 'message' | 'remedy'>;

function noRoom(message: string, remedy = 'join another host'): Explanation {
  return { reason: 'NoRoom', message, remedy };
}

function manualPlacement(command: string): Explanation {
  return { reason: 'Manual', message: 'has manual placement', remedy: `choose its host: n3xctl vm ${command} HOST` };
}

function pinned(host: string): Explanation {
  return { reason: 'Pinned', message: `may run on ${host} only`, remedy: 'create it without --host' };
}

function whyHasData(vm: Vm, host: string): Explanation {
  const places = bindingPlaces(vm);
  const [first] = places;
  const advice =
    first === undefined
      ? 'keep a backup of its data, or give it --max-loss on a pool with snapshots'
      : placeAdvice(vm, first);
  return {
    reason: 'HasData',
    message: first === undefined ? `has volumes on ${host}` : `has data on ${host}, in ${dataPlacesText(places)}`,
    remedy: `${advice}. If it needs no data, create it with --disposable`,
  };
}

/**
 * Explains why a VM with a replica does not fail over to it automatically. Returns undefined if the VM has no replica,
 * or has data that binds it to its host.
 */
function whyReplicaUnused(state: ClusterState, vm: Vm, from: string): Explanation | undefined {
  const replica = newestReplica(state, vm);
  if (replica === undefined || bindingPlaces(vm).length > 0) return undefined;
  const holders = replica.hosts.map(({ name }) => name).join(', ');
  const remedy = `continue from it: n3xctl vm failover ${vm.name} --accept-loss`;
  if (vm.spec.maxLossSeconds === undefined) {
    const message = `has volumes on ${from}, and a replica on ${holders}`;
    const removeHostFirst = isFenced(vm.spec) ? '' : `remove ${from}, and `;
    return {
      reason: 'HasData',
      message,
      remedy: `${removeHostFirst}${remedy}. With --failover restart --max-loss it does that by itself`,
    };
  }
  const choice = chooseFailover(state, vm, replica.snapshot.atMs, { acceptLoss: true });
  if (choice.ok)
    return { reason: 'HasData', message: `has a replica on ${holders} that is older than its --max-loss`, remedy };
  if (replica.hosts.some(({ reachable }) => reachable)) return noRoom(`has a replica, but ${choice.why}`);
  return {
    reason: 'HasData',
    message: `has its replica on ${holders}, which is unreachable`,
    remedy: 'bring that host back',
  };
}

/** Describes the data that a VM starts with after its host has died. */
function dataAfterLoss(vm: Vm): string {
  const { maxLossSeconds } = vm.spec;
  if (vmVolumes(vm).every(({ created, mirror }) => created && mirror !== undefined)) return 'keeps its mirrored data';
  if (maxLossSeconds === undefined) return 'starts with empty volumes';
  return `continues from its replica, and loses at most ${roughDuration(maxLossSeconds * 1000)} of writes`;
}

/** Why a VM does not leave its dead host. */
function whyBound(vm: Vm, host: string): Explanation {
  if (!needsNoHostData(vm)) return whyHasData(vm, host);
  if (vm.spec.placement.host !== undefined) return pinned(host);
  return {
    reason: 'Stays',
    message: `waits for ${host} (failover: ${failoverFlagValue(vm.spec)})`,
    remedy: 'create it with --failover restart',
  };
}

/** Why a VM does not leave a host that is drained. */
function whyStuck(state: ClusterState, vm: Vm, host: Host): Explanation {
  const relocation = relocate(state, vm, 'drain');
  const remedy = `move it yourself: n3xctl vm migrate ${vm.name}`;
  if (relocation.type !== 'stuck') {
    const blocker = spareBlocker(state, relocation.type === 'together' ? relocation.vms : [vm]);
    return {
      reason: 'Stays',
      message: blocker === undefined ? 'cannot move now' : `waits, because ${blocker.message}`,
      remedy,
    };
  }
  if (relocation.reason === 'HasData') return whyHasData(vm, host.name);
  if (relocation.reason === 'Pinned') return pinned(host.name);
  if (relocation.reason === 'Manual') return manualPlacement(`migrate ${vm.name} --to`);
  if (relocation.reason === 'Stays') return { reason: 'Stays', message: relocation.message, remedy };
  if (relocation.reason === 'ForeignRunner')
    return { reason: 'Stays', message: relocation.message, remedy: `n3xctl vm update ${vm.name} --rebuild` };
  return noRoom(relocation.parts?.cause ?? relocation.message, relocation.parts?.remedy);
}

/** Why a VM has no host. */
export function whyPending(state: ClusterState, vm: Vm, from: string): Explanation {
  const { placement } = vm.spec;
  if (placement.host !== undefined) return pinned(placement.host);
  const strategy = strategyOf(state.cluster, findProject(state, projectOf(vm.name)), placement);
  if (strategy === 'manual') return manualPlacement(`place ${vm.name} --host`);
  const doubt = doubtedPeerOf(state, vm);
  if (doubt !== undefined) {
    const remedy = `wait for that, or run n3xctl vm failover ${vm.name} --accept-loss`;
    return { reason: 'HasData', message: `waits for ${from}, because ${doubtText(state, doubt)}`, remedy };
  }
  // Consider only reachable hosts. With the dead host in the list, every remedy would be to bring it back.
  const alive = [...state.hosts()].filter(({ reachable }) => reachable);
  const why = explainUnplaceable(vm, alive, state.indexes);
  return why?.reason === 'WaitsForData'
    ? whyHasData(vm, from)
    : noRoom(why?.parts?.cause ?? 'fits on no other host', why?.parts?.remedy);
}

/** The fate of a VM that was on `from`. `state` and `vm` are from after the event. */
export function fateOf(state: ClusterState, vm: Vm, from: string, preemptedFor?: string): VmFate {
  const host = state.host(vm.assignment?.hostId);
  const fate = { name: vm.name, from, to: null };
  const preempted = { reason: 'Preempted', message: `is preempted for ${preemptedFor}` } as const;
  if (host === undefined) {
    const why = whyReplicaUnused(state, vm, from) ?? whyPending(state, vm, from);
    return { ...fate, outcome: 'down', ...why, ...(preemptedFor === undefined ? {} : preempted) };
  }
  if (!host.reachable)
    return { ...fate, outcome: 'down', ...(whyReplicaUnused(state, vm, from) ?? whyBound(vm, from)) };
  const movedFate = { ...fate, outcome: 'moves', to: host.name, reason: '', remedy: '' } as const;
  if (preemptedFor !== undefined) return { ...movedFate, ...preempted };
  if (host.name === from) return { ...fate, outcome: 'stays', ...whyStuck(state, vm, host) };
  // `arrival` records a VM's last live migration. With the present epoch, it brought the VM to this host.
  const isLive = vm.arrival?.epoch === vm.assignment?.epoch;
  // The former host is alive, so this is a drain, and no data is lost.
  if (state.hostByName(from)?.reachable !== false) return { ...movedFate, message: '', ...(isLive && { isLive }) };
  const message = vmVolumes(vm).length > 0 ? dataAfterLoss(vm) : '';
  return { ...movedFate, message, runner: runnerAfterLoss(state, vm, host) };
}

/** Where a VM without a host could start, and with which data. Undefined if it could not. */
function startAfterLoss(state: ClusterState, vm: Vm, atMs: number): Pick<VmFate, 'to' | 'message'> | undefined {
  if (vm.assignment !== null) return undefined;
  const alive = [...state.hosts()].filter(({ reachable }) => reachable);
  if (explainUnplaceable(vm, alive, state.indexes) === undefined)
    return { to: null, message: vmVolumes(vm).length > 0 ? `at its next start ${dataAfterLoss(vm)}` : '' };
  const choice = vm.spec.maxLossSeconds === undefined ? undefined : chooseFailover(state, vm, atMs);
  return choice?.ok ? { to: choice.host.name, message: 'can continue from its replica' } : undefined;
}

/**
 * The fate of a VM that did not run on `from`, but was assigned to it or had its data there. Undefined if the event takes
 * nothing from it. `state` and `vm` are from after the event. `isHeld` says that a drain still waits for the VM.
 */
export function fateAtRest(state: ClusterState, vm: Vm, from: Host, atMs: number, isHeld: boolean): VmFate | undefined {
  const is = vm.power === 'stopped' ? 'is stopped' : 'waits to start';
  const atRest = (fate: VmFate): VmFate => ({
    ...fate,
    message: fate.message ? `${is}, and ${fate.message}` : is,
    isStopped: true,
  });
  const moves = { name: vm.name, from: from.name, outcome: 'moves', reason: '', remedy: '' } as const;
  const host = state.host(atItsData(state, vm).assignment?.hostId);
  if (host?.reachable === true) {
    if (host.id === from.id) return isHeld ? atRest(fateOf(state, atItsData(state, vm), from.name)) : undefined;
    return atRest({ ...moves, to: host.name, message: '' });
  }
  if (
    vm.assignment === null &&
    vmVolumes(vm).length === 0 &&
    needsNoHostData(vm) &&
    vm.spec.placement.host === undefined
  )
    return undefined;
  const start = isHeld ? undefined : startAfterLoss(state, vm, atMs);
  if (start !== undefined) return atRest({ ...moves, ...start });
  const why = whyReplicaUnused(state, vm, from.name) ?? whyBound(vm, from.name);
  // It needs no capacity, so it is never short of that.
  return atRest({ ...moves, ...why, to: null, outcome: 'down', ...(why.reason === 'NoRoom' && { reason: 'HasData' }) });
}

/** The fate of a VM on `from` that stops when the quorum is lost. */
export function fateWithoutQuorum(vm: Vm, from: string): VmFate {
  const why: Explanation = {
    reason: 'NoQuorum',
    message: 'needs a lease, and no leader can grant one',
    remedy: 'keep at least three voters reachable, and one more than a majority',
  };
  return { name: vm.name, from, to: null, outcome: 'down', ...(isFenced(vm.spec) ? why : whyBound(vm, from)) };
}
