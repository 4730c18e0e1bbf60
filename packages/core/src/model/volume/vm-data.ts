/**
 * Works out where a VM keeps data, and whether that data can follow it to another host. A "place" is a disk image,
 * share or device that the VM's own Nix code declares. A volume "serves" a place if it provides the storage for it.
 * Every decision to move, fail over, preempt, save or delete a VM relies on this file. See
 * `docs/internals/decisions/data-places.md`.
 */

import { isDisposableSpec, type Vm, type VmSpec, vmVolumes } from '../vm/vm.ts';
import { type DataPlace, isBelow, isInVmDirectory, UNKNOWN_PLACE } from './data-place.ts';
import { type DeclaredVolume, holdsFiles, type VmVolume } from './volume.ts';

/** The parts of a VM that say where its data is. */
export type VmData = Pick<Vm, 'spec' | 'status' | 'dataPlaces' | 'volumes' | 'volumeTransfer' | 'refusedPlaces'>;

/**
 * What happens to a place when its VM changes hosts. `volume`: it moves with the VM. `host`: only this host has it.
 * `shared`: the user says that other hosts have it too. `none`: it holds no data of the guest.
 */
export type PlaceStorage = 'volume' | 'host' | 'shared' | 'none';

/** Whether a spec has Nix code of the user's, which can declare places. */
export function hasOwnCode({ source }: VmSpec): boolean {
  return source.kind === 'flake' || source.modules.length > 0;
}

/**
 * The volumes that serve places of the guest's configuration. In `vm.volumes` they come after the volumes of the spec.
 */
export function declaredVolumes(vm: Pick<Vm, 'volumes'>): VmVolume[] {
  return vmVolumes(vm).filter(({ declared }) => declared !== undefined);
}

/** Like {@link declaredVolumes}, with only the fields that a backup or a clone needs to create the volumes again. */
export function declarationsOf(vm: Pick<Vm, 'volumes'>): DeclaredVolume[] {
  return vmVolumes(vm).flatMap(({ name, sizeMib, fsType, pool, declared }) =>
    declared === undefined ? [] : { name, sizeMib, fsType, pool, declared },
  );
}

/** The type of place that a volume with this file system can serve. */
export function placeTypeOf(fsType: VmVolume['fsType']): 'share' | 'image' {
  return holdsFiles(fsType) ? 'share' : 'image';
}

/** Whether a volume provides the storage for a place. */
export function serves({ declared, fsType }: Pick<VmVolume, 'declared' | 'fsType'>, place: DataPlace): boolean {
  return declared?.path === place.path && place.type === placeTypeOf(fsType);
}

/** Returns the declared volumes whose places the VM's current build lacks, as after a rollback. */
export function unusedVolumes(vm: Pick<Vm, 'volumes' | 'dataPlaces'>): VmVolume[] {
  return declaredVolumes(vm).filter((volume) => !vm.dataPlaces?.some((place) => serves(volume, place)));
}

/**
 * Infers a VM's places from its disk count, which is all that early releases recorded of a build. Returns
 * `UNKNOWN_PLACE` if there may be more disks than the spec has volumes.
 */
export function placesFromDiskCount({ spec, status }: Pick<Vm, 'spec' | 'status'>): DataPlace[] {
  const specVolumeCount = spec.source.kind === 'inline' ? spec.source.volumes.length : 0;
  const { disks = hasOwnCode(spec) ? Number.POSITIVE_INFINITY : 0 } = status.evaluated ?? {};
  return disks > specVolumeCount ? [UNKNOWN_PLACE] : [];
}

/** All places that the Nix code of a VM declares. */
export function placesOf(vm: VmData): readonly DataPlace[] {
  const isUnbuiltFlake = vm.spec.source.kind === 'flake' && vm.status.evaluated === undefined;
  if (isUnbuiltFlake && vm.dataPlaces?.length === 0) return [UNKNOWN_PLACE];
  return vm.dataPlaces ?? placesFromDiskCount(vm);
}

/** Whether the user has said that other hosts have this place too. */
export function isOnSharedStorage({ sharedStorage = [] }: VmSpec, { type, path, fullPath = path }: DataPlace): boolean {
  return type !== 'unknown' && sharedStorage.some((folder) => isBelow(path, folder) || isBelow(fullPath, folder));
}

/** What happens to a place when its VM changes hosts. */
export function storageOf(vm: VmData, place: DataPlace): PlaceStorage {
  const volume = vmVolumes(vm).find((one) => serves(one, place));
  // While data is transferred between the VM's directory and the volume, it counts as being only on this host.
  if (volume !== undefined) return vm.volumeTransfer?.volumes.includes(volume.uid) === true ? 'host' : 'volume';
  if (place.obstacle === 'scratch' || place.role === 'journal' || place.role === 'store') return 'none';
  // An input inside the VM's directory still counts, because another host has nothing of that directory.
  if ((place.readOnly === true || place.role === 'secrets') && !isInVmDirectory(place)) return 'none';
  return isOnSharedStorage(vm.spec, place) ? 'shared' : 'host';
}

/** Returns the places with data that no volume holds, and that snapshots and backups therefore lack. */
export function unsavedPlaces(vm: VmData): DataPlace[] {
  return placesOf(vm).filter((place) => ['host', 'shared'].includes(storageOf(vm, place)));
}

/** Whether a place has a volume, but the host or another guest uses that folder too. */
export function isSharedFolder(vm: Pick<Vm, 'volumes'>, place: DataPlace): boolean {
  return vmVolumes(vm).some((one) => one.declared?.isShared === true && serves(one, place));
}

/** Whether a VM has a volume for a folder that others use too. */
export function hasSharedFolder(vm: Pick<Vm, 'volumes'>): boolean {
  return vmVolumes(vm).some(({ declared }) => declared?.isShared === true);
}

/** The places that keep a VM on its host. */
export function bindingPlaces(vm: VmData): DataPlace[] {
  if (vm.spec.disposable === true) return [];
  return placesOf(vm).filter((place) => storageOf(vm, place) === 'host' || isSharedFolder(vm, place));
}

/** Whether a VM's guest must be stopped for the transfer of its data. */
export function stopsForTransfer({ volumeTransfer }: Pick<Vm, 'volumeTransfer'>): boolean {
  return volumeTransfer !== undefined && volumeTransfer.isInPlace !== true;
}

/** Whether a VM has data that cannot follow it to another host. */
export function isHostBound(vm: VmData): boolean {
  return vm.dataPlaces !== undefined && bindingPlaces(vm).length > 0;
}

/**
 * Whether a VM would leave data behind: it has places that bind it to a host, and has had a host, so they may hold
 * data.
 */
export function leavesDataBehind(vm: Vm): boolean {
  return (vm.home !== undefined || vm.assignment !== null) && bindingPlaces(vm).length > 0;
}

/** Whether a VM may start on another host with nothing from this one: it has no data, or the user has given that up. */
export function needsNoHostData(vm: VmData): boolean {
  if (vm.spec.disposable !== undefined) return vm.spec.disposable;
  if (vm.dataPlaces === undefined) return isDisposableSpec(vm.spec) || vm.status.evaluated?.disks === 0;
  return vmVolumes(vm).length === 0 && !isHostBound(vm);
}

/**
 * Whether the host of an adopted VM (an existing microVM that n3x is to manage) has yet to take it over. Until then the
 * host cannot stop that guest, so a move would make it run twice.
 */
export function awaitsTakeOver({ dataPlaces, adoptedAt, assignment, status }: Vm): boolean {
  if (dataPlaces === undefined || assignment === null || adoptedAt !== assignment.epoch) return false;
  return status.currentRunner === undefined && status.evaluated === undefined;
}

/** Whether n3x may restart a VM on another host without being asked, to free capacity or to balance the hosts. */
export function isDisposable(vm: VmData): boolean {
  return isDisposableSpec(vm.spec) && needsNoHostData(vm);
}
