/**
 * Tracks unstarted VMs: those that ran until a drain, an evacuation or a rebalancing stopped them, and that have not
 * started since. A drain is not over until they have started, and a host on which they fail gets no other running VM.
 */
import type { Move, MoveCause } from '../../model/move/move.ts';
import type { Vm, VmStatus } from '../../model/vm/vm.ts';
import { inForce } from '../in-force.ts';
import { respectsSetLimits } from '../set/spare.ts';
import type { ClusterState } from '../state/state.ts';
import { effectiveStatus } from '../vm/effective.ts';

function hasProcess({ pid, phase }: VmStatus): boolean {
  return pid !== undefined || phase === 'running' || phase === 'unhealthy';
}

/**
 * Returns the VM with `stoppedOn` set if `move` stops its running guest, so that the cluster waits for its next start.
 * A migration that a user has asked for does not count.
 */
export function withStartAwaited(vm: Vm, { cause }: Move): Vm {
  if (cause === 'migrate' || vm.power !== 'running' || !hasProcess(vm.status)) return vm;
  return vm.assignment === null ? vm : { ...vm, stoppedOn: vm.assignment.hostId };
}

/** Returns the VM with the host that it leaves as its `wayBack`, if it is ready there. */
export function withWayBack(state: ClusterState, vm: Vm, { cause }: Move): Vm {
  const { assignment, status, generation } = vm;
  // An evacuated host must stay empty.
  if (!inForce(state, 9) || assignment === null || status.phase !== 'running' || cause === 'evacuate') return vm;
  const { failedOn, ...rest } = vm;
  const keepsFailures = cause !== 'migrate' && failedOn?.generation === generation;
  return { ...(keepsFailures ? vm : rest), wayBack: { hostId: assignment.hostId, generation } };
}

/** The hosts on which the VM, as it is now, did not come up after a move. */
export function failedHostIds({ failedOn, generation }: Vm): readonly number[] {
  return failedOn?.generation === generation ? failedOn.hostIds : [];
}

/**
 * Returns the VM with `stoppedOn` cleared if `status` shows that it has started, or if it should no longer run. A guest
 * that has exited or halted also counts as started.
 */
export function withStartSeen(vm: Vm, status: VmStatus): Vm {
  if (vm.stoppedOn === undefined) return vm;
  const hasEnded = status.reason === 'Exited' || status.halt !== undefined;
  if (vm.power === 'running' && !hasProcess(status) && !hasEnded) return vm;
  const { stoppedOn: _, ...rest } = vm;
  return rest;
}

/** The VMs that have left their host, should run, and have not started yet. Sorted by name. */
export function unstartedVms(state: ClusterState): Vm[] {
  return [...state.indexes.unstarted]
    .sort()
    .flatMap((name) => state.vm(name) ?? [])
    .filter((vm) => vm.power === 'running' && !vm.deleting && vm.assignment?.hostId !== vm.stoppedOn);
}

/**
 * The VMs that have left this host, and are unstarted or may yet go back. The host's drain waits for them, because nothing
 * goes back to a host whose drain is complete.
 */
export function unstartedFrom(state: ClusterState, hostId: number): Vm[] {
  const takesBack = state.host(hostId)?.drain?.mode !== 'evacuate';
  return [...state.indexes.unstarted.union(state.indexes.withWayBack)]
    .sort()
    .flatMap((name) => state.vm(name) ?? [])
    .filter((vm) => vm.power === 'running' && !vm.deleting && vm.assignment?.hostId !== hostId)
    .filter(({ stoppedOn, wayBack }) => stoppedOn === hostId || (takesBack && wayBack?.hostId === hostId));
}

/**
 * Where and why an unstarted VM does not start, worded to follow its name. Undefined while it is still making progress.
 */
export function startProblem(state: ClusterState, vm: Vm): string | undefined {
  const host = state.host(vm.assignment?.hostId);
  const { phase, reason, message } = effectiveStatus(vm, host);
  if (host === undefined) return `has no host: ${message}`;
  const hasFailed = phase === 'failed' || (phase === 'unhealthy' && vm.wayBack !== undefined);
  if (phase !== 'lost' && (!hasFailed || vm.moving !== undefined)) return undefined;
  return `does not start on ${host.name} (${reason}: ${message})`;
}

/** The hosts that must not get `vm` for this cause, by id, each with the reason in one line. */
export function failingHosts(state: ClusterState, vm: Vm, cause: MoveCause): ReadonlyMap<number, string> {
  const hosts = new Map<number, string>();
  if (!respectsSetLimits(cause) || vm.power !== 'running') return hosts;
  for (const host of failedHostIds(vm).flatMap((id) => state.host(id) ?? [])) {
    const retry = `n3xctl vm migrate ${vm.name} --to ${host.name}`;
    hosts.set(host.id, `it did not come up on ${host.name}: mend that, and run \`${retry}\``);
  }
  // Otherwise each VM of a drain would try that host, and have an outage.
  for (const other of cause === 'drain' && vm.assignment !== null ? state.vmsOnHost(vm.assignment.hostId) : []) {
    for (const host of failedHostIds(other).flatMap((id) => (hosts.has(id) ? [] : (state.host(id) ?? []))))
      hosts.set(host.id, `${host.name} gets no running VM, because ${other.name} did not come up there`);
  }
  for (const { name, assignment, status } of unstartedVms(state)) {
    const host = state.host(assignment?.hostId);
    if (host === undefined || status.phase !== 'failed' || hosts.has(host.id)) continue;
    hosts.set(host.id, `${host.name} gets no running VM while ${name}, which was moved there, does not start`);
  }
  return hosts;
}
