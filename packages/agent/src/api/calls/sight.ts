/**
 * Corrects the state for a host that has no leader, using what that host observes itself (its sight). Without a leader,
 * reachability and VM status in the replicated state come from a former leader. They would show every host as up and
 * every VM as running.
 */
import { SEEN_FROZEN } from '@n3x/core/host/vm/lease-lost';
import { ClusterState } from '@n3x/core/machine/state/state';
import { graceMsOnHost } from '@n3x/core/machine/vm/grace';
import type { Host } from '@n3x/core/model/host/host';
import { leaderLimitMs, leaseTimingOf } from '@n3x/core/model/host/lease-timing';
import { isFenced, type Vm } from '@n3x/core/model/vm/vm';

/** The view of the answering host. */
export interface Sight {
  readonly hostId: number;
  /** For how many ms it has had no quorum. */
  readonly withoutQuorumMs?: number;
  /** The answering host's connection to another member. */
  contact(hostId: number): { readonly connected: boolean; readonly sinceMs: number };
  /**
   * Since when a VM has had no process on this host, by the wall clock. Null while it has one, and until the first
   * check.
   */
  endedSinceMs(vm: string): number | null;
  /** Since when the process of a VM has been frozen on this host, by the wall clock. Null if it is not frozen. */
  frozenSinceMs(vm: string): number | null;
}

/** A copy of the state in which hosts and VMs are as the answering host sees them. Everything derived from it agrees. */
export function stateAsSeen(state: ClusterState, sight: Sight): ClusterState {
  const seen = new ClusterState(state.limits);
  for (const object of state.objects()) {
    if (object.kind === 'host') seen.put(seenHost(object, sight));
    else if (object.kind === 'vm') seen.put(seenVm(state, object, sight));
    else seen.put(object);
  }
  seen.advance(state.index);
  return seen;
}

/**
 * Returns a host with the reachability that the answering host observes. Drops `trouble`, because only a leader can
 * tell whether a host keeps up.
 */
function seenHost({ trouble: _, ...host }: Host, sight: Sight): Host {
  const { connected, sinceMs } =
    host.id === sight.hostId ? { connected: true, sinceMs: host.reachableSinceMs } : sight.contact(host.id);
  const seen = connected === host.reachable ? host : { ...host, reachable: connected, reachableSinceMs: sinceMs };
  if (!connected || seen.shutdownIndex === undefined) return seen;
  // After a shutdown of the cluster, the first hosts that return have no quorum to record that. So drop the marks of
  // the shutdown from a connected host.
  const { shutdownIndex: _index, guestsOff: _off, restarting: _restarting, ...back } = seen;
  return back;
}

function withoutLease(state: ClusterState, vm: Vm, { withoutQuorumMs = 0, contact }: Sight): Vm {
  const host = state.host(vm.assignment?.hostId);
  const leaseMs = Math.max(leaderLimitMs(leaseTimingOf(state.cluster?.settings)), host?.restarting?.waitMs ?? 0);
  const frozenMs = withoutQuorumMs - leaseMs - graceMsOnHost(state, vm);
  // A host without a connection may have a quorum with others.
  if (!isFenced(vm.spec) || frozenMs < 0 || !contact(host?.id ?? 0).connected) return vm;
  const message = 'its host gets no lease without a quorum, so it must have frozen the VM';
  return { ...vm, status: { ...vm.status, ...SEEN_FROZEN, message, sinceMs: Math.round(Date.now() - frozenMs) } };
}

/**
 * Returns a VM of the answering host with a corrected status, if its process is frozen or has ended. A VM of another
 * host counts as frozen once its lease must have ended.
 */
function seenVm(state: ClusterState, vm: Vm, sight: Sight): Vm {
  const frozenMs = vm.assignment?.hostId === sight.hostId ? sight.frozenSinceMs(vm.name) : null;
  if (frozenMs !== null) return { ...vm, status: { ...vm.status, ...SEEN_FROZEN, sinceMs: frozenMs } };
  const hasProcess = vm.status.phase === 'running' || vm.status.phase === 'unhealthy';
  const sinceMs = vm.assignment?.hostId === sight.hostId && hasProcess ? sight.endedSinceMs(vm.name) : null;
  if (sinceMs === null)
    return hasProcess && vm.assignment?.hostId !== sight.hostId ? withoutLease(state, vm, sight) : vm;
  const message = 'its process has ended; this host has no leader that could renew its lease';
  return { ...vm, status: { ...vm.status, phase: 'stopped', reason: 'NoQuorum', message, sinceMs } };
}
