/** Tells early when the pools of a VM cannot make the replicas that its `maxLossSeconds` needs. */
import { N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { blocksReplicas, poolNames } from '@n3x/core/model/pool';
import type { Vm, VmSpec } from '@n3x/core/model/vm';
import { DEFAULT_POOL } from '@n3x/core/model/volume';

/** Most hosts that a message names. */
const HOSTS_NAMED = 3;

/** Where the VM would get no replicas, and whether that is so on every host that it may get. */
function problemOf(state: ClusterState, spec: VmSpec): { text: string; everywhere: boolean } | undefined {
  const { source, placement, maxLossSeconds } = spec;
  if (maxLossSeconds === undefined || source.kind !== 'inline') return undefined;
  const poolOf = (from: string | undefined) => (from === undefined ? undefined : state.table('volume').get(from)?.pool);
  const pools = [...new Set(source.volumes.map(({ pool, from }) => poolOf(from) ?? pool ?? DEFAULT_POOL))];
  const hosts = [...state.hosts()].filter(
    (host) => (placement.host ?? host.name) === host.name && pools.every((pool) => poolNames(host).includes(pool)),
  );
  const pool = pools.find((one) => hosts.some((host) => blocksReplicas(host, one)));
  if (pool === undefined) return undefined;
  const names = hosts.filter((host) => blocksReplicas(host, pool)).map(({ name }) => name);
  const where = `${names.slice(0, HOSTS_NAMED).join(', ')}${names.length > HOSTS_NAMED ? ' and others' : ''}`;
  return {
    text: `pool ${pool} of ${where} has no instant snapshots`,
    everywhere: hosts.every((host) => pools.some((one) => blocksReplicas(host, one))),
  };
}

/** Throws `N3X_REFUSED` for a new VM that no host could replicate. A stopped VM may wait for such a host. */
export function checkMaxLoss(
  state: ClusterState | null,
  { name, spec, power }: { name: string; spec: VmSpec; power?: Vm['power'] | undefined },
): void {
  if (state === null || power === 'stopped' || state.vm(name) !== undefined) return;
  const problem = problemOf(state, spec);
  if (problem?.everywhere !== true) return;
  const wayOut = 'use a pool on XFS, btrfs, ZFS or LVM thin, or leave out --max-loss';
  throw new N3xError('N3X_REFUSED', `--max-loss of VM ${name} needs replicas, but ${problem.text}: ${wayOut}`);
}

/** A note for a VM that some hosts cannot take. */
export function maxLossNotes(state: ClusterState, spec: VmSpec): string[] {
  const problem = problemOf(state, spec);
  if (problem === undefined) return [];
  return [
    `${problem.text}, so --max-loss cannot protect a VM there, and placement avoids it: "n3xctl volume pool list" shows the pools that can`,
  ];
}
