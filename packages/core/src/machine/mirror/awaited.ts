/** Volumes that wait for their mirror, or for its first content. */

import { poolEngine } from '../../model/mirror/mirror.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { PoolFacts } from '../../model/volume/pool.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { jobFilling } from '../backup/queue.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';

/** Why a mirror begins empty, and has no snapshots, before command format 7. */
export const OLD_HOSTS_TEXT = 'that needs a newer n3xd on every host, so finish the upgrade first';

/** The facts of a pool for the log. Older builds must not learn that a mirrored pool takes snapshots. */
export function factsInForce(state: ClusterState, pool: PoolFacts): PoolFacts {
  const { can } = pool;
  if (inForce(state, 7) || (can?.backend !== 'drbd' && can?.backend !== 'rbd')) return pool;
  return { ...pool, can: { ...can, snapshots: 'none', note: `it is mirrored, and ${OLD_HOSTS_TEXT}` } };
}

/** Whether a volume lacks its first content. */
export function awaitsContent({ created, origin }: Pick<VmVolume, 'created' | 'origin'>): boolean {
  return !created || origin !== undefined;
}

/** Whether a volume has a mirror, or gets one before its first content. */
export function isForMirror(state: ClusterState, { mirror, created, origin, place, pool }: VmVolume): boolean {
  if (mirror !== undefined) return true;
  if (poolEngine(state.host(place?.hostId), pool) === undefined) return false;
  return !created || (origin !== undefined && inForce(state, 7));
}

/** The VM without these volumes, which a restore replaces. Their peer does not bind the new ones. */
export function withoutVolumes(vm: Vm, replaced: readonly { readonly name: string }[]): Vm {
  return { ...vm, volumes: vmVolumes(vm).filter(({ name }) => !replaced.some((one) => one.name === name)) };
}

/** The VM that a restore in place fills a volume for, with the volumes that it will have. */
export function futureVm(state: ClusterState, uid: string): Vm | undefined {
  const replaces = jobFilling(state, uid)?.replaces;
  const vm = state.vm(replaces?.name);
  if (replaces === undefined || vm === undefined) return undefined;
  const coming = replaces.volumes.flatMap((one) => state.table('volume').get(one.uid) ?? []);
  return { ...vm, volumes: [...vmVolumes(withoutVolumes(vm, replaces.volumes)), ...coming] };
}
