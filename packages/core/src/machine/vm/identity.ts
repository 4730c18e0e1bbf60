/** Decides whether a new image-based VM is marked as a clone in its `identity`. */
import { isMachineVolume } from '../../model/vm/boot-limits.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';

/**
 * Marks a new cloud-init VM as a clone if its first disk comes from an image or an existing volume, because that disk
 * may have booted as another machine.
 */
export function initialIdentity({ source }: VmSpec): Pick<Vm, 'identity'> | undefined {
  if (source.kind !== 'inline' || source.boot?.cloudInit !== true) return undefined;
  const disk = source.volumes.find((one) => !isMachineVolume(one));
  return (disk?.image ?? disk?.from) === undefined ? undefined : { identity: { isClone: true } };
}
