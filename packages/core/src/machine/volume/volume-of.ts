/** Finds volumes with and without a VM. */
import type { Vm } from '../../model/vm/vm.ts';
import type { StoredVolume, VmVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { notFound, type Verdict } from '../verdict.ts';

/** The volume with this uid, and its VM if it has one. */
export function volumeOf(
  state: ClusterState,
  uid: string | undefined,
): { readonly volume: VmVolume | StoredVolume; readonly vm: Vm | undefined } | undefined {
  if (uid === undefined) return undefined;
  const vm = state.vm(state.indexes.volumeOwner(uid));
  const volume = state.table('volume').get(uid) ?? vm?.volumes?.find((one) => one.uid === uid);
  return volume === undefined ? undefined : { volume, vm };
}

/**
 * Returns the VM's volume that is moving to another pool, if any. A volume on a host that has left the cluster does not
 * count.
 */
export function changingPool(state: ClusterState, { volumes }: Pick<Vm, 'volumes'>): VmVolume | undefined {
  return volumes?.find(({ poolMove, place }) => poolMove !== undefined && state.host(place?.hostId) !== undefined);
}

/** The name of a volume's VM, or of its last VM. */
export function ownerOf({ volume, vm }: NonNullable<ReturnType<typeof volumeOf>>): string {
  return vm?.name ?? ('formerVm' in volume ? volume.formerVm : '');
}

/** The answer for a volume that does not exist. */
export function unknownVolume(uid: string): Verdict {
  return notFound('volume', uid);
}
