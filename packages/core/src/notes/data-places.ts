/** Notes about the images and shares of a guest's own configuration. */

import { firstFew } from '../base/first-few.ts';
import { inForce } from '../machine/in-force.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Note } from '../model/note.ts';
import { type Vm, type VmSpec, vmVolumes } from '../model/vm/vm.ts';
import { isOnDisk } from '../model/volume/data-place.ts';
import {
  dataPlacesText,
  dataPlaceText,
  placeAdvice,
  unnamedSharesText,
  volumeObstacle,
} from '../model/volume/data-place-text.ts';
import {
  bindingPlaces,
  declaredVolumes,
  isOnSharedStorage,
  isSharedFolder,
  placesOf,
  serves,
  unsavedPlaces,
} from '../model/volume/vm-data.ts';
import { parkedNotes } from './parked.ts';

/**
 * Returns a note, for a VM that is being deleted, on the data that n3x did not create and therefore does not delete.
 */
export function leftDataNotes(state: ClusterState, vm: Vm | undefined): Note[] {
  const host = state.host(vm?.assignment?.hostId)?.name ?? vm?.home?.host;
  if (vm === undefined || host === undefined) return [];
  if (unsavedPlaces(vm).length === 0) return parkedNotes(state, vm);
  const message = `n3x does not delete ${dataPlacesText(unsavedPlaces(vm))}. It sets aside what is in the directory of ${vm.name}: see \`n3xctl host orphans ${host}\``;
  return [{ code: 'DataStays', message }, ...parkedNotes(state, vm)];
}

/**
 * Returns a note for a VM that n3x has released (stopped managing), and whose declared volumes have become plain files
 * again.
 */
export function givenBackNotes(vm: Vm): Note[] {
  const paths = declaredVolumes(vm).flatMap(({ declared }) => declared?.path ?? []);
  if (paths.length === 0) return [];
  const restart = vm.power === 'running' ? ', for which the guest has restarted' : '';
  const message = `${vm.name} has plain files again for ${firstFew(paths, 3)}${restart}. Its snapshots and replicas are deleted`;
  return [{ code: 'SnapshotsEnd', message }];
}

/** Returns a note if an update declares places as shared storage that the VM's host does not mount from a file server. */
export function localStorageNotes(state: ClusterState, before: Vm, { sharedStorage }: VmSpec): Note[] {
  const host = state.host(before.assignment?.hostId);
  if (host === undefined || !inForce(state, 9)) return [];
  const local = bindingPlaces(before).filter(
    (place) =>
      isOnDisk(place) && place.isRemote !== true && isOnSharedStorage({ ...before.spec, sharedStorage }, place),
  );
  if (local.length === 0) return [];
  const message = `${host.name} has ${dataPlacesText(local)} on no network file system that n3x knows. n3x copies none of it, and starts ${before.name} on no host that lacks its files`;
  return [{ code: 'StorageLooksLocal', message }];
}

/** Returns notes for `volume adopt` on what still keeps the VM on its host. */
export function adoptionNotes(vm: Vm): Note[] {
  if (vm.spec.failover !== 'stay') return unadoptedNotes(vm);
  // The next deploy or apply would undo an update.
  const way =
    vm.collection === undefined
      ? `\`n3xctl vm update ${vm.memberOf?.set ?? vm.name} --failover off\` lets them move it, and --max-loss adds failovers`
      : `\`n3xctl vm gaps ${vm.name}\` shows what to declare for moves and failovers`;
  const message = `drains skip ${vm.name}, because it has --failover stay: ${way}`;
  return [...unadoptedNotes(vm), { code: 'DrainsSkip', message }];
}

/**
 * Returns a note for each place (an image or share of the guest's configuration) that keeps the VM on its host, and
 * gets no volume.
 */
function unadoptedNotes(vm: Vm): Note[] {
  const shares = bindingPlaces(vm).filter(
    (place) =>
      place.type === 'share' &&
      !volumeObstacle(place, placesOf(vm)) &&
      !vmVolumes(vm).some((one) => serves(one, place)),
  );
  const unnamed: Note[] =
    shares.length === 0 ? [] : [{ code: 'ShareNotNamed', message: unnamedSharesText(vm, shares) }];
  const blocked = bindingPlaces(vm).flatMap((place) => {
    const obstacle = volumeObstacle(place, placesOf(vm));
    const message = `${dataPlaceText(place)} ${obstacle}, so it gets no volume, and keeps ${vm.name} on its host: ${placeAdvice(vm, place)}`;
    return obstacle === undefined ? [] : { code: 'DataStays' as const, message };
  });
  const shared = bindingPlaces(vm).filter((place) => isSharedFolder(vm, place));
  const message = `backups have ${dataPlacesText(shared)}, which keeps ${vm.name} on its host, because the host or another guest may use it too. If not, repeat this with --exclusive`;
  return [...unnamed, ...blocked, ...(shared.length === 0 ? [] : [{ code: 'DataStays' as const, message }])];
}
