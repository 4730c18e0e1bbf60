/**
 * A transfer converts a VM's existing disk images and shares (its "places") into managed volumes (`adopt`), or converts
 * those volumes back (`release`). The host stops the guest, and makes the data available in its new form. The old form
 * stays valid until one log entry ends the transfer, so a failure changes nothing.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { DataPlace } from '../../model/volume/data-place.ts';
import { dataPlaceText, placeAdvice, unnamedSharesText, volumeObstacle } from '../../model/volume/data-place-text.ts';
import { bindingPlaces, declaredVolumes, isHostBound, placesOf } from '../../model/volume/vm-data.ts';
import type { VmVolume, VolumeTransfer } from '../../model/volume/volume.ts';
import { aboutVm } from '../about.ts';
import { busyProblem } from '../activity/busy.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import { withHome } from '../vm/data-places.ts';
import { unknownVm } from '../vm/vm.ts';
import type { VolumeCommand } from './commands.ts';
import { declaredProblem, draftDeclared, minShareMib, type SizedPlace } from './declared.ts';
import { detachOrDelete, withVolumes } from './volumes.ts';

/** The host of a VM whose data can be transferred now, or why there is none. */
function hostOrProblem(state: ClusterState, vm: Vm, request: 'transfer' | 'handBack'): Host | string {
  const host = state.host(vm.assignment?.hostId);
  if (host === undefined) return 'it has no host: start it first';
  if (!host.reachable) return `its host ${host.name} is unreachable: bring that back first`;
  return busyProblem(state, vm, request) ?? host;
}

/**
 * Returns the places that `volume adopt` converts into volumes: the named ones, or else all images that can be
 * converted. A share must be named, because the host loses sight of its files. Returns a string with the reason if the request must be refused.
 */
export function placesToAdopt(vm: Vm, named?: readonly string[]): DataPlace[] | string {
  if (vm.spec.disposable === true) return `it is disposable: first run \`n3xctl vm update ${vm.name} --no-disposable\``;
  const all = placesOf(vm);
  const unknown = all.find(({ type }) => type === 'unknown');
  if (unknown !== undefined) return `n3x does not know its disks and shares: ${placeAdvice(vm, unknown)}`;
  const matchesName = ({ path, fullPath, mountPoint }: DataPlace, name: string) =>
    [path, fullPath, mountPoint].includes(name);
  const missing = named?.find((name) => !all.some((place) => matchesName(place, name)));
  if (missing !== undefined) return `it has no image or share ${missing}: \`n3xctl vm show ${vm.name}\` lists them`;
  const requested = bindingPlaces(vm).filter((place) => named?.some((name) => matchesName(place, name)) ?? true);
  const possible = requested.filter((place) => volumeObstacle(place, all) === undefined);
  const convertible = named === undefined ? possible.filter(({ type }) => type !== 'share') : possible;
  if (convertible.length === 0 && possible.length > 0) return unnamedSharesText(vm, possible);
  const blocked = requested.find((place) => !possible.includes(place));
  // A request without names skips the places that cannot be converted, unless the VM would then have no declared
  // volume.
  const maySkipBlocked = named === undefined && convertible.length + declaredVolumes(vm).length > 0;
  if (blocked === undefined || maySkipBlocked) return convertible;
  return `${dataPlaceText(blocked)} ${volumeObstacle(blocked, all)}. To change that, ${placeAdvice(vm, blocked)}`;
}

/** Starts a transfer of `volumes`, by recording it on the VM for its host to carry out. */
function begin(tx: Transaction, vm: Vm, type: VolumeTransfer['type'], volumes: readonly VmVolume[]): Verdict {
  const { transferFailure: _, ...rest } = vm;
  const volumeTransfer = { type, index: tx.index, volumes: volumes.map(({ uid }) => uid) };
  tx.put(withHome(tx.state, { ...rest, volumeTransfer, generation: vm.generation + 1 }));
  const paths = volumes.map(({ declared }) => declared?.path).join(', ');
  const what = type === 'adopt' ? `takes over ${paths} as volumes` : `gives ${paths} back to its directory`;
  tx.event(aboutVm(vm.name), 'TransferRequested', `its host ${what}, with the guest stopped`);
  return done({ transfer: tx.index });
}

/** The refusal of `volume adopt`. */
export function adoptionRefusalText(name: string, why: string): string {
  return `the data of VM ${name} cannot become volumes: ${why}`;
}

/** Applies `vmAdoptVolumes`: adds a volume for each requested place, and starts the transfer. */
export function applyVmAdoptVolumes(tx: Transaction, command: VolumeCommand<'vmAdoptVolumes'>): Verdict {
  const { name, shareMib } = command;
  const vm = tx.state.vm(name);
  if (vm === undefined) return unknownVm(name);
  if (vm.volumeTransfer?.type === 'adopt') return unchanged({ transfer: vm.volumeTransfer.index });
  const refuse = (why: string) => no(ERROR_CODES.refused, adoptionRefusalText(name, why), { name });
  const host = hostOrProblem(tx.state, vm, 'transfer');
  if (typeof host === 'string') return refuse(host);
  const sizes = new Map(command.places.map(({ path, mib }) => [path, mib]));
  const places = placesToAdopt(vm, [...sizes.keys()]);
  if (typeof places === 'string') return refuse(places);
  if (places.length === 0) return unchanged();
  const sized = places.map((place): SizedPlace => ({ place, mib: sizes.get(place.path) ?? 1 }));
  const oversized = sized.find(({ place, mib }) => place.type === 'share' && minShareMib(mib) > (shareMib ?? Infinity));
  if (oversized !== undefined)
    return refuse(
      `${dataPlaceText(oversized.place)} needs a --size of at least ${formatSizeMib(minShareMib(oversized.mib))}`,
    );
  const added = draftDeclared(tx, vm, host, sized, command);
  const problem = declaredProblem(tx.state, vm, host, added);
  if (problem !== undefined) return refuse(problem);
  return begin(tx, { ...vm, volumes: [...vmVolumes(vm), ...added] }, 'adopt', added);
}

/**
 * Starts the transfer that turns a VM's declared volumes (those that serve its places) back into files in its
 * directory. This is the first half of releasing the VM.
 */
export function releaseDeclared(tx: Transaction, vm: Vm): Verdict {
  const { name } = vm;
  if (vm.volumeTransfer?.type === 'release') return unchanged({ transfer: vm.volumeTransfer.index });
  const refuse = (why: string) => no(ERROR_CODES.refused, `VM ${name} cannot be handed back: ${why}`, { name });
  if (vm.protected === true) return refuse(`it is protected: first run \`n3xctl vm unprotect ${name}\``);
  const host = hostOrProblem(tx.state, vm, 'handBack');
  if (typeof host === 'string') return refuse(host);
  if (vm.status.currentRunner === undefined || declaredVolumes(vm).some(({ created }) => !created))
    return refuse(`it has not run on ${host.name} yet: first run \`n3xctl vm start ${name} --wait\``);
  return begin(tx, vm, 'release', declaredVolumes(vm));
}

/** Ends the transfer of a stored VM. With a `failure`, the data keeps its old form. */
export function endTransfer(tx: Transaction, vm: Vm, failure?: string): void {
  const { volumeTransfer: transfer, ...rest } = vm;
  if (transfer === undefined) return;
  const transferred = vmVolumes(vm).filter(({ uid }) => transfer.volumes.includes(uid));
  // The data is in volumes after an adoption that succeeded, and after a release that failed.
  const keepsVolumes = (transfer.type === 'adopt') === (failure === undefined);
  const volumes = vmVolumes(vm).flatMap((one) => {
    if (!transferred.includes(one)) return one;
    return keepsVolumes ? { ...one, created: true } : [];
  });
  const failed = failure !== undefined && { transferFailure: { index: transfer.index, message: failure } };
  const next = withHome(tx.state, withVolumes({ ...rest, ...failed, generation: vm.generation + 1 }, volumes));
  // `adoptedAt` marks a microVM that n3x took over from its host, and does not build. Once no data binds it to that
  // host, the mark goes, and the VM is built like any other.
  const { adoptedAt: _, ...ordinary } = next;
  tx.put(isHostBound(next) ? next : ordinary);
  if (!keepsVolumes) for (const volume of transferred) detachOrDelete(tx, vm, volume, false);
  const about = aboutVm(vm.name);
  const names = transferred.map((one) => one.name).join(', ');
  if (failure !== undefined) tx.event(about, 'TransferFailed', `its data stays as it was: ${failure}`, 'warning');
  else if (keepsVolumes) tx.event(about, 'VolumesAdopted', `its data is in the volumes ${names} now`);
  else tx.event(about, 'VolumesReleased', `the data of ${names} is in its directory again`);
}

/** Applies `vmVolumesTransferred`, the host's report that a transfer has succeeded or failed. */
export function applyVmVolumesTransferred(tx: Transaction, command: VolumeCommand<'vmVolumesTransferred'>): Verdict {
  const vm = tx.state.vm(command.name);
  if (vm?.volumeTransfer?.index !== command.index || vm.assignment?.hostId !== command.hostId) return unchanged();
  // A release deletes the volumes. So it fails if the VM is protected by now, or is being deleted, because the deletion
  // may have promised to keep them.
  const mustKeepVolumes = vm.volumeTransfer.type === 'release' && (vm.protected === true || vm.deleting);
  endTransfer(tx, vm, command.failure ?? (mustKeepVolumes ? 'the VM was protected or deleted meanwhile' : undefined));
  return done();
}
