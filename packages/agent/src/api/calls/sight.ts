/**
 * The view of a host without a leader. In this situation, reachability and VM status in the replicated state come from
 * a former leader. They would show every host as up and every VM as running.
 */
import { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host';
import type { Vm } from '@n3x/core/model/vm';

/** The view of the answering host. */
export interface Sight {
  readonly hostId: number;
  /** Its connection to another member. */
  contact(hostId: number): { readonly connected: boolean; readonly sinceMs: number };
  /** Since when a VM has had no process on it, by the wall clock. Null while it has one, and until the first check. */
  endedSinceMs(vm: string): number | null;
}

/** A copy of the state in which hosts and VMs are as the answering host sees them. Everything derived from it agrees. */
export function seenState(state: ClusterState, sight: Sight): ClusterState {
  const seen = new ClusterState(state.limits);
  for (const object of state.objects()) {
    if (object.kind === 'host') seen.put(seenHost(object, sight));
    else if (object.kind === 'vm') seen.put(seenVm(object, sight));
    else seen.put(object);
  }
  seen.advance(state.index);
  return seen;
}

function seenHost(host: Host, sight: Sight): Host {
  if (host.id === sight.hostId) return host.reachable ? host : { ...host, reachable: true };
  const { connected, sinceMs } = sight.contact(host.id);
  return connected === host.reachable ? host : { ...host, reachable: connected, reachableSinceMs: sinceMs };
}

function seenVm(vm: Vm, sight: Sight): Vm {
  const hasProcess = vm.status.phase === 'running' || vm.status.phase === 'unhealthy';
  const sinceMs = vm.assignment?.hostId === sight.hostId && hasProcess ? sight.endedSinceMs(vm.name) : null;
  if (sinceMs === null) return vm;
  const message = 'its process has ended; this host has no leader that could renew its lease';
  return { ...vm, status: { ...vm.status, phase: 'stopped', reason: 'NoQuorum', message, sinceMs } };
}
