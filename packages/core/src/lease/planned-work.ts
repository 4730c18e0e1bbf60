/**
 * Detects planned work during which a host may be unable to renew its lease: a live switch (activating a new NixOS
 * system without a reboot), or an announced loss of quorum. The host takes a longer lease beforehand, which its record
 * shows as `restarting`.
 */
import { hostOf } from '../machine/rollout/guard.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import { restartLeaseSeconds } from '../model/host/restart-lease.ts';
import type { RestartCause } from '../model/host/restarting.ts';
import { moveOf } from '../model/move/move.ts';
import { isFenced } from '../model/vm/vm.ts';
import type { NodeId } from '../raft/types.ts';
import type { LeaseState } from './host-lease.ts';

/** Whether the host has announced that its n3xd stops, for a restart or a shutdown. */
function isStopping({ restarting, shutdownIndex, reachable }: Host): boolean {
  if (restarting === undefined) return reachable && shutdownIndex !== undefined;
  // A longer lease without a cause is for a restart of n3xd.
  return restarting.cause === undefined || restarting.cause === 'shutdown';
}

/** Whether the cluster loses its quorum once the voters that have announced a stop, and the voter `alsoStopping`, are gone. */
export function losesQuorum(state: ClusterState, voters: readonly NodeId[], alsoStopping?: NodeId): boolean {
  let stopping = 0;
  let staying = 0;
  for (const id of voters) {
    const host = state.host(id);
    if (id === alsoStopping || (host !== undefined && isStopping(host))) stopping += 1;
    else if (host?.reachable === true) staying += 1;
  }
  return stopping > 0 && staying * 2 <= voters.length;
}

/**
 * Whether a voter that shuts down should wait for its vote to move to a host that stays, or for such a move to finish.
 * This applies only with one or two voters. If both stopped halfway through the move, both would be needed for a
 * quorum.
 */
export function awaitsVoteMove(state: ClusterState, hostId: NodeId): boolean {
  const self = state.host(hostId);
  if (self?.shutdownIndex === undefined || self.membership !== 'voter') return false;
  const others = [...state.hosts()].filter(({ id }) => id !== hostId);
  const [secondVoter, third] = others.filter(({ membership }) => membership === 'voter');
  if (third !== undefined) return false;
  if (secondVoter?.reachable === true) return true;
  return others.some((host) => host.reachable && host.settings.role !== 'agent' && !isStopping(host));
}

/** Whether the host has a fenced VM that runs or should run. */
export function needsLease(state: ClusterState, hostId: NodeId): boolean {
  if (state.indexes.leasedOn(hostId) > 0) return true;
  // The target of a live migration starts the VM's process under its own lease.
  for (const vm of state.vmsMovingTo(hostId)) if (isFenced(vm.spec) && moveOf(vm)?.live !== undefined) return true;
  return false;
}

/** Whether every other host that would miss the quorum has a longer lease, or has shut its guests down. */
export function othersCanLoseQuorum(state: ClusterState, hostId: NodeId): boolean {
  for (const { id, reachable, restarting, shutdownIndex } of state.hosts()) {
    if (id === hostId || !reachable || restarting !== undefined || shutdownIndex !== undefined) continue;
    if (needsLease(state, id)) return false;
  }
  return true;
}

/** Returns why a host that keeps running should hold a longer lease now; undefined when it need not. */
export function longLeaseCause(
  state: ClusterState,
  hostId: NodeId,
  voters: readonly NodeId[],
): RestartCause | undefined {
  const self = state.host(hostId);
  // This daemon keeps running, so an announcement of its own stop is left over from before its restart, and is about to
  // end.
  if (self !== undefined && isStopping(self)) return undefined;
  if (losesQuorum(state, voters)) return 'quorum';
  return switchesLive(state, hostId) ? 'switch' : undefined;
}

/** Whether the host has its turn for a live switch, and the cluster grants a longer lease for that. */
function switchesLive(state: ClusterState, hostId: NodeId): boolean {
  if (restartLeaseSeconds(state.cluster?.settings) === 0) return false;
  for (const rollout of state.table('rollout').all()) {
    const rolloutHost = rollout.finishedAtMs === undefined ? hostOf(state, rollout, hostId) : undefined;
    if (rolloutHost?.way === 'live' && (rolloutHost.step === 'switching' || rolloutHost.step === 'keeping'))
      return true;
  }
  return false;
}

/** Whether a live switch has to wait, because the fencing watchdog is not yet armed for the longer lease. */
export function awaitsLease(state: ClusterState, hostId: NodeId, { nowMs, untilMs, isBroken }: LeaseState): boolean {
  if (isBroken === true || !switchesLive(state, hostId) || !needsLease(state, hostId)) return false;
  // `holdMs` is the length of the longer lease. At least half of it must be left.
  const holdMs = state.host(hostId)?.restarting?.holdMs;
  return holdMs === undefined || untilMs - nowMs < holdMs / 2;
}
