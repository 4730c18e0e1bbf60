/** Checks whether a VM with `--max-loss` can get its replicas and fail over in time. */
import { longestInterval } from '../machine/snapshot/replicas.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { resetWaitMs } from '../model/host/kernel-watchdog.ts';
import { leaderLimitMs, leaseTimingOf } from '../model/host/lease-timing.ts';
import type { Note } from '../model/note.ts';
import { type Vm, type VmSpec, vmVolumes } from '../model/vm/vm.ts';
import { cannotReplicateLive, poolNames } from '../model/volume/pool.ts';
import { DEFAULT_POOL } from '../model/volume/volume.ts';

/** Maximum number of hosts that a message names. */
const HOSTS_NAMED = 3;

/**
 * Finds a pool that cannot replicate a VM with `maxLossSeconds`. `text` names the pool and its hosts, and `everywhere`
 * is true if every host that the VM may get is affected.
 */
export function replicaObstacle(state: ClusterState, spec: VmSpec): { text: string; everywhere: boolean } | undefined {
  const { source, placement, maxLossSeconds } = spec;
  if (maxLossSeconds === undefined || source.kind !== 'inline') return undefined;
  const poolOf = (from: string | undefined) => (from === undefined ? undefined : state.table('volume').get(from)?.pool);
  const pools = [...new Set(source.volumes.map(({ pool, from }) => poolOf(from) ?? pool ?? DEFAULT_POOL))];
  const hosts = [...state.hosts()].filter(
    (host) => (placement.host ?? host.name) === host.name && pools.every((pool) => poolNames(host).includes(pool)),
  );
  const { hypervisor } = source;
  const pool = pools.find((one) => hosts.some((host) => cannotReplicateLive(host, one, hypervisor)));
  if (pool === undefined) return undefined;
  const names = hosts.filter((host) => cannotReplicateLive(host, pool, hypervisor)).map(({ name }) => name);
  const where = `${names.slice(0, HOSTS_NAMED).join(', ')}${names.length > HOSTS_NAMED ? ' and others' : ''}`;
  return {
    text: `pool ${pool} of ${where} has no instant snapshots`,
    everywhere: hosts.every((host) => pools.some((one) => cannotReplicateLive(host, one, hypervisor))),
  };
}

/**
 * Returns a message if a VM's host-loss grace can prevent its failover. The guest keeps writing during the grace, so
 * its replica may become older than `maxLossSeconds`.
 */
export function graceProblem(state: ClusterState, spec: VmSpec): string | undefined {
  const { maxLossSeconds, hostLossGraceSeconds: graceSeconds = 0 } = spec;
  if (maxLossSeconds === undefined || graceSeconds === 0) return undefined;
  const settings = state.cluster?.settings;
  const resetMs = [...state.hosts()].reduce((longest, host) => Math.max(longest, resetWaitMs(settings, host)), 0);
  const leaseSeconds = Math.ceil((leaderLimitMs(leaseTimingOf(settings)) + resetMs) / 1000);
  // The time that remains for the grace, after the interval between replicas and the wait for the lease and the host's
  // reset.
  const slackSeconds = maxLossSeconds - longestInterval(maxLossSeconds) - leaseSeconds;
  if (graceSeconds <= slackSeconds) return undefined;
  const effect = graceSeconds + leaseSeconds > maxLossSeconds ? 'never fails' : 'may not fail';
  return `its --host-loss-grace counts against --max-loss, so it ${effect} over by itself: remove the grace, and let the cluster wait instead: \`n3xctl cluster set replica-wait=DURATION\``;
}

/** Notes for a VM that some hosts cannot take, or that would not fail over. */
export function* maxLossNotes(state: ClusterState, spec: VmSpec): Generator<Note> {
  const grace = graceProblem(state, spec);
  if (grace !== undefined) yield { code: 'GraceTooLong', message: grace };
  const problem = replicaObstacle(state, spec);
  if (problem === undefined) return;
  const message = `${problem.text}, so --max-loss cannot protect a VM there, and placement avoids it: "n3xctl volume pool list" shows the pools that can`;
  yield { code: 'NoInstantSnapshots', message };
}

/**
 * The note for a VM from a flake that gets `--max-loss` while its volumes are in a pool that cannot replicate them.
 * Its spec names no volumes, so {@link maxLossNotes} does not see them.
 */
export function ownVolumeNotes(state: ClusterState, before: Vm, after: Vm): Note[] {
  const { source, maxLossSeconds } = after.spec;
  if (source.kind === 'inline' || maxLossSeconds === undefined || maxLossSeconds === before.spec.maxLossSeconds)
    return [];
  for (const { name, place, pool } of vmVolumes(after)) {
    const host = state.host(place?.hostId);
    if (host === undefined || !cannotReplicateLive(host, pool, undefined)) continue;
    const message = `pool ${pool} of ${host.name} has no instant snapshots, so --max-loss cannot protect the volume ${name} there: "n3xctl volume pool list" shows the pools that can`;
    return [{ code: 'NoInstantSnapshots', message }];
  }
  return [];
}
