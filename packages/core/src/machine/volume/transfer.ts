/**
 * A transfer converts a VM's existing disk images and shares (its "places") into managed volumes (`adopt`), or converts
 * those volumes back (`release`). An adoption leaves the data where it lies, unless an image must go into another
 * pool. For that and for a release, the host stops the guest. The old form stays valid until one log entry ends the
 * transfer, so a failure changes nothing.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { DataPlace } from '../../model/volume/data-place.ts';
import {
  dataPlaceText,
  ownPlaces,
  placeAdvice,
  unnamedSharesText,
  volumeObstacle,
} from '../../model/volume/data-place-text.ts';
import { mayBeOfHost } from '../../model/volume/place-role.ts';
import { isThinPool } from '../../model/volume/pool.ts';
import { awaitsTakeOver, declaredVolumes, isHostBound, placesOf, storageOf } from '../../model/volume/vm-data.ts';
import type { VmVolume, VolumeTransfer } from '../../model/volume/volume.ts';
import { DEFAULT_POOL, folderMib, holdsFiles, NEW_VOLUMES_MAX } from '../../model/volume/volume.ts';
import { aboutVm } from '../about.ts';
import { busyProblem } from '../activity/busy.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { withHome } from '../vm/data-places.ts';
import type { VolumeCommand } from './commands.ts';
import { type Drafting, declaredProblem, draftDeclared, minShareMib, type SizedPlace } from './declared.ts';
import { detachOrDelete, withVolumes } from './volumes.ts';

/** Time in ms for which n3x does not try a place again by itself, after the host has refused it. */
const REFUSED_MS = 3_600_000;

/** The host of a VM whose data can be transferred now, or why there is none. */
function hostOrProblem(state: ClusterState, vm: Vm, request: 'transfer' | 'handBack'): Host | string {
  const host = state.host(vm.assignment?.hostId);
  if (host === undefined) return 'it has no host: start it first';
  if (!host.reachable) return `its host ${host.name} is unreachable: bring that back first`;
  return busyProblem(state, vm, request) ?? host;
}

function isNamed({ path, fullPath, mountPoint }: DataPlace, name: string): boolean {
  return [path, fullPath, mountPoint].includes(name);
}

/**
 * Returns the places that `volume adopt` converts into volumes: the named ones, or else the guest's own. Returns a string
 * with the reason if the request must be refused.
 */
export function placesToAdopt(state: ClusterState, vm: Vm, named?: readonly string[]): DataPlace[] | string {
  if (vm.spec.disposable === true) return `it is disposable: first run \`n3xctl vm update ${vm.name} --no-disposable\``;
  const all = placesOf(vm);
  const unknown = all.find(({ type }) => type === 'unknown');
  if (unknown !== undefined) return `n3x does not know its disks and shares: ${placeAdvice(vm, unknown)}`;
  const missing = named?.find((name) => !all.some((place) => isNamed(place, name)));
  if (missing !== undefined) return `it has no image or share ${missing}: \`n3xctl vm show ${vm.name}\` lists them`;
  const isRequested = (place: DataPlace) => named?.some((name) => isNamed(place, name)) ?? true;
  // A place that n3x has recognised as no data counts only by its name.
  const isRecognised = (place: DataPlace) =>
    named !== undefined && place.role !== undefined && storageOf(vm, place) === 'none';
  const requested = all.filter(
    (place) => isRequested(place) && (storageOf(vm, place) === 'host' || isRecognised(place)),
  );
  const possible = requested.filter((place) => volumeObstacle(place, all) === undefined);
  const own = ownPlaces(vm).filter(({ type }) => type !== 'share' || inForce(state, 9));
  const convertible = named === undefined ? own : possible;
  if (convertible.length === 0 && possible.length > 0) return unnamedSharesText(vm, possible);
  const blocked = requested.find((place) => !possible.includes(place));
  // A request without names skips the places that cannot be converted, unless the VM would then have no declared
  // volume.
  const maySkipBlocked = named === undefined && convertible.length + declaredVolumes(vm).length > 0;
  if (blocked === undefined || maySkipBlocked) return convertible;
  return `${dataPlaceText(blocked)} ${volumeObstacle(blocked, all)}. To change that, ${placeAdvice(vm, blocked)}`;
}

/** Starts a transfer of `volumes`, by recording it on the VM for its host to carry out. */
function begin(
  tx: Transaction,
  vm: Vm,
  how: Omit<VolumeTransfer, 'index' | 'volumes'>,
  volumes: readonly VmVolume[],
): Verdict {
  const { transferFailure: _, ...rest } = vm;
  const volumeTransfer = { ...how, index: tx.index, volumes: volumes.map(({ uid }) => uid) };
  tx.put(withHome(tx.state, { ...rest, volumeTransfer, generation: vm.generation + 1 }));
  const paths = volumes.map(({ declared }) => declared?.path).join(', ');
  const what = how.type === 'adopt' ? `takes over ${paths} as volumes` : `gives ${paths} back as plain files`;
  tx.event(aboutVm(vm.name), 'TransferRequested', `its host ${what}${how.isInPlace ? '' : ', with the guest stopped'}`);
  return done({ transfer: tx.index });
}

/** The refusal of `volume adopt`. */
export function adoptionRefusalText(name: string, why: string): string {
  return `the data of VM ${name} cannot become volumes: ${why}`;
}

/** Whether these new volumes stay where they lie. An image needs a pool of files: the default one, if it is in the VM's directory. */
function staysInPlace(state: ClusterState, host: Host, added: readonly VmVolume[]): boolean {
  const isCopied = ({ fsType, declared, pool }: VmVolume) =>
    !holdsFiles(fsType) && (isThinPool(host, pool) || (pool !== DEFAULT_POOL && !declared?.path.startsWith('/')));
  return inForce(state, 9) && !added.some(isCopied);
}

/** Drafts the volumes for {@link adoptOwnPlaces}. Empty if there is nothing to take now. */
function draftOwn(tx: Drafting & Pick<Transaction, 'atMs'>, vm: Vm, which: 'all' | 'rest'): VmVolume[] {
  const isRefused = ({ path }: DataPlace) =>
    which === 'rest' && vm.refusedPlaces?.some((one) => one.path === path && Math.abs(tx.atMs - one.atMs) < REFUSED_MS);
  const places = inForce(tx.state, 9) && vm.dataPlaces ? ownPlaces(vm).filter((place) => !isRefused(place)) : [];
  if (places.length === 0 || vm.isolated === true || awaitsTakeOver(vm)) return [];
  // The runner creates its images when it first starts. A refusal before that would hold for an hour.
  const { phase, pid } = vm.status;
  const mayHaveData = ['running', 'unhealthy', 'stopped'].includes(phase) || (which === 'all' && pid !== undefined);
  if (!mayHaveData) return [];
  const host = hostOrProblem(tx.state, vm, 'transfer');
  if (typeof host === 'string' || tx.newVolumes + places.length > NEW_VOLUMES_MAX) return [];
  const sized = places.map((place) => ({ place, mib: place.sizeMib ?? 1 }));
  const added = draftDeclared(tx, vm, host, sized)
    .filter((one) => staysInPlace(tx.state, host, [one]))
    .map((one): VmVolume => ({ ...one, keep: true }));
  return declaredProblem(tx.state, vm, host, added, true) === undefined ? added : [];
}

/**
 * Begins to take over the guest's own places, where that copies and restarts nothing. With `rest`, it skips those that
 * the host has refused lately. Returns undefined if there is nothing to take now. Nobody has named these places, so
 * their volumes outlive the VM.
 */
export function adoptOwnPlaces(tx: Transaction, vm: Vm, which: 'all' | 'rest' = 'rest'): Verdict | undefined {
  const added = draftOwn(tx, vm, which);
  if (added.length === 0) return undefined;
  return begin(tx, { ...vm, volumes: [...vmVolumes(vm), ...added] }, { type: 'adopt', isInPlace: true }, added);
}

/** Whether the own places of a VM must be adopted now, because its `--max-loss` needs replicas of them. */
export function isAdoptionDue(state: ClusterState, vm: Vm, wallMs: number): boolean {
  if (vm.spec.maxLossSeconds === undefined) return false;
  return draftOwn({ state, index: state.index + 1, newVolumes: 0, atMs: wallMs }, vm, 'rest').length > 0;
}

/** Records that others use these folders of a VM too, or no longer do. Returns the stored VM. */
function changeUse(tx: Transaction, vm: Vm, { places, use }: VolumeCommand<'vmAdoptVolumes'>): Vm {
  const volumes = vmVolumes(vm).map((volume): VmVolume => {
    if (use === undefined || volume.fsType !== 'folder' || volume.declared === undefined) return volume;
    const { isShared = false, ...plain } = volume.declared;
    if (!places.some(({ path }) => path === plain.path) || isShared === (use === 'shared')) return volume;
    const declared = isShared ? plain : { ...plain, isShared: true as const };
    return { ...volume, declared, sizeMib: folderMib({ declared }, volume.usedBytes ?? 0) };
  });
  return volumes.every((one, at) => one === vmVolumes(vm)[at])
    ? vm
    : tx.put({ ...vm, volumes, generation: vm.generation + 1 });
}

/** Applies `vmAdoptVolumes`: adds a volume for each requested place, and starts the transfer. */
export function applyVmAdoptVolumes(tx: Transaction, command: VolumeCommand<'vmAdoptVolumes'>): Verdict {
  const { name, use, own } = command;
  const vm = tx.state.vm(name);
  if (vm === undefined) return notFound('vm', name);
  if (vm.volumeTransfer?.type === 'adopt') return unchanged({ transfer: vm.volumeTransfer.index });
  if (own !== undefined) return adoptOwnPlaces(tx, vm, own) ?? unchanged();
  const refuse = (why: string) => no(ERROR_CODES.refused, adoptionRefusalText(name, why), { name });
  const host = hostOrProblem(tx.state, vm, 'transfer');
  if (typeof host === 'string') return refuse(host);
  const sizes = new Map(command.places.map(({ path, mib }) => [path, mib]));
  const places = placesToAdopt(tx.state, vm, [...sizes.keys()]);
  if (typeof places === 'string') return refuse(places);
  const isSharedNow = ({ fsType, declared }: VmVolume) =>
    use === 'shared' && fsType === 'folder' && declared !== undefined && !declared.isShared && sizes.has(declared.path);
  if (vm.spec.maxLossSeconds !== undefined && vmVolumes(vm).some(isSharedNow))
    return refuse(`a shared folder would end its replicas: first run \`n3xctl vm update ${name} --max-loss none\``);
  if (places.length === 0) return changeUse(tx, vm, command) === vm ? unchanged() : done();
  const isShared = (place: DataPlace) =>
    place.type === 'share' && (use ?? (mayBeOfHost(place) && 'shared')) === 'shared';
  const sized = places.map(
    (place): SizedPlace => ({ place, mib: sizes.get(place.path) ?? 1, isShared: isShared(place) }),
  );
  const shareMib = inForce(tx.state, 9) ? undefined : command.shareMib;
  const oversized = sized.find(({ place, mib }) => place.type === 'share' && minShareMib(mib) > (shareMib ?? Infinity));
  if (oversized !== undefined)
    return refuse(
      `${dataPlaceText(oversized.place)} needs a --size of at least ${formatSizeMib(minShareMib(oversized.mib))}`,
    );
  const added = draftDeclared(tx, vm, host, sized, command);
  const isInPlace = staysInPlace(tx.state, host, added);
  const problem = declaredProblem(tx.state, vm, host, added, isInPlace);
  if (problem !== undefined) return refuse(problem);
  const changed = changeUse(tx, vm, command);
  const how = {
    type: 'adopt',
    ...(isInPlace && { isInPlace }),
    ...(use === 'exclusive' && { isExclusive: true as const }),
  } as const;
  return begin(tx, { ...changed, volumes: [...vmVolumes(changed), ...added] }, how, added);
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
  return begin(tx, vm, { type: 'release' }, declaredVolumes(vm));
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
  else tx.event(about, 'VolumesReleased', `the data of ${names} is in plain files again`);
}

/** The VM with what its host has found during a transfer in place: the sizes, or the place that it refuses. */
function withFindings(
  tx: Transaction,
  vm: Vm,
  { sizes, refused, failure = '' }: VolumeCommand<'vmVolumesTransferred'>,
): Vm {
  if (vm.volumeTransfer?.isInPlace !== true) return vm;
  const { refusedPlaces: before = [], ...rest } = vm;
  const taken = vmVolumes(vm).filter(({ uid }) => vm.volumeTransfer?.volumes.includes(uid));
  const judged = taken.filter(({ uid }) => uid === (refused ?? uid)).flatMap(({ declared }) => declared?.path ?? []);
  const refusedPlaces = [
    ...before.filter(({ path }) => !judged.includes(path) && placesOf(vm).some((place) => place.path === path)),
    ...(failure === '' ? [] : judged.map((path) => ({ path, atMs: tx.atMs, message: failure }))),
  ];
  const volumes = vmVolumes(vm).map((one) => {
    const mib =
      taken.includes(one) && !one.declared?.isShared ? sizes?.find(({ uid }) => uid === one.uid)?.mib : undefined;
    return mib === undefined ? one : { ...one, sizeMib: mib };
  });
  return { ...rest, volumes, ...(refusedPlaces.length > 0 && { refusedPlaces }) };
}

/** Applies `vmVolumesTransferred`, the host's report that a transfer has succeeded or failed. */
export function applyVmVolumesTransferred(tx: Transaction, command: VolumeCommand<'vmVolumesTransferred'>): Verdict {
  const vm = tx.state.vm(command.name);
  if (vm?.volumeTransfer?.index !== command.index || vm.assignment?.hostId !== command.hostId) return unchanged();
  // A release deletes the volumes. So it fails if the VM is protected by now, or is being deleted, because the deletion
  // may have promised to keep them.
  const mustKeepVolumes = vm.volumeTransfer.type === 'release' && (vm.protected === true || vm.deleting);
  endTransfer(
    tx,
    withFindings(tx, vm, command),
    command.failure ?? (mustKeepVolumes ? 'the VM was protected or deleted meanwhile' : undefined),
  );
  return done();
}
