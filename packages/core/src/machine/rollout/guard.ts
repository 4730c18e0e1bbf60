/**
 * Decides whether the cluster can spare a host now, for a rollout or for a claim on a lock. Also finds the records of a
 * rollout's hosts.
 *
 * A host's `membership` is its standing in the Raft group: `joining`, `learner`, `voter`, `leaving`, or `lost` if the
 * cluster was recovered without it.
 */

import { firstFew } from '../../base/first-few.ts';
import type { Host } from '../../model/host/host.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import { isTaken, type RolloutHost } from '../../model/rollout/rollout-host.ts';
import { memo } from '../state/memo.ts';
import type { ClusterState } from '../state/state.ts';

/** Maximum number of names in one message. */
const LISTED_MAX = 8;

/** Names as text, the first few of them. */
export function listed(names: readonly string[]): string {
  return firstFew(names, LISTED_MAX);
}

/** The records of a rollout's hosts. */
export const hostsOf = memo((state, rollout: Rollout): readonly RolloutHost[] => {
  const byId = state.rolloutHosts(rollout.name);
  return rollout.hosts.map((hostId) => byId?.get(hostId)).filter((one) => one !== undefined);
});

/**
 * Returns the host records that can hold up the rollout: those that are out of service, have failed or list VMs to wait
 * for. Usually they are few.
 */
export function holdingUp(state: ClusterState, rollout: Rollout): RolloutHost[] {
  return state.rolloutHosts(rollout.name)?.holdingUp() ?? [];
}

/** The record of one host. */
export function hostOf(state: ClusterState, rollout: Rollout, hostId: number | undefined): RolloutHost | undefined {
  return hostId === undefined ? undefined : state.rolloutHosts(rollout.name)?.get(hostId);
}

/**
 * Returns the hosts that failed in a rollout: they rolled back (`returned`), failed before any change, or became
 * unhealthy afterwards (`ill`). A rollback that was asked for (`back`) is no failure.
 */
export function failuresOf(state: ClusterState, rollout: Rollout): RolloutHost[] {
  return holdingUp(state, rollout).filter(
    ({ step, back, ill }) => back !== true && (step === 'returned' || step === 'failed' || ill === true),
  );
}

/** Failures that no user has accepted by resuming the rollout. */
export function newFailuresOf(state: ClusterState, rollout: Rollout): RolloutHost[] {
  return failuresOf(state, rollout).filter(({ hostId }) => !rollout.accepted.includes(hostId));
}

/** Whether a rollout has allowed the host to reboot, and the host has not yet reported the outcome. */
export function isRebooting(state: ClusterState, hostId: number | undefined): boolean {
  for (const rollout of state.table('rollout').all()) {
    const record = rollout.finishedAtMs === undefined ? hostOf(state, rollout, hostId) : undefined;
    if (record?.way === 'reboot' && (record.step === 'switching' || record.step === 'keeping')) return true;
  }
  return false;
}

/** Whether another host should vote in place of this one, because it shuts down or a rollout is about to update it. */
export function yieldsVote(state: ClusterState, hostId: number): boolean {
  if (state.host(hostId)?.shutdownIndex !== undefined) return true;
  for (const rollout of state.table('rollout').all()) {
    if (rollout.finishedAtMs === undefined && hostOf(state, rollout, hostId)?.yields === true) return true;
  }
  return false;
}

function isOtherMember({ id, membership }: Host, host: Host): boolean {
  return id !== host.id && membership !== 'leaving' && membership !== 'lost';
}

/** Whether the cluster has a member besides this host that is neither leaving nor lost. */
export function hasOtherMembers(state: ClusterState, host: Host): boolean {
  for (const other of state.hosts()) if (isOtherMember(other, host)) return true;
  return false;
}

/** Why the vote of `host` has to move before a rollout takes it, in one line; undefined when it need not. */
export function whyOnlyVoter(state: ClusterState, host: Host): string | undefined {
  if (host.membership !== 'voter') return undefined;
  const others = [...state.hosts()].filter((other) => isOtherMember(other, host));
  if (others.length === 0 || others.some(({ membership }) => membership === 'voter')) return undefined;
  const onlyVoterText = `${host.name} is the only voter`;
  const otherServers = others.filter(({ settings }) => settings.role !== 'agent');
  if (otherServers.length === 0)
    return `${onlyVoterText}, and agents cannot take its vote: \`n3xctl host set HOST --role auto\` lets one`;
  const taken = takenHosts(state);
  if (otherServers.some(({ id, reachable }) => reachable && !taken.has(id)))
    return `${onlyVoterText}: its vote moves to another host first`;
  const names = listed(otherServers.map(({ name }) => name).sort());
  return `${onlyVoterText}, and its vote cannot move while ${names} ${otherServers.length === 1 ? 'is' : 'are'} away`;
}

/** Returns the ids of all "taken" hosts: those that are out of service for a rollout, or under a claim on a lock. */
export function takenHosts(state: ClusterState): Set<number> {
  const taken = new Set<number>();
  for (const { holders } of state.table('lock').all()) {
    for (const { hostId } of holders) if (hostId !== undefined) taken.add(hostId);
  }
  for (const rollout of state.table('rollout').all()) {
    if (rollout.finishedAtMs !== undefined) continue;
    for (const one of holdingUp(state, rollout)) if (isTaken(one)) taken.add(one.hostId);
  }
  return taken;
}

/**
 * Why the cluster cannot spare `host` now, in one line; undefined when it can. `lost`: hosts that the leader does not
 * hear from.
 *
 * The other voters must be a majority without it, and one more of them must be able to fail. A group of three can never
 * spare two, so it is also enough that all others are healthy.
 */
export function whyNeeded(state: ClusterState, host: Host, lost: readonly number[]): string | undefined {
  if (host.membership !== 'voter') return undefined;
  const voters = [...state.hosts()].filter(({ membership }) => membership === 'voter' || membership === 'leaving');
  // A sole voter may be taken: the cluster then waits until it is back. Rollouts also ask `whyOnlyVoter`.
  if (voters.length === 1) return undefined;
  const taken = takenHosts(state);
  const others = voters.filter(({ id }) => id !== host.id);
  const away = others.filter(
    ({ id, reachable, shutdownIndex }) =>
      !reachable || shutdownIndex !== undefined || lost.includes(id) || taken.has(id),
  );
  const majority = Math.floor(voters.length / 2) + 1;
  const left = others.length - away.length;
  if (left >= majority && (away.length === 0 || left > majority)) return undefined;
  if (away.length === 0) return `${host.name} votes, and the other voters have no quorum without it`;
  const are = away.length === 1 ? 'is' : 'are';
  return `${host.name} votes, and ${listed(away.map(({ name }) => name))} ${are} away: one more failure would stop the cluster`;
}
