/**
 * Decides whose turn it is in a rollout: which host may go out of service for its update next. The leader picks the
 * host with these rules, `apply` checks that host again, and users see the same reasons for waiting.
 */

import type { Host } from '../../model/host/host.ts';
import { type Rollout, shareOf } from '../../model/rollout/rollout.ts';
import { isTaken, type RolloutHost } from '../../model/rollout/rollout-host.ts';
import { whyNoSlot } from '../lock/slots.ts';
import { netbootBlocker } from '../netboot/trials.ts';
import { memo } from '../state/memo.ts';
import type { ClusterState } from '../state/state.ts';
import { BUILDERS_MAX, busyServer, isServer } from './fleet.ts';
import { followBlocker } from './followed.ts';
import { holdingUp, hostOf, hostsOf, listed, newFailuresOf, whyNeeded, whyOnlyVoter } from './guard.ts';
import { isSettling, rebootBlocker, whoIsNotReady } from './vms.ts';

/** The leader's current observations, which the replicated state does not hold. */
export interface LeaderView {
  /** Ids of hosts that the leader does not hear from. */
  readonly lost: readonly number[];
  /** Ids of updated hosts that have not yet been healthy for the soak time. */
  readonly soaking: ReadonlySet<number>;
  /** The length of the pause between the turns of two servers. Set only while such a pause lasts. */
  readonly serverPauseMs?: number;
  /** The wall clock of the entry that gives a host its turn. */
  readonly atMs?: number;
}

/** Names as the subject of a sentence: `n1 is`, `n1, n2 are`. */
export function be(hosts: readonly RolloutHost[]): string {
  return `${listed(hosts.map(({ host }) => host))} ${hosts.length === 1 ? 'is' : 'are'}`;
}

/**
 * Says in one line which hosts are out of service for the rollout (`taken`), or not yet counted as available again
 * (`soaking`). Undefined when there are none.
 */
function whoIsAway(
  state: ClusterState,
  taken: readonly RolloutHost[],
  soaking: readonly RolloutHost[],
): string | undefined {
  if (taken.length > 0) return `${be(taken)} being updated`;
  const unreachable = soaking.filter(({ hostId }) => state.host(hostId)?.reachable === false);
  if (unreachable.length > 0) return `${be(unreachable)} unreachable since the update`;
  const awaitingVms = soaking.filter(isSettling);
  if (awaitingVms.length > 0) return `${be(awaitingVms)} in the soak time, or getting VMs back`;
  return soaking.length > 0 ? `${be(soaking)} in the soak time` : undefined;
}

/**
 * Returns the hosts whose turn is over but that do not count as available yet, because they are soaking or getting
 * their VMs back.
 */
function recoveringHosts(state: ClusterState, rollout: Rollout, view: LeaderView): RolloutHost[] {
  const hosts = view.soaking.size === 0 ? holdingUp(state, rollout) : hostsOf(state, rollout);
  return hosts.filter((one) => view.soaking.has(one.hostId) || isSettling(one));
}

/** Why no host may begin or switch, whatever the limits, in one line; undefined when nothing is wrong. */
const whyRolloutIsBlocked = memo((state, rollout: Rollout): string | undefined => {
  const failures = rollout.state === 'running' ? newFailuresOf(state, rollout) : [];
  if (failures.length > 0) return `${listed(failures.map((one) => one.host))} failed`;
  return whoIsNotReady(state, rollout, holdingUp(state, rollout));
});

/** Why no host may begin now, in one line; undefined when some may. */
function whyNoHostBegins(state: ClusterState, rollout: Rollout, view: LeaderView): string | undefined {
  const blockReason = whyRolloutIsBlocked(state, rollout);
  if (blockReason !== undefined) return blockReason;
  const taken = holdingUp(state, rollout).filter(isTaken);
  const soaking = recoveringHosts(state, rollout, view);
  const away = taken.length + soaking.length;
  const hasPassed = ({ step }: RolloutHost) => step === 'updated' || step === 'tried';
  const hosts = state.rolloutHosts(rollout.name);
  const passedCount = (hosts?.count('updated') ?? 0) + (hosts?.count('tried') ?? 0) - soaking.filter(hasPassed).length;
  const { canary, maxUnavailable } = rollout.spec;
  // No other host begins while enough canaries have begun, but too few of them have passed their soak time.
  const awaitsCanaries = rollout.state === 'running' && away + passedCount >= canary && passedCount < canary;
  const isFull = away >= shareOf(maxUnavailable, rollout.hosts.length);
  return isFull || awaitsCanaries ? whoIsAway(state, taken, soaking) : undefined;
}

/** Why this host may not begin, although others might, in one line; undefined when it may. */
function whyHostWaits(state: ClusterState, rollout: Rollout, host: Host, view: LeaderView): string | undefined {
  const lockReason = whyNoSlot(state, rollout, host.name);
  if (lockReason !== undefined) return lockReason;
  if (!host.reachable || view.lost.includes(host.id)) return `${host.name} is unreachable`;
  const record = hostOf(state, rollout, host.id);
  const followReason = followBlocker(state, rollout, record, view.atMs);
  if (followReason !== undefined) return followReason;
  // With a drain, the availability of sets is checked for each move and again before the reboot, so it is not checked
  // here.
  const blocker =
    record !== undefined && rollout.spec.drainSeconds === 0 ? rebootBlocker(state, record, host) : undefined;
  return (
    whyNeeded(state, host, view.lost) ??
    whyOnlyVoter(state, host) ??
    netbootBlocker(state, rollout, host) ??
    blocker?.message
  );
}

/** Why a server must wait while agents find new relays, in one line; undefined for other hosts, and after the pause. */
function whyServerWaits(state: ClusterState, host: Host, { serverPauseMs = 0 }: LeaderView): string | undefined {
  if (serverPauseMs === 0 || !isServer(host)) return undefined;
  const busy = busyServer(state);
  if (busy !== undefined) return `${host.name} serves agents, so it waits while a rollout or a lock has ${busy.name}`;
  return `${host.name} serves agents, so it waits until no server has changed for ${Math.ceil(serverPauseMs / 1000)} s`;
}

/** Why a host that is draining may not switch yet, in one line; undefined when it may. */
export function whyNotSwitch(
  state: ClusterState,
  rollout: Rollout,
  record: RolloutHost,
  host: Host,
  lost: readonly number[],
): string | undefined {
  if (rollout.state === 'paused') return 'the rollout is paused';
  const blockReason = followBlocker(state, rollout, record) ?? whyRolloutIsBlocked(state, rollout);
  if (blockReason !== undefined) return blockReason;
  const { drain, name } = host;
  if (drain === undefined)
    return `somebody has ended the drain of ${name}: pause and resume the rollout to start it again`;
  if (drain.outcome === undefined)
    return `${name} is draining${drain.message === undefined ? '' : `, and ${drain.message}`}`;
  return (
    whyNeeded(state, host, lost) ??
    whyOnlyVoter(state, host) ??
    netbootBlocker(state, rollout, host) ??
    rebootBlocker(state, record, host)?.message
  );
}

/** Why `host` has to wait for its turn, in one line; undefined when it may begin. */
export function whyNotYet(state: ClusterState, rollout: Rollout, host: Host, view: LeaderView): string | undefined {
  return whyNoHostBegins(state, rollout, view) ?? whyHostWaits(state, rollout, host, view);
}

/**
 * The next host whose turn it is, or why none begins. The leader goes last, because each change of leaders costs a
 * moment without writes. `held`: the hosts that could begin, but have a reason to wait.
 */
export function nextTurn(
  state: ClusterState,
  rollout: Rollout,
  leaderId: number,
  view: LeaderView,
): { readonly hostId: number } | { readonly why: string; readonly held?: readonly RolloutHost[] } {
  const all = hostsOf(state, rollout);
  const ready = all.filter(({ step }) => step === 'ready');
  const nobody = whyNoHostBegins(state, rollout, view);
  if (nobody !== undefined) return { why: nobody };
  let why: string | undefined;
  // In a large rollout, hosts build in waves, and the leader is often the only ready host. It still goes last, so it
  // waits while others build.
  const leaderMustWait =
    all.length > BUILDERS_MAX && all.some(({ step, hostId }) => step === 'building' && state.host(hostId)?.reachable);
  const inOrder = [
    ...ready.filter(({ hostId }) => hostId !== leaderId),
    ...ready.filter(({ hostId }) => hostId === leaderId && !leaderMustWait),
  ];
  for (const one of inOrder) {
    const host = state.host(one.hostId);
    const reason =
      host === undefined
        ? `${one.host} is no longer a member`
        : (whyHostWaits(state, rollout, host, view) ?? whyServerWaits(state, host, view));
    if (reason === undefined) return { hostId: one.hostId };
    why ??= reason;
  }
  if (why !== undefined) return { why, held: inOrder };
  const away = whoIsAway(state, all.filter(isTaken), recoveringHosts(state, rollout, view));
  return { why: away ?? whoBuilds(state, all) };
}

/** Which hosts still build their new systems. Empty when none does. */
export function whoBuilds(state: ClusterState, all: readonly RolloutHost[]): string {
  const building = all.filter(({ step }) => step === 'building');
  const reachable = building.filter(({ hostId }) => state.host(hostId)?.reachable === true);
  if (reachable.length > 0) return `${be(reachable)} building`;
  return building.length > 0 ? `${be(building)} unreachable` : '';
}
