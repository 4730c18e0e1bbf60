/** The identity with which an image-based VM begins. */
import { isMachineVolume } from '../../model/vm/boot-limits.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';

/** An image or an existing volume may have booted as another machine. So a VM with such a first disk counts as a clone. */
export function firstIdentity(state: ClusterState, { source }: VmSpec): Pick<Vm, 'identity'> | undefined {
  if (source.kind !== 'inline' || source.boot?.cloudInit !== true || !inForce(state, 7)) return undefined;
  const disk = source.volumes.find((one) => !isMachineVolume(one));
  return (disk?.image ?? disk?.from) === undefined ? undefined : { identity: { isClone: true } };
}
