/**
 * Creates "declared" volumes, which hold the data of a guest's "places": the disk images and shares that its own
 * configuration declares. A new, empty place gets its volume automatically, and a volume grows with its place.
 */

import type { Host } from '../../model/host/host.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { type Vm, VOLUMES_MAX, vmVolumes } from '../../model/vm/vm.ts';
import {
  type DataPlace,
  type Declaration,
  isBelow,
  isInVmDirectory,
  isSamePlace,
  wantedMib,
} from '../../model/volume/data-place.ts';
import { dataPlacesText, volumeObstacle } from '../../model/volume/data-place-text.ts';
import { isThinPool } from '../../model/volume/pool.ts';
import { bindingPlaces, placesOf, serves } from '../../model/volume/vm-data.ts';
import {
  DEFAULT_POOL,
  diskFileSystemSchema,
  NEW_VOLUMES_MAX,
  type VmVolume,
  volumeSizeSchema,
  volumeUid,
} from '../../model/volume/volume.ts';
import { volumeNameFor } from '../../model/volume/volume-name.ts';
import { aboutVm } from '../about.ts';
import { inForce } from '../in-force.ts';
import { quotaRefusal } from '../project/quota.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { withHome } from '../vm/data-places.ts';
import { failureProblem, freeMib, moreRoomText, roomProblem } from './room.ts';
import { applyVolumeGrow } from './settings.ts';

/** Before format 9, a share gets an image of this many MiB, or twice its content, if the pool can spare that. */
const DEFAULT_SHARE_MIB = 10_240;
/**
 * A share's volume has at least `factor` times its content plus `mib`, which leaves space for the file system's own
 * data.
 */
const SHARE_MARGIN = { factor: 1.25, mib: 256 };
/** Beyond its minimum size, a share takes at most this fraction of its pool's free space. */
const MAX_POOL_FRACTION = 1 / 8;

/** A place that is to become a volume. `mib` is the size of an image, or the content of a share. */
export interface SizedPlace {
  readonly place: DataPlace;
  readonly mib: number;
  readonly isShared?: boolean;
}

/** What a draft of volumes needs of a transaction. */
export type Drafting = Pick<Transaction, 'state' | 'index' | 'newVolumes'>;

/** The minimum size of the volume for a share with this much content. */
export function minShareMib(contentMib: number): number {
  return Math.ceil(contentMib * SHARE_MARGIN.factor) + SHARE_MARGIN.mib;
}

function defaultShareMib(contentMib: number, poolFreeMib: number): number {
  const wanted = Math.max(DEFAULT_SHARE_MIB, 2 * contentMib);
  return Math.min(wanted, minShareMib(contentMib) + Math.max(0, Math.floor(poolFreeMib * MAX_POOL_FRACTION)));
}

/** What a volume records about its place. */
export function declarationOf({ path, mountPoint, label }: DataPlace, isShared = false): Declaration {
  return {
    path,
    ...(mountPoint !== undefined && { mountPoint }),
    ...(label !== undefined && { label }),
    ...(isShared && { isShared }),
  };
}

/** The file system of the volume for a place. */
export function fileSystemOf({ type, fsType }: DataPlace): VmVolume['fsType'] {
  return type === 'share' ? 'share' : (diskFileSystemSchema.safeParse(fsType).data ?? 'none');
}

/**
 * The pool for the copies of a place. One in the same top-level directory is probably on the same file system, where
 * nothing has to be copied twice.
 */
function nearestPool(host: Host, { path }: DataPlace): string {
  const top = /^\/[^/]+/.exec(path)?.[0];
  const near = (host.settings.pools ?? []).filter(
    (one) => top !== undefined && isBelow(one.path, top) && one.mirror === undefined && !isThinPool(host, one.name),
  );
  return near.some(({ name }) => name === DEFAULT_POOL) ? DEFAULT_POOL : (near[0]?.name ?? DEFAULT_POOL);
}

/**
 * Returns new volumes for these places on `host`, without storing them. It only advances `tx.newVolumes`, which numbers
 * the volumes that one log entry creates.
 */
export function draftDeclared(
  tx: Drafting,
  vm: Vm,
  host: Host,
  places: readonly SizedPlace[],
  { pool, shareMib }: { readonly pool?: string | undefined; readonly shareMib?: number | undefined } = {},
): VmVolume[] {
  const names = vmVolumes(vm).map(({ name }) => name);
  const neededMib = places.reduce((sum, { place, mib }) => sum + (place.type === 'share' ? minShareMib(mib) : mib), 0);
  const spareMib = (freeMib(tx.state, host, pool ?? DEFAULT_POOL) ?? 0) - neededMib;
  const hasFolders = inForce(tx.state, 9);
  return places.map(({ place, mib, isShared }) => {
    const name = volumeNameFor(place.path, names);
    names.push(name);
    return {
      uid: volumeUid(tx.index, tx.newVolumes++),
      name,
      sizeMib:
        place.type === 'share' && !hasFolders
          ? (shareMib ?? defaultShareMib(mib, spareMib))
          : Math.max(1, isShared ? 1 : mib),
      fsType: place.type === 'share' && hasFolders ? 'folder' : fileSystemOf(place),
      pool: pool ?? nearestPool(host, place),
      declared: declarationOf(place, isShared),
      place: { hostId: host.id, host: host.name, since: tx.index },
      created: false,
      writer: 0,
    };
  });
}

/** Why a stored VM cannot get these further volumes on its host, with advice. Undefined if it can. Data that stays in place needs no room. */
export function declaredProblem(
  state: ClusterState,
  vm: Vm,
  host: Host,
  added: readonly VmVolume[],
  isInPlace = false,
): string | undefined {
  const volumes = [...vmVolumes(vm), ...added];
  if (volumes.length > VOLUMES_MAX) return `a VM can have at most ${VOLUMES_MAX} volumes: name fewer paths`;
  const mirrored = added.find(({ pool }) => poolEngine(host, pool) !== undefined);
  if (mirrored !== undefined) return `the pool ${mirrored.pool} is mirrored: choose another --pool`;
  const spaceProblem = roomProblem(state, host, added);
  // A pool without a figure for its free space does not exist on this host, so advice on making room would not help.
  if (added.some(({ pool }) => freeMib(state, host, pool) === undefined))
    return `${host.name} ${spaceProblem}: choose another --pool`;
  if (isInPlace && failureProblem(host, added) !== undefined) return `${host.name} ${spaceProblem}`;
  if (spaceProblem !== undefined && !isInPlace)
    return `${host.name} ${spaceProblem}: choose another --pool, ${moreRoomText(host)}`;
  const overQuota = quotaRefusal(state, vm, { ...vm, volumes }, 'get them');
  return overQuota?.ok === false ? overQuota.error.message : undefined;
}

/** Whether a place can get an empty volume automatically, because that is just what the runner would have created. */
function isCreatable(place: DataPlace, all: readonly DataPlace[]): boolean {
  // `isOccupied`: the host already had something at this path.
  if (place.isOccupied === true || !isInVmDirectory(place) || place.role !== undefined) return false;
  if (volumeObstacle(place, all) !== undefined) return false;
  return place.type === 'share' || (place.sizeMib !== undefined && fileSystemOf(place) !== 'none');
}

/**
 * Gives `vm`, which is already in the state, volumes for the places that `before` did not have. Its guest has not run
 * with those places yet. Where that is not possible, the guest keeps its data in the VM's directory, as under
 * microvm.nix.
 */
export function declareNewPlaces(tx: Transaction, before: Vm, vm: Vm): Vm {
  const known = before.dataPlaces;
  const host = tx.state.host(vm.assignment?.hostId);
  if (known === undefined || host === undefined || known.some(({ type }) => type === 'unknown')) return vm;
  const newPlaces = bindingPlaces(vm).filter(
    (place) => !known.some((old) => isSamePlace(old, place)) && isCreatable(place, placesOf(vm)),
  );
  if (newPlaces.length === 0 || tx.newVolumes + newPlaces.length > NEW_VOLUMES_MAX) return vm;
  const sized = newPlaces.map((place) => ({ place, mib: place.sizeMib ?? 0 }));
  const added = draftDeclared(tx, vm, host, sized);
  const problem = declaredProblem(tx.state, vm, host, added);
  if (problem !== undefined) {
    const message = `keeps ${dataPlacesText(newPlaces)} outside of volumes, until you run \`n3xctl volume adopt ${vm.name}\`. Reason: ${problem}`;
    tx.event(aboutVm(vm.name), 'DataUnmanaged', message, 'warning');
    return vm;
  }
  tx.event(aboutVm(vm.name), 'VolumeAdded', `gets volumes for ${dataPlacesText(newPlaces)}`);
  return tx.put(withHome(tx.state, { ...vm, volumes: [...vmVolumes(vm), ...added] }));
}

/** The volumes of a VM for which its installed build declares a larger size. */
export function outgrownVolumes(vm: Vm): { readonly volume: VmVolume; readonly sizeMib: number }[] {
  return (vm.status.evaluated?.places ?? []).flatMap((place) => {
    const sizeMib = wantedMib(place) ?? 0;
    const volume = vmVolumes(vm).find((one) => serves(one, place));
    return volume !== undefined && volume.sizeMib < sizeMib && !place.readOnly ? { volume, sizeMib } : [];
  });
}

/**
 * Grows a VM's volumes to the sizes that its build declares. One that is refused keeps its size, is tried again with the
 * next report, and has a warning meanwhile.
 */
export function growDeclared(tx: Transaction, name: string): void {
  const vm = tx.state.vm(name);
  if (vm === undefined || !inForce(tx.state, 9)) return;
  for (const { volume, sizeMib } of outgrownVolumes(vm))
    if (volumeSizeSchema.safeParse(sizeMib).success)
      applyVolumeGrow(tx, { type: 'volumeGrow', uid: volume.uid, sizeMib });
}
