/** Hot-plugging: adding volumes to a running VM. n3xctl uses this too, so it loads no schemas. */

import { machineIdOf } from '../vm/machine-id.ts';
import type { InlineSource, Vm } from '../vm/vm.ts';

/**
 * Reasons in the status of a running VM: its host is adding the volume, has failed to, or needs to restart the VM for
 * it.
 */
export const ADDING_VOLUME = 'AddingVolume';
export const VOLUME_FAILED = 'VolumeNotAdded';
export const RESTART_NEEDED = 'RestartNeeded';

/** Returns the uids of the volumes that were added after a process of this runner had started. */
export function hotPluggedVolumes({ revision }: Pick<Vm, 'revision'>, runner: string | undefined): readonly string[] {
  return revision?.live !== undefined && revision.live.runner === runner ? revision.live.volumes : [];
}

/** Why a running guest cannot get the disk of the volume with this name; undefined when it can. */
export function plugProblem({ boot, volumes, hypervisor }: InlineSource, name: string): string | undefined {
  if (hypervisor === 'cloud-hypervisor') return undefined;
  if (boot === undefined) return 'a NixOS guest gets its disks and mounts from its build';
  const bus = volumes.find((one) => one.name === name)?.bus ?? boot.diskBus;
  return bus === 'virtio' || bus === 'scsi' ? undefined : `QEMU cannot add a disk to a running ${bus} controller`;
}

/** Whether a running guest needs a restart to have all of a new volume. A NixOS guest has its mounts from its build. */
export function needsRestartFor(source: InlineSource, name: string): boolean {
  return source.boot === undefined || plugProblem(source, name) !== undefined;
}

/** The serial number by which a guest finds the disk of a volume. It has at most 20 characters. */
export function diskSerial(name: string): string {
  // A longer name is shortened, and a hash of the whole name keeps it distinct.
  return name.length <= 20 ? name : `${name.slice(0, 11)}_${machineIdOf(name).slice(0, 8)}`;
}
