/**
 * Updates the volumes of a VM when it is created, placed, moved and deleted. A volume that was created is tied to the
 * host that has its data (`place`). Only a confirmed copy or a user's request changes that place.
 */

import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { NONE } from '../../base/none.ts';
import type { Host } from '../../model/host/host.ts';
import { canTakeOver } from '../../model/mirror/mirror.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import {
  mapVolumes,
  type Vm,
  type VmSpec,
  type VmStatus,
  VOLUMES_MAX,
  type Volume,
  vmVolumes,
} from '../../model/vm/vm.ts';
import { needsNoHostData } from '../../model/volume/vm-data.ts';
import {
  comesFrom,
  DEFAULT_POOL,
  type DeclaredVolume,
  renamedVolume,
  type StoredVolume,
  usedMib,
  type VmVolume,
  volumeUid,
  withoutPoolMove,
} from '../../model/volume/volume.ts';
import { jobFilling } from '../backup/queue.ts';
import { inForce } from '../in-force.ts';
import { takeOver } from '../mirror/take-over.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { isSuperseded } from '../state/unused-data.ts';
import { no, notFound, type Verdict } from '../verdict.ts';
import { withHomeOn } from '../vm/data-places.ts';
import { foundInUseProblem } from './differing.ts';
import { detachedEmptyMib, freeMib, moreRoomText } from './room.ts';
import { unknownVolume, volumeOf } from './volume-of.ts';

export function volumeSpecs(spec: VmSpec): readonly Volume[] {
  return spec.source.kind === 'inline' ? spec.source.volumes : [];
}

/** The spec of a VM with the pools that its volumes have moved to. */
export function withPresentPools(vm: Vm): VmSpec {
  return mapVolumes(vm.spec, (volume) => {
    const { pool } = vmVolumes(vm).find(({ name }) => name === volume.name) ?? {};
    return pool === undefined || pool === (volume.pool ?? DEFAULT_POOL) ? volume : { ...volume, pool };
  });
}

/**
 * The volumes that must be copied before the host `targetId` can take the VM. With 0, the target is not known yet, and
 * may be any other host.
 */
export function volumesToCopy(vm: Vm, targetId: number): readonly VmVolume[] {
  if (needsNoHostData(vm)) return [];
  const elsewhere = vmVolumes(vm).filter(({ created, place }) => created && place?.hostId !== targetId);
  // A mirrored volume is never copied. A host that cannot take it over does not fit.
  return targetId === 0 ? elsewhere : elsewhere.filter(({ mirror }) => mirror === undefined);
}

/** Where a volume's data is, as text. */
export function placeText(volume: Pick<VmVolume, 'place'>): string {
  return volume.place === undefined ? 'on no host' : `on ${volume.place.host}`;
}

/** A volume that has not been created yet. */
export function freshVolume({ name, sizeMib, fsType, pool, keep }: Volume, uid: string): VmVolume {
  return {
    uid,
    name,
    sizeMib,
    fsType,
    pool: pool ?? DEFAULT_POOL,
    created: false,
    writer: 0,
    ...(keep === true ? { keep: true } : {}),
  };
}

/** An empty volume with the name, size and settings of another one. It has no history, and has not been created yet. */
export function emptyVolumeLike(volume: VmVolume, uid: string): VmVolume {
  const { place: _p, former: _f, usedBytes: _u, madeAs: _m, madeFrom: _s, ...fields } = withoutPoolMove(volume);
  const { line: _l, origin: _o, growing: _g, problem: _t, mirror: _r, missing: _x, ...rest } = fields;
  return { ...rest, uid, created: false, writer: 0 };
}

/**
 * Converts a detached volume into a VM's volume with the requested name. The result is marked `keep`, so that it
 * outlives the VM, unless the request says otherwise.
 */
export function toVmVolume(stored: StoredVolume, asked: Pick<Volume, 'name' | 'keep'>): VmVolume {
  const {
    kind: _k,
    formerVm: _f,
    modifiedIndex: _i,
    createdAtMs: _c,
    recreatedAs: _a,
    vmDeleted: _v,
    ...found
  } = stored;
  const { deleting: _d, moving: _m, moveFailure: _t, replaced: _r, standalone: _s, declared: _p, ...volume } = found;
  return { ...renamedVolume(volume, asked.name), ...(asked.keep === false ? {} : { keep: true }) };
}

/**
 * Returns why a detached volume cannot be attached for lack of pool space, or undefined. The unwritten part of a
 * detached volume may have been allocated to other volumes, so the pool may no longer have space for a guest to fill
 * it.
 */
function overcommitProblem(state: ClusterState, volume: VmVolume | StoredVolume): string | undefined {
  const host = state.host(volume.place?.hostId);
  const free = host && freeMib(state, host, volume.pool);
  const emptyMib = volume.sizeMib - usedMib(volume);
  if (host === undefined || free === undefined) return undefined;
  // The pool is not overcommitted. A replaced volume counts only with its data, so its empty part must fit too.
  if (free >= (isSuperseded(volume) ? emptyMib : 0)) return undefined;
  // The space that is left if no detached volume is ever filled.
  const spare = free + detachedEmptyMib(state, host, volume.pool, (one) => !isSuperseded(one));
  // Below 0, the pool is too small for other reasons, and this volume changes nothing about that.
  if (spare < 0 || emptyMib <= spare) return undefined;
  const shortageText = `a guest could write ${formatSizeMib(emptyMib)} more to it, and the pool ${volume.pool} of ${host.name} has ${formatSizeMib(spare)} left`;
  return `${shortageText}. Move it with \`n3xctl volume move\`, detach another volume there, or ${moreRoomText(host)}`;
}

/** Why the detached volume `uid` cannot become the volume that a spec asks for; undefined if it can. */
export function takeOverRefusal(
  state: ClusterState,
  vm: string,
  asked: Pick<VmVolume, 'name' | 'sizeMib' | 'fsType'> & Pick<Volume, 'pool'>,
  uid: string,
): Verdict | undefined {
  const found = volumeOf(state, uid);
  if (found === undefined) return unknownVolume(uid);
  const { volume } = found;
  const refuse = (why: string): Verdict =>
    no(ERROR_CODES.refused, `volume ${uid} cannot become ${asked.name} of VM ${vm}: ${why}`, { uid, vm });
  if (found.vm !== undefined)
    return refuse(`it belongs to VM ${found.vm.name}: detach it there first, \`n3xctl volume detach ${uid}\``);
  if ('deleting' in volume && volume.deleting === true) return refuse('it is being deleted');
  const inUse = foundInUseProblem(state, volume.place?.hostId ?? NONE, uid, vm);
  if (inUse !== undefined) return refuse(inUse);
  const job = jobFilling(state, uid);
  if (job !== undefined) return refuse(`job ${job.name} is restoring it for VM ${job.vm}`);
  if ('moving' in volume && volume.moving !== undefined)
    return refuse('it moves to another host: wait until it is there');
  if (volume.sizeMib !== asked.sizeMib) {
    return refuse(`its size is ${formatSizeMib(volume.sizeMib)}, not ${formatSizeMib(asked.sizeMib)}`);
  }
  if (volume.fsType !== asked.fsType) return refuse(`its file system is ${volume.fsType}, not ${asked.fsType}`);
  if ((asked.pool ?? volume.pool) !== volume.pool) return refuse(`it is in the pool ${volume.pool}`);
  const overcommitted = overcommitProblem(state, volume);
  return overcommitted === undefined ? undefined : refuse(overcommitted);
}

/** The volumes of a new VM. `taken` are the detached volumes that it takes over. */
export type DraftedVolumes =
  | { readonly ok: true; readonly volumes: VmVolume[]; readonly taken: readonly StoredVolume[] }
  | { readonly ok: false; readonly verdict: Verdict };

/**
 * Drafts the volumes of a VM that is created at `index`. Changes nothing. `first` is the number that the first new
 * volume gets in its uid. `declared` are further volumes for the disk images and shares of the guest's own
 * configuration.
 */
export function draftVolumes(
  state: ClusterState,
  vm: string,
  spec: VmSpec,
  index: number,
  first = 0,
  declared: readonly DeclaredVolume[] = [],
): DraftedVolumes {
  const volumes: VmVolume[] = [];
  const taken: StoredVolume[] = [];
  for (const [position, asked] of volumeSpecs(spec).entries()) {
    if (asked.from === undefined) {
      volumes.push(freshVolume(asked, volumeUid(index, first + position)));
      continue;
    }
    const refusal = takeOverRefusal(state, vm, asked, asked.from);
    const stored = state.table('volume').get(asked.from);
    if (refusal !== undefined || stored === undefined) {
      return { ok: false, verdict: refusal ?? notFound('volume', asked.from, 'it was deleted meanwhile') };
    }
    taken.push(stored);
    volumes.push(toVmVolume(stored, asked));
  }
  for (const one of declared) {
    if (volumes.length >= VOLUMES_MAX || volumes.some(({ name }) => name === one.name)) {
      const message = `VM ${vm} cannot have the volume ${one.name}: it has that name twice, or more than ${VOLUMES_MAX} volumes`;
      return { ok: false, verdict: no(ERROR_CODES.invalid, message) };
    }
    volumes.push({ ...one, uid: volumeUid(index, first + volumes.length), created: false, writer: 0 });
  }
  return { ok: true, volumes, taken };
}

/** The VM with these volumes. The field is absent when there are none. */
export function withVolumes(vm: Vm, volumes: VmVolume[]): Vm {
  if (volumes.length > 0) return { ...vm, volumes };
  if (vm.volumes === undefined) return vm;
  const { volumes: _, ...rest } = vm;
  return rest;
}

/**
 * Returns `status` without its evaluated disk count, if that count is 0 although the VM has volumes. The evaluation
 * then predates the volumes, and the next move would leave their data behind.
 */
export function withoutOldDiskCount(vm: Vm, status: VmStatus): VmStatus {
  if (status.evaluated?.disks !== 0 || vmVolumes(vm).length === 0) return status;
  const { disks: _, ...evaluated } = status.evaluated;
  return { ...status, evaluated };
}

/** Stores a VM's volume as a detached volume, marked for deletion unless `isKept`. */
function storeDetached(tx: Transaction, vm: Vm, volume: VmVolume, isKept: boolean): void {
  const { keep: _, ...fields } = volume;
  tx.put({
    ...fields,
    kind: 'volume',
    formerVm: vm.name,
    createdAtMs: tx.atMs,
    modifiedIndex: tx.index,
    ...(isKept ? {} : { deleting: true }),
  });
}

/** Separates a volume from its VM. A kept volume stays where it is; any other is deleted by the host that has it. */
export function detachOrDelete(tx: Transaction, vm: Vm, volume: VmVolume, isKept: boolean): void {
  if (volume.place === undefined) return;
  const hasHost = tx.state.host(volume.place.hostId) !== undefined;
  // A volume on a host that is still a member always gets a record. If it was never created, the record makes the host
  // delete any empty image. A host that has left cannot delete anything, so only a kept volume with data gets one
  // there.
  if (volume.created ? isKept || hasHost : hasHost) storeDetached(tx, vm, volume, volume.created && isKept);
}

/** Whether a volume belongs to a clone whose source snapshot has not been taken yet. */
function lacksSnapshot(state: ClusterState, { origin }: VmVolume): boolean {
  const snapshot = origin?.type === 'snapshot' ? state.table('snapshot').get(origin.snapshot) : undefined;
  return snapshot?.purpose === 'clone' && snapshot.moment === undefined;
}

/** Marks the detached volumes of a VM whose record was deleted, because another VM may get its name. */
export function markVmDeleted(tx: Transaction, { name }: Vm): void {
  if (!inForce(tx.state, 9)) return;
  const left = [...tx.state.table('volume').all()].filter((one) => comesFrom(one, name) && one.deleting !== true);
  for (const volume of left) tx.put({ ...volume, vmDeleted: true });
}

/** Keeps or deletes the volumes of a deleted VM, as they are marked. Call this after its record was deleted. */
export function releaseVolumes(tx: Transaction, vm: Vm): void {
  for (const volume of vm.volumes ?? []) {
    // A volume that waits for a backup or a file has no data, and gets none without its VM.
    const isKept = volume.keep === true && volume.origin?.type !== 'outside' && !lacksSnapshot(tx.state, volume);
    detachOrDelete(tx, vm, volume, isKept);
    if (!volume.created) continue;
    const fate = isKept ? `is kept ${placeText(volume)}` : `is deleted with VM ${vm.name}`;
    tx.event({ kind: 'volume', name: volume.uid }, isKept ? 'Kept' : 'Deleted', `${volume.name} ${fate}`);
  }
}

/** Whether a VM without a host had its data on this host, which was removed from the cluster and has a new id now. */
export function isBackHome(state: ClusterState, { assignment, home }: Vm, host: Host): boolean {
  if (assignment !== null || home === undefined || home.hostId === host.id) return false;
  return home.host === host.name && state.host(home.hostId) === undefined;
}

/**
 * The VM with its volumes placed on its new host. Volumes that do not exist yet will be created there, and mirrored
 * ones are taken over. Any other volume on another host is deleted and replaced by an empty one, which the VM must
 * allow.
 */
export function placeVolumes(tx: Transaction, vm: Vm, host: Host): Vm {
  const place = { hostId: host.id, host: host.name, since: tx.index };
  // A user's flake may write outside its volumes. `home` names the host that has such data.
  const mayHaveHostData = vm.spec.source.kind === 'flake' && vm.spec.disposable !== true;
  const home = { hostId: host.id, host: host.name };
  const volumes = (vm.volumes ?? []).map((volume, position): VmVolume => {
    if (volume.created && volume.place?.hostId === host.id) return volume;
    if (!volume.created) return { ...volume, place };
    if (canTakeOver(volume, host)) return takeOver(tx, volume, host);
    assert(needsNoHostData(vm), `the data of ${vm.name} may be left behind`);
    detachOrDelete(tx, vm, volume, false);
    return { ...emptyVolumeLike(volume, volumeUid(tx.index, position)), place };
  });
  return withHomeOn(withVolumes(mayHaveHostData ? { ...vm, home } : vm, volumes), host);
}

/**
 * Returns the VM with its volume transfer, if any, marked as failed. The data keeps its old form. The volumes of an
 * unfinished adoption, which no guest has written, are dropped, and the host deletes them as leftovers.
 */
function withoutTransfer(vm: Vm): Vm {
  if (vm.volumeTransfer === undefined) return vm;
  const { volumeTransfer, ...rest } = vm;
  const transferFailure = { index: volumeTransfer.index, message: 'the VM has lost its host' };
  const volumes = vmVolumes(vm).filter(({ uid, created }) => created || !volumeTransfer.volumes.includes(uid));
  return withVolumes({ ...rest, transferFailure }, volumes);
}

/** The VM without a host. Volumes that do not exist yet lose their place, and a transfer fails. */
export function unsettleVolumes(before: Vm): Vm {
  const vm = withoutTransfer(before);
  const volumes = (vm.volumes ?? []).map((volume): VmVolume => {
    if (volume.created) return volume;
    const { place: _p, mirror: _m, ...rest } = volume;
    return rest;
  });
  return withVolumes(vm, volumes);
}
