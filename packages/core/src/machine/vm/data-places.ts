/**
 * Keeps a VM's `dataPlaces` and `home` up to date. A "place" is a disk image, share or device in which the guest's own
 * Nix code keeps data. A VM's "home" is the host that it is bound to, because it has data there that no volume holds.
 */

import type { Host } from '../../model/host/host.ts';
import { buildGeneration, type Vm, type VmSpec } from '../../model/vm/vm.ts';
import { type DataPlace, isOnDisk, isSamePlace, PLACES_MAX, UNKNOWN_PLACE } from '../../model/volume/data-place.ts';
import { dataPlacesText } from '../../model/volume/data-place-text.ts';
import { hasOwnCode, placesFromDiskCount, placeTypeOf, unsavedPlaces } from '../../model/volume/vm-data.ts';
import type { DeclaredVolume } from '../../model/volume/volume.ts';
import { aboutVm } from '../about.ts';
import { inForce } from '../in-force.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';

/** The places of a new VM before its first build: those of the volumes that it begins with. */
export function initialPlaces(spec: VmSpec, volumes: readonly DeclaredVolume[]): Pick<Vm, 'dataPlaces'> {
  if (!hasOwnCode(spec) && volumes.length === 0) return {};
  return { dataPlaces: volumes.map(({ declared, fsType }) => ({ ...declared, type: placeTypeOf(fsType) })) };
}

/** The VM with `host` as its home if it has data outside its volumes, and else without a home. */
export function withHomeOn(vm: Vm, host: Host | undefined): Vm {
  if (vm.dataPlaces === undefined || host === undefined) return vm;
  const { home: _, ...rest } = vm;
  // `unsavedPlaces` are those whose data no volume holds.
  return unsavedPlaces(vm).length === 0 ? rest : { ...rest, home: { hostId: host.id, host: host.name } };
}

/**
 * Like {@link withHomeOn}, for the VM's current host. Call this after a change of its places or its declared volumes.
 */
export function withHome(state: ClusterState, vm: Vm): Vm {
  return withHomeOn(vm, state.host(vm.assignment?.hostId));
}

/** Clears the home of a VM that its host has removed cleanly, so that it has no data to return to. */
export function withoutHome(vm: Vm): Vm {
  if (vm.dataPlaces === undefined) return vm;
  const { home: _, ...rest } = vm;
  return rest;
}

/**
 * Returns the places of the installed build. A host starts a build only after its evaluation is in the log, unless the
 * VM was adopted.
 */
function reportedPlaces(vm: Vm): readonly DataPlace[] {
  const { evaluated, pid, built } = vm.status;
  // Nothing is reported yet: the VM has no evaluation and no process, and was not adopted.
  if ((evaluated ?? pid ?? vm.adoptedAt) === undefined) return vm.dataPlaces ?? [];
  if (evaluated?.places !== undefined) return evaluated.places;
  // Without a list of places, they are estimated from the count of disks. Until the new build is installed, that count
  // belongs to another spec.
  const isOutdated = vm.revision?.state === 'pending' && built !== undefined && built.generation < buildGeneration(vm);
  return (isOutdated ? vm.dataPlaces : undefined) ?? placesFromDiskCount(vm);
}

/** The places, with each share marked as occupied that is so in `known`. */
function withFilesOf(known: readonly DataPlace[] | undefined, places: readonly DataPlace[]): DataPlace[] {
  return places.map((place) => {
    const hadFiles = place.type === 'share' && known?.some((one) => isSamePlace(one, place) && one.isOccupied === true);
    return hadFiles ? { ...place, isOccupied: true } : place;
  });
}

/** Only a running guest can have emptied a share. A host on which it has not started may just lack the files. */
function withKnownFiles(state: ClusterState, vm: Vm, reported: readonly DataPlace[]): readonly DataPlace[] {
  return vm.status.pid === undefined && inForce(state, 9) ? withFilesOf(vm.dataPlaces, reported) : reported;
}

/** Records the files that a guest has written to its shares just before it leaves its host. */
export function noteLastFiles(tx: Transaction, vm: Vm): void {
  if (vm.dataPlaces === undefined || !inForce(tx.state, 9)) return;
  const dataPlaces = withFilesOf(vm.status.evaluated?.places, vm.dataPlaces);
  if (!same(dataPlaces, vm.dataPlaces)) tx.put({ ...vm, dataPlaces });
}

/**
 * Updates the VM's places from its reported status. Those of the previous build stay until the new build has been
 * ready.
 */
export function withReportedPlaces(state: ClusterState, vm: Vm): Vm {
  const { dataPlaces: before, revision } = vm;
  if (before === undefined) return vm;
  const reported = withKnownFiles(state, vm, reportedPlaces(vm));
  const isSettled = (revision?.state ?? 'ready') === 'ready' && !reported.some(({ type }) => type === 'unknown');
  const earlier = isSettled ? [] : before.filter((old) => !reported.some((one) => isSamePlace(one, old)));
  const all = [...reported, ...earlier];
  // If there are too many, one unknown place stands in for the earlier ones.
  return withHome(state, { ...vm, dataPlaces: all.length > 2 * PLACES_MAX ? [...reported, UNKNOWN_PLACE] : all });
}

/** Adds a warning event about data on the host that the guest's new build no longer uses. */
export function warnDroppedPlaces(tx: Transaction, before: Vm, { name, dataPlaces }: Vm): void {
  if (dataPlaces === undefined) return;
  const dropped = unsavedPlaces(before).filter(
    (old) => isOnDisk(old) && !dataPlaces.some((one) => isSamePlace(one, old)),
  );
  if (dropped.length === 0) return;
  const message = `its new build no longer uses ${dataPlacesText(dropped)}. That data stays on ${before.home?.host ?? 'its host'}`;
  tx.event(aboutVm(name), 'DataUnused', message, 'warning');
}
