/**
 * Tracks the VMs that a rollout waits for. The record of a host that reboots lists the VMs that were ready on it. The
 * list lasts from the host's turn (its time out of service) until they are ready again and have returned.
 */
import type { Host } from '../../model/host/host.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import { hasNewSystem, isHostDone, ROLLOUT_VMS_MAX, type RolloutHost } from '../../model/rollout/rollout-host.ts';
import { isHalted, type Vm } from '../../model/vm/vm.ts';
import { isAvailable } from '../set/progress.ts';
import { isServing, type SpareBlocker, spareBlocker } from '../set/spare.ts';
import type { ClusterState } from '../state/state.ts';
import { hasOtherMembers, hostOf, listed } from './guard.ts';

/** The VMs of a host's list that still exist and should run. */
export function listedVms(state: ClusterState, { vms = [] }: RolloutHost): Vm[] {
  return vms.flatMap(({ name, uid }) => {
    const vm = state.vm(name);
    return vm?.uid === uid && !vm.deleting && vm.power === 'running' ? vm : [];
  });
}

/**
 * Returns the `vms` field for a host that now drains or switches for a reboot: the VMs already listed, plus those that
 * are ready on it. An empty list is kept, because the rollout may move a VM from elsewhere to a canary, to try the new
 * system.
 */
export function withReadyVms(state: ClusterState, one: RolloutHost): Pick<RolloutHost, 'vms'> {
  if (one.way !== 'reboot' || state.vmCount === 0) return {};
  const ready = [...state.vmsOnHost(one.hostId)].filter((vm) => isServing(state, vm));
  const vms = [...new Set([...listedVms(state, one), ...ready])].map(({ name, uid }) => ({ name, uid }));
  return { vms: vms.sort((a, b) => (a.name < b.name ? -1 : 1)).slice(0, ROLLOUT_VMS_MAX) };
}

/** Whether the rollout must wait for this listed VM to become ready. */
function isAwaited(state: ClusterState, rollout: Rollout, vm: Vm): boolean {
  if (isServing(state, vm)) return false;
  const hostRecord = hostOf(state, rollout, vm.assignment?.hostId);
  // The VM's host waits for its rollback (`back`). The VM may not get ready until then, so waiting for it would block
  // that rollback.
  if (hostRecord?.back === true && (hostRecord.step === 'ready' || hostRecord.step === 'draining')) return false;
  // A guest that has ended on the previous system says nothing about the new one.
  return !isHalted(vm) || (hostRecord !== undefined && hasNewSystem(hostRecord));
}

/** The VMs of these hosts that are not ready again. */
export function awaitedVms(state: ClusterState, rollout: Rollout, hosts: readonly RolloutHost[]): Vm[] {
  const listing = hosts.filter(({ vms }) => vms !== undefined);
  return [...new Set(listing.flatMap((one) => listedVms(state, one)))].filter((vm) => isAwaited(state, rollout, vm));
}

/** VMs with their hosts, as the subject of a sentence: `VM web on n2 is`. */
export function vmsAre(state: ClusterState, vms: readonly Vm[]): string {
  const names = vms.map(({ name, assignment }) => {
    const host = state.host(assignment?.hostId);
    return host === undefined ? `${name} without a host` : `${name} on ${host.name}`;
  });
  return vms.length === 1 ? `VM ${listed(names)} is` : `VMs ${listed(names)} are`;
}

/** Which VMs the rollout waits for, in one line; undefined when all are ready. */
export function whoIsNotReady(state: ClusterState, rollout: Rollout, all: readonly RolloutHost[]): string | undefined {
  const vms = awaitedVms(state, rollout, all);
  return vms.length === 0 ? undefined : `${vmsAre(state, vms)} not ready again`.slice(0, 1024);
}

/** Whether the host's turn is over, and its VMs may still return. */
export function isSettling(one: RolloutHost): boolean {
  return one.vms !== undefined && isHostDone(one);
}

/** Why the host may not reboot with the VMs that it has now; undefined when it may. */
export function rebootBlocker(state: ClusterState, one: RolloutHost, host: Host): SpareBlocker | undefined {
  if (one.way !== 'reboot' || !hasOtherMembers(state, host)) return undefined;
  // Use `isAvailable`, not `isServing`, so that the host's VMs still count as ready during its turn. The host repeats
  // this check after its hook.
  const blocker = spareBlocker(state, [...state.vmsOnHost(host.id)], undefined, isAvailable);
  // With `mayStop`, the host no longer waits for members of a set that are not expected to become ready by themselves.
  return one.mayStop === true && blocker?.improves === false ? undefined : blocker;
}
