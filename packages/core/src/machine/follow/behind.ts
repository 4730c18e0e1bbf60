/**
 * Tracks the lags of a follow, and decides which of them can catch up. A "lag" is a host or guest (VM or set) that a
 * commit has not reached. A "change" is the deployment of one commit, and `follow.base` is the last commit whose
 * deployment has begun.
 */
import { type BackoffLimits, backoffDelay } from '../../base/backoff.ts';
import {
  type DeployingFollow,
  FOLLOWED_OBJECTS_MAX,
  type Follow,
  isAmong,
  type Lag,
} from '../../model/follow/follow.ts';
import { type Host, hostLabels } from '../../model/host/host.ts';
import { ROLLOUT_HOSTS_MAX } from '../../model/rollout/rollout.ts';
import type { VmSet } from '../../model/set/vm-set.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { findDeclarable } from '../collection/members.ts';
import { hostsOf } from '../rollout/guard.ts';
import { setProgress } from '../set/progress.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { hasDrift, isGuest, isUnwell, rolledBackBuild } from './guests.ts';
import { rolloutOf } from './next.ts';

/** The back-off between two attempts to catch up, in ms. Each attempt may drain a host. */
const CATCH_UP_BACKOFF: BackoffLimits = [60_000, 86_400_000];

/** Whether a follow may update a host. */
export function selects({ settings }: Follow, host: Host | undefined): host is Host {
  if (host === undefined || settings.skipsHosts) return false;
  return Object.entries(settings.rollout.select ?? {}).every(([key, value]) => hostLabels(host)[key] === value);
}

/** Returns the spec that a guest was rolled back from, as long as the follow must not deploy that spec again. */
export function blockedSpec({ retries, behind, failed }: Follow, guest: Vm | VmSet): VmSpec | undefined {
  const rolledBackFrom = rolledBackBuild(guest);
  // `retries` says that a user has resumed the follow, which allows another try.
  if (rolledBackFrom === undefined || retries) return undefined;
  // A failed build is not deployed again, because each further commit would cost the guest two restarts.
  if (rolledBackFrom.hasFailed) return isAmong(failed, guest) ? rolledBackFrom.spec : undefined;
  const held = behind?.filter(({ cause }) => cause === 'rollback');
  // After a rollback by a user, a guest that matches its declaration has only undone a manual change. Then nothing is
  // blocked, unless it is already recorded as a lag.
  return hasDrift(guest) || isAmong(held, guest) ? rolledBackFrom.spec : undefined;
}

/** Whether a guest was rolled back because its declared build failed. */
function hasFailedBuild(guest: Vm | VmSet): boolean {
  return rolledBackBuild(guest)?.hasFailed === true && hasDrift(guest);
}

/** Whether a recorded lag still applies. */
function isBehind(state: ClusterState, follow: Follow, { kind, name, cause, commit, failure }: Lag): boolean {
  if (kind === 'host') {
    const host = state.hostByName(name);
    if (!selects(follow, host) || host.membership === 'leaving' || host.membership === 'lost') return false;
    const hostCommit = follow.hosts.find(({ hostId }) => hostId === host.id)?.commit;
    return hostCommit === undefined || (hostCommit !== commit && hostCommit !== follow.base);
  }
  const guest = findDeclarable(state, { kind, name });
  if (!isGuest(guest)) return false;
  if (failure !== undefined) return true;
  if (cause === 'rollback') return rolledBackBuild(guest)?.hasFailed === false;
  if (cause === 'failed') return rolledBackBuild(guest)?.hasFailed === true;
  const isOutdated = guest.kind === 'vmset' && setProgress(state, guest).updated < guest.replicas;
  return hasFailedBuild(guest) || isUnwell(state, guest) || isOutdated;
}

/** Returns the follow's recorded lags that still apply. */
export function lagsOf(state: ClusterState, follow: Follow): Lag[] {
  return (follow.behind ?? []).filter((one) => isBehind(state, follow, one));
}

/** Returns the follow with `lags` as its list of hosts and guests that are behind. */
export function withLags<T extends Follow>(follow: T, lags: readonly Lag[]): T {
  const behind = lags.slice(0, ROLLOUT_HOSTS_MAX + FOLLOWED_OBJECTS_MAX);
  return { ...follow, behind: behind.length === 0 ? undefined : behind };
}

/**
 * Returns the lags that remain after a change whose rollout has ended. `follow.hosts` must already include the hosts
 * that got the commit.
 */
export function lagsAfter({ state, atMs }: Transaction, follow: DeployingFollow): Lag[] {
  const { change, behind = [] } = follow;
  // `held` are the guests that stay rolled back, and `spared` are those that the deployment has not waited for.
  const { commit, held = [], spared = [] } = change;
  const rollout = rolloutOf(state, change);
  const skipped = (rollout ? hostsOf(state, rollout) : []).filter(({ step }) => step === 'skipped');
  const updated = follow.hosts.flatMap(({ hostId }) => state.host(hostId)?.name ?? []);
  const known = new Set([...updated, ...behind.flatMap(({ kind, name }) => (kind === 'host' ? name : []))]);
  // Hosts that the follow knows, but for which the commit has no configuration.
  const missing = [...known].filter((name) => !change.hosts.includes(name));
  // A guest that needs no step of this commit may still lack an earlier one.
  const earlier = behind.filter((one) => one.cause === 'unwell' && !isAmong([...spared, ...held], one));
  const guests = (
    some: readonly Pick<Lag | DeployingFollow['strays'][number], 'kind' | 'name'>[],
    cause: Lag['cause'],
  ) => some.flatMap(({ kind, name }) => (kind === 'vm' || kind === 'vmset' ? { kind, name, cause } : []));
  const found: Pick<Lag, 'kind' | 'name' | 'cause' | 'message'>[] = [
    ...skipped.map(({ host, message }) => ({ kind: 'host', name: host, cause: 'skipped', message }) as const),
    ...missing.map((name) => ({ kind: 'host', name, cause: 'missing' }) as const),
    ...guests([...spared.filter((one) => !isAmong(held, one)), ...earlier], 'unwell'),
    ...guests(held, 'rollback'),
    ...guests(held, 'failed'),
  ];
  // A held guest is listed with two causes. `isBehind` keeps the one that applies.
  const sinceMs = new Map(behind.map((one) => [`${one.kind} ${one.name}`, one.sinceMs]));
  const lags = found.map((one) => ({ ...one, commit, sinceMs: sinceMs.get(`${one.kind} ${one.name}`) ?? atMs }));
  return lags.filter((one) => isBehind(state, follow, one));
}

function canCatchUp(state: ClusterState, follow: Follow, { kind, name, cause }: Lag): boolean {
  if (kind === 'host') {
    const host = state.hostByName(name);
    // A host that somebody has switched to another system by hand (`runs`) keeps that until the next commit.
    const isByHand = follow.hosts.some(({ hostId, runs }) => hostId === host?.id && runs !== undefined);
    return cause === 'skipped' && host?.reachable === true && !isByHand;
  }
  const guest = findDeclarable(state, { kind, name });
  return cause === 'unwell' && isGuest(guest) && hasFailedBuild(guest) && !isUnwell(state, guest);
}

/**
 * Returns the lags that can catch up with the last commit that has begun, at the wall-clock time `atMs`: all hosts that
 * are back, or else one guest that is healthy again. Guests catch up one at a time, so that the failure of one does not
 * affect the others.
 */
export function dueLags(state: ClusterState, follow: Follow, atMs: number): Lag[] {
  // Without a `head`, the follow is about to deploy the whole branch anyway.
  if (follow.behind === undefined || follow.head === undefined || follow.paused || follow.change) return [];
  const due = lagsOf(state, follow).filter((one) => {
    const { commit, failure, tried } = one;
    const isEarly = tried !== undefined && Math.abs(atMs - tried.atMs) < backoffDelay(tried.times, CATCH_UP_BACKOFF);
    return commit === follow.base && failure === undefined && !isEarly && canCatchUp(state, follow, one);
  });
  const hosts = due.filter(({ kind }) => kind === 'host');
  return hosts.length > 0 ? hosts : due.slice(0, 1);
}
