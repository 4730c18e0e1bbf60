/** Keeps a VM from going on with its recorded data after a recovery, while another host may have newer data. */
import { firstFew } from '../../base/first-few.ts';
import { awaitedHosts } from '../../machine/host/awaited.ts';
import { inForce } from '../../machine/in-force.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { isLeaving } from '../../model/move/move.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { VOLUMES_DIFFER, volumesDifferProblem } from '../../model/volume/found-volumes-text.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import { isBeforeRecovery } from '../lost-future.ts';
import type { Pass } from './pass.ts';
import type { Seen } from './seen.ts';

/** The reason in the status of a VM that waits for the other hosts. */
export const WAITS_FOR_HOSTS = 'WaitsForHosts';

/** Whether another host could have a newer image of a volume. All hosts share the one image in Ceph. */
function mayBeOld(state: ClusterState, { created, place, mirror }: VmVolume): boolean {
  return created && place !== undefined && isBeforeRecovery(state, place.since) && mirror?.engine !== 'rbd';
}

/**
 * Returns the status of a VM that must neither start nor be thawed, or undefined if the usual rules apply. A guest that
 * has executed here since the recovery has its newest data here, so it may also restart.
 */
export function heldForAwaitedHosts({ input, result }: Pass, vm: Vm, guest: ObservedVm | undefined): Seen | undefined {
  const { state, hostId, ranHere } = input;
  if (state.cluster?.recoveries === undefined || vm.spec.disposable === true) return undefined;
  if (!vmVolumes(vm).some((volume) => mayBeOld(state, volume))) return undefined;
  if (ranHere?.has(vm.uid) === true || (guest?.process !== undefined && guest.frozen !== true)) {
    result.ranHere.push(vm.uid);
    return undefined;
  }
  if (vm.power === 'stopped' || vm.deleting || isLeaving(vm)) return undefined;
  const differs = vm.foundVolumes?.host === state.host(hostId)?.name ? undefined : volumesDifferProblem(vm);
  if (differs !== undefined) return { phase: 'failed', reason: VOLUMES_DIFFER, message: differs };
  const others = awaitedHosts(state).filter(({ id }) => id !== hostId);
  if (others.length === 0) return undefined;
  const names = firstFew(others.map(({ name }) => name).sort(), 4);
  const wayOut = 'join each to the recovered cluster, or give it up with `n3xctl host delete HOST`';
  return {
    phase: 'building',
    reason: WAITS_FOR_HOSTS,
    message: `waits for ${names}, which may have newer data: ${wayOut}`,
  };
}

/** Tells the cluster once the state has all that this host's guests say about lost changes. */
export function reportGuestsCompared({ input: { state, hostId, volumes }, lost, result }: Pass): void {
  if (state.host(hostId)?.awaited !== true || volumes.observed === null || !inForce(state, 9)) return;
  // A pool that cannot be read may stay so for long, and must not hold the VMs of all other hosts.
  if ([...lost.values()].every((changes) => changes === 'unsure'))
    result.compared.push({ type: 'hostGuestsCompared', hostId });
}
