/**
 * Checks the invariants of volumes, and adds a text to `found` for each violation. They are written from the rules,
 * independently of the code that applies commands.
 *
 * A volume's `place` is the host that has its data, `former` is the host that still has its old copy after a move, and
 * `writer` is the epoch of its last writer.
 */

import type { Host } from '../../model/host/host.ts';
import { moveTargetId } from '../../model/move/move.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { poolCapacity } from '../../model/volume/pool.ts';
import { createdIndexOf, type StoredVolume, usedMib, type VmVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { volumeOf } from './volume-of.ts';
import { volumeSpecs } from './volumes.ts';

function checkVolume(volume: VmVolume | StoredVolume, owner: string, index: number, found: string[]): void {
  const { uid, name, created, place, former, writer } = volume;
  const wrong = (what: string): void => void found.push(`volume ${uid} (${name} of ${owner}) ${what}`);
  if (created && place === undefined) wrong('was created but has no place');
  if (former !== undefined && (!created || former.hostId === place?.hostId)) wrong('has its old copy in its own place');
  if ('moving' in volume && volume.moving !== undefined) {
    if (!created || place === undefined || volume.deleting === true) wrong('is moving but has no data to move');
    if (volume.moving.targetId === place?.hostId) wrong('is moving to its own host');
  }
  if (volume.poolMove !== undefined) {
    if (!created || (volume.origin ?? volume.mirror) !== undefined)
      wrong('moves to another pool without a plain image');
    if (volume.poolMove.pool === volume.pool) wrong('is moving to its own pool');
    if ('moving' in volume && volume.moving !== undefined) wrong('moves to another host and to another pool');
  }
  if (!created && writer > 0) wrong('was never created but has a writer');
  if (writer > index || createdIndexOf(uid) > index || (place?.since ?? 0) > index) wrong('refers to a future index');
}

/** Checks the volumes of one VM as of `index`. */
export function checkVmVolumes(vm: Vm, index: number, found: string[]): void {
  const inSpec = volumeSpecs(vm.spec).map(({ name }) => name);
  const inRecord = vmVolumes(vm).flatMap(({ name, declared }) => (declared === undefined ? name : []));
  if (inSpec.join() !== inRecord.join())
    found.push(`${vm.name} wants the volumes ${inSpec.join()} but has ${inRecord.join()}`);
  for (const volume of vmVolumes(vm)) {
    checkVolume(volume, vm.name, index, found);
    if (volume.created && vm.assignment !== null && volume.place?.hostId !== vm.assignment.hostId) {
      found.push(`${vm.name} is on host ${vm.assignment.hostId}, but its ${volume.name} on ${volume.place?.hostId}`);
    }
    const isPlaced = volume.place !== undefined;
    if (!volume.created && isPlaced !== (vm.assignment !== null)) {
      found.push(`${vm.name}: ${volume.name} was not created, but ${isPlaced ? 'has' : 'lacks'} a place`);
    }
  }
}

/**
 * Returns the hosts on which an image of this volume counts only with the size of its data. No guest can fill such an
 * image, because it is an old copy or was replaced.
 */
function hostsCountingDataOnly(volume: VmVolume | StoredVolume): number[] {
  if (!volume.created) return [];
  const isReplaced = ('replaced' in volume || 'recreatedAs' in volume) && volume.mirror === undefined;
  return [volume.former, isReplaced ? volume.place : undefined].flatMap((place) => place?.hostId ?? []);
}

/** MiB used in each pool of a host, counted volume by volume. */
function usedMibByPool(state: ClusterState, hostId: number): Map<string, number> {
  const pools = new Map<string, number>();
  const count = (volume: VmVolume | StoredVolume, isArriving = false): void => {
    const { place, former, pool, sizeMib } = volume;
    for (const at of [place?.hostId, former?.hostId, isArriving ? hostId : undefined]) {
      if (at === hostId) pools.set(pool, (pools.get(pool) ?? 0) + sizeMib);
    }
    for (const at of hostsCountingDataOnly(volume))
      if (at === hostId) pools.set(pool, (pools.get(pool) ?? 0) - sizeMib + usedMib(volume));
  };
  for (const vm of state.vms()) {
    const movesHere = moveTargetId(vm) === hostId;
    for (const volume of vmVolumes(vm)) count(volume, movesHere && volume.created && volume.place?.hostId !== hostId);
  }
  // A volume that was never created uses no space. Its record only tells the host to look for an empty image.
  for (const volume of state.table('volume').all())
    if (volume.created) count(volume, volume.moving?.targetId === hostId);
  return pools;
}

/** Checks the data of a VM that was just assigned to `host`. */
export function checkAssignedVolumes(state: ClusterState, vm: Vm, host: Host, found: string[]): void {
  for (const { name, place } of vmVolumes(vm)) {
    if (place?.hostId !== host.id) {
      found.push(`${vm.name} was assigned to ${host.name}, but its volume ${name} is on ${place?.host ?? 'no host'}`);
    }
  }
  if (vmVolumes(vm).every((volume) => volume.created)) return;
  for (const [pool, mib] of usedMibByPool(state, host.id)) {
    const capacity = poolCapacity(host, pool);
    if (!vmVolumes(vm).some((volume) => volume.pool === pool && !volume.created)) continue;
    if (capacity === undefined || mib > capacity) {
      found.push(`${vm.name}: the pool ${pool} of ${host.name} has ${capacity ?? 'no'} MiB but uses ${mib}`);
    }
  }
}

/**
 * Checks all volumes: each has one owner, the table of detached ones is sorted, and the indexes agree with the records.
 */
export function checkVolumes(state: ClusterState, found: string[]): void {
  const owners = new Map<string, string>();
  const recordOwner = (uid: string, owner: string): void => {
    const other = owners.get(uid);
    if (other !== undefined) found.push(`volume ${uid} belongs to ${other} and ${owner}`);
    owners.set(uid, owner);
  };
  // The MiB that the indexes should show, by `hostId/pool`.
  const expectedMib = new Map<string, number>();
  const addUsage = (volume: VmVolume | StoredVolume, otherHostIds: (number | undefined)[]): void => {
    const { created, place, former, mirror, pool, sizeMib, poolMove } = volume;
    if (!created || place === undefined) return;
    for (const key of hostsCountingDataOnly(volume).map((hostId) => `${hostId}/${pool}`))
      expectedMib.set(key, (expectedMib.get(key) ?? 0) - sizeMib + usedMib(volume));
    const target = poolMove && `${place.hostId}/${poolMove.pool}`;
    if (target !== undefined) expectedMib.set(target, (expectedMib.get(target) ?? 0) + sizeMib);
    const receivingHostIds = otherHostIds.filter((hostId) => hostId !== place.hostId);
    for (const hostId of [place.hostId, former?.hostId, mirror?.peer?.hostId, ...receivingHostIds]) {
      if (hostId === undefined) continue;
      const key = `${hostId}/${pool}`;
      expectedMib.set(key, (expectedMib.get(key) ?? 0) + sizeMib);
    }
  };
  for (const vm of state.vms()) {
    checkVmVolumes(vm, state.index, found);
    for (const volume of vmVolumes(vm)) {
      recordOwner(volume.uid, vm.name);
      addUsage(volume, [moveTargetId(vm), ...(vm.replication?.hostIds ?? [])]);
      if (volume.former !== undefined && !state.indexes.oldCopiesOn(volume.former.hostId).has(volume.uid)) {
        found.push(`volume ${volume.uid} was copied from ${volume.former.host}, which is not indexed`);
      }
      if (volumeOf(state, volume.uid)?.vm?.name !== vm.name) found.push(`volume ${volume.uid} is not found by its uid`);
    }
  }
  let previousUid = '';
  let count = 0;
  for (const volume of state.table('volume').all()) {
    recordOwner(volume.uid, 'no VM');
    addUsage(volume, [volume.moving?.targetId]);
    const { moving } = volume;
    if (moving !== undefined && state.host(moving.targetId) === undefined) {
      found.push(`volume ${volume.uid} is moving to unknown host ${moving.targetId}`);
    }
    checkVolume(volume, `former ${volume.formerVm}`, state.index, found);
    if (volume.uid <= previousUid) found.push(`volume ${volume.uid} is listed after ${previousUid}`);
    previousUid = volume.uid;
    count += 1;
  }
  if (count !== state.table('volume').size)
    found.push(`${count} volumes are listed, but the table has ${state.table('volume').size}`);
  for (const [key, mib] of expectedMib) {
    const [hostId, pool] = key.split('/');
    const indexed = state.indexes.stored(Number(hostId), pool ?? '');
    if (indexed !== mib) found.push(`pool ${pool} of host ${hostId}: ${mib} MiB are used, but ${indexed} are indexed`);
  }
}
