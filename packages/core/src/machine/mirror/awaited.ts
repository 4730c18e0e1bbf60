/**
 * Helpers for volumes that wait for their mirror, or for the mirror's initial content. A volume that has an `origin` is
 * still being filled from it, as in a restore. The "peer" is the host with the second image of a DRBD mirror.
 */

import { poolEngine } from '../../model/mirror/mirror.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { jobFilling } from '../backup/queue.ts';
import type { ClusterState } from '../state/state.ts';

/** Whether a volume lacks its first content. */
export function awaitsContent({ created, origin }: Pick<VmVolume, 'created' | 'origin'>): boolean {
  return !created || origin !== undefined;
}

/** Whether a volume has a mirror, or gets one before its first content. */
export function isForMirror(state: ClusterState, { mirror, created, origin, place, pool }: VmVolume): boolean {
  if (mirror !== undefined) return true;
  if (poolEngine(state.host(place?.hostId), pool) === undefined) return false;
  return !created || origin !== undefined;
}

/**
 * Returns the VM without the volumes that a restore replaces, so that their peer does not restrict the choice of a peer
 * for the new volumes.
 */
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
