/** Decides which VMs need standby hosts, and which of those hosts are ready. */

import type { Host } from '../../model/host/host.ts';
import { holdsRunner } from '../../model/standby/standby.ts';
import { isFenced, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { wantedBuild } from '../../model/vm/wanted-build.ts';
import { needsNoHostData } from '../../model/volume/vm-data.ts';
import type { ClusterState } from '../state/state.ts';

/** Whether the VM should run, and could continue elsewhere if its host were lost: automatically or by hand. */
export function needsStandby(vm: Vm): boolean {
  if (vm.power !== 'running' || vm.deleting || vm.spec.placement.host !== undefined) return false;
  if (vm.replication !== undefined) return true;
  const volumes = vmVolumes(vm);
  if (volumes.length > 0 && volumes.every(({ mirror }) => mirror !== undefined)) return true;
  // Otherwise it must be fenced, and have no data to lose. `home` is a host that may hold data of the VM outside its
  // volumes.
  return isFenced(vm.spec) && (needsNoHostData(vm) || (vm.home === undefined && volumes.length === 0));
}

/** Whether a host has reported that it holds the runner that the VM should run. */
export function isReadyOn(vm: Vm, hostId: number): boolean {
  const entry = vm.standbyHosts?.find((one) => one.hostId === hostId);
  return entry !== undefined && holdsRunner(entry, wantedBuild(vm)?.runner);
}

/** Returns the reachable standby hosts that hold the VM's runner, sorted by id. The VM's current host is left out. */
export function readyHosts(state: ClusterState, vm: Vm): Host[] {
  const runner = wantedBuild(vm)?.runner;
  const ready: Host[] = [];
  for (const entry of vm.standbyHosts ?? []) {
    if (!holdsRunner(entry, runner) || entry.hostId === vm.assignment?.hostId) continue;
    const host = state.host(entry.hostId);
    if (host?.reachable === true) ready.push(host);
  }
  return ready;
}
