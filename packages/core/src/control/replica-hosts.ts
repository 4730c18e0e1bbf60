/** Chooses the hosts that get the replicas of a VM. */

import { rotatedBySeed } from '../base/in-turn.ts';
import { loadsWithout } from '../machine/move/moving.ts';
import { misfits } from '../machine/placement/fit.ts';
import { hostOf } from '../machine/rollout/guard.ts';
import { replicaHostProblem } from '../machine/snapshot/failover.ts';
import { dataHostId, fullSinceMs, type ReplicaPlan, replicaRounds } from '../machine/snapshot/replicas.ts';
import { replicaPoolProblem } from '../machine/snapshot/request.ts';
import { vmSlot } from '../machine/state/indexes.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { clip } from '../machine/state/transaction.ts';
import { failureProblem, freeMib } from '../machine/volume/room.ts';
import { isDraining } from '../model/host/drain.ts';
import { type Host, hostZone } from '../model/host/host.ts';
import { lacksOn } from '../model/needs/needs.ts';
import { withRoom } from '../model/placement/reservation.ts';
import { isTaken } from '../model/rollout/rollout-host.ts';
import { hasViewed, holds } from '../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';
import { poolFailure } from '../model/volume/pool.ts';
import type { Effort } from '../scheduler/effort.ts';

/**
 * Time in ms that a host may be away, or its pool full or failed, before another one gets its replicas. A new host needs a
 * full copy.
 */
export const REPLICA_HOST_GRACE_MS = 300_000;
/**
 * Time in ms before a host that was dropped as full may replace another full host. The log does not show when it has
 * free space again.
 */
export const FULL_HOST_REST_MS = 3_600_000;

/**
 * Free space is compared only among this many of the best hosts. Otherwise all VMs of a pass would choose the same
 * host.
 */
const COMPARED_HOSTS_MAX = 32;

function isMember({ membership }: Host): boolean {
  return membership !== 'joining' && membership !== 'leaving';
}

/** Whether a rollout has taken the host out of service. Such a drain is short. */
function isInRollout(state: ClusterState, { id }: Host): boolean {
  return [...state.table('rollout').all()].flatMap((rollout) => hostOf(state, rollout, id) ?? []).some(isTaken);
}

/** Whether a host that gets replicas should keep getting them, even if there are others. */
function shouldKeepHost(state: ClusterState, vm: Vm, host: Host, wallMs: number): boolean {
  if (isDraining(host.drain) && !isInRollout(state, host)) return false;
  // Wait at most half of the VM's `maxLossSeconds`. Waiting longer would let the replica grow too old for a failover.
  const graceMs = Math.min(REPLICA_HOST_GRACE_MS, (vm.spec.maxLossSeconds ?? Number.POSITIVE_INFINITY) * 500);
  const problemsSinceMs = [
    host.reachable ? undefined : host.reachableSinceMs,
    fullSinceMs(state, vm, host.id),
    ...vmVolumes(vm).map(({ pool }) => poolFailure(host, pool)?.sinceMs),
  ];
  return problemsSinceMs.every((sinceMs) => sinceMs === undefined || Math.abs(wallMs - sinceMs) < graceMs);
}

/**
 * Ranks the hosts that could take new replicas. In order of priority, the best were never too full, could run the VM,
 * are in another zone, have an old replica, and have the most free space.
 */
function candidates(state: ClusterState, vm: Vm, from: Host): Host[] {
  const replicaSnapshots = replicaRounds(state, vm);
  const loads = vm.assignment === null ? state.indexes : loadsWithout(state, vm);
  const ranked = rotatedBySeed([...state.hosts()], vmSlot(vm))
    .filter((host) => host.id !== from.id && isMember(host) && host.reachable && host.cordonedSinceMs === undefined)
    .filter((host) => !isDraining(host.drain) && replicaHostProblem(state, vm, host) === undefined)
    .filter((host) => failureProblem(host, vmVolumes(vm)) === undefined)
    .map((host) => {
      // Whether the VM would fit here when it runs, apart from its data being elsewhere.
      const couldRun = misfits(withRoom(vm), host, loads).every(({ rule }) => rule === 'data');
      const wasFull = vm.replication?.full?.some(({ hostId }) => hostId === host.id) === true;
      const merits = [
        !wasFull,
        couldRun,
        hostZone(host) !== hostZone(from),
        replicaSnapshots.some((round) => holds(round, host.id) || hasViewed(round, host.id)),
      ];
      // The criteria form a binary number, so each outweighs all later ones.
      const merit = merits.reduce((sum, has) => 2 * sum + Number(has), 0);
      return { host, merit, free: freeMib(state, host, vmVolumes(vm)[0]?.pool ?? '') ?? 0 };
    });
  const best = ranked.sort((a, b) => b.merit - a.merit).slice(0, COMPARED_HOSTS_MAX);
  return best.sort((a, b) => b.merit - a.merit || b.free - a.free || a.host.id - b.host.id).map(({ host }) => host);
}

/**
 * Chooses the hosts for the replicas of a VM. `problem` says why there are too few. A search for new hosts is deducted
 * from `effort`, the budget of the pass.
 */
export function chooseReplicaHosts(
  state: ClusterState,
  vm: Vm,
  { count }: ReplicaPlan,
  wallMs: number,
  effort?: Effort,
): Omit<NonNullable<Vm['replication']>, 'full'> {
  const dataHost = state.host(dataHostId(vm));
  const current = (vm.replication?.hostIds ?? [])
    .flatMap((id) => state.host(id) ?? [])
    .filter((host) => host !== dataHost && isMember(host));
  const usableHosts = current.filter(
    (host) => shouldKeepHost(state, vm, host, wallMs) && replicaHostProblem(state, vm, host) === undefined,
  );
  const hasAllNeeds = (host: Host): boolean => lacksOn(host, vm) === undefined;
  const keptHosts = usableHosts.filter(hasAllNeeds);
  const poolProblems = vmVolumes(vm).map((volume) => replicaPoolProblem(state, vm, volume, vm.power === 'running'));
  const firstProblem = poolProblems.find(Boolean);
  const needsSearch = keptHosts.length < count && dataHost !== undefined && firstProblem === undefined;
  const isFull = ({ id }: Host): boolean => fullSinceMs(state, vm, id) !== undefined;
  const wasRecentlyFull = ({ id }: Host): boolean =>
    vm.replication?.full?.some(({ hostId, atMs }) => hostId === id && Math.abs(wallMs - atMs) < FULL_HOST_REST_MS) ===
    true;
  if (needsSearch && effort !== undefined) effort.searches -= 1;
  const others = needsSearch ? candidates(state, vm, dataHost) : [];
  const withSpace = others.filter((host) => !isFull(host) && !wasRecentlyFull(host));
  // Prefer a host that is full now to one that was recently dropped as full, so that the two do not alternate.
  const ranked = [
    ...keptHosts,
    ...withSpace.filter(hasAllNeeds),
    ...usableHosts,
    ...withSpace,
    ...others.filter(isFull),
    ...others,
    ...current,
  ];
  const chosen = [...new Set(ranked)].slice(0, count);
  const hostIds = chosen.map(({ id }) => id).sort((a, b) => a - b);
  if (firstProblem !== undefined) return { hostIds, problem: clip(firstProblem, 256) };
  if (hostIds.length === count) return { hostIds };
  const pools = [...new Set(vmVolumes(vm).map(({ pool }) => pool))].join(', ');
  const needs = `it needs ${count} other host${count === 1 ? '' : 's'} with free space in the pool ${pools}`;
  return { hostIds, problem: clip(`${needs}, up and not cordoned, and has ${hostIds.length}`, 256) };
}
