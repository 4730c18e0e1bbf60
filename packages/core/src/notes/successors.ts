/**
 * Notes on what a VM loses when it moves to another host, and on what a successor (a restored copy, or the next member
 * of a set) lacks.
 */
import { firstFew } from '../base/first-few.ts';
import { isUnwanted } from '../machine/deletion/guard.ts';
import { replicaPlan } from '../machine/snapshot/replicas.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import { hasFixedAddress } from '../model/network/fixed-address.ts';
import type { Note } from '../model/note.ts';
import { memberName } from '../model/set/vm-set.ts';
import { type Vm, type VmSpec, vmVolumes } from '../model/vm/vm.ts';
import type { VmVolume } from '../model/volume/volume.ts';
import { hasLastData, leftVolumeNotes } from './kept-volumes.ts';
import { endedProtections } from './protections.ts';

/** Maximum number of commands or hosts that a note lists. */
const NAMED_MAX = 6;

/** Returns the VM as it would be with all its volumes on this host. */
function placedOn(state: ClusterState, vm: Vm, hostId: number | undefined): Vm {
  const host = state.host(hostId);
  if (host === undefined) return vm;
  const place = { hostId: host.id, host: host.name, since: state.index };
  return { ...vm, volumes: vmVolumes(vm).map((one) => ({ ...one, place })) };
}

function volumesWithoutSettings(vm: Vm): VmVolume[] {
  return vmVolumes(vm).map(({ protection: _, ...volume }) => volume);
}

/**
 * Returns notes on the protections that a VM loses in a move or a failover. For example, the pools of the new host may
 * not be replicated.
 */
export function relocationNotes(state: ClusterState, vm: Vm, hostId: number | undefined): Note[] {
  return endedProtections(state, vm.name, vm, placedOn(state, vm, hostId));
}

/**
 * Returns notes on what a copy restored from a backup lacks on its host, compared with the VM `originalName`, if that
 * still exists.
 */
export function copyNotes(
  state: ClusterState,
  originalName: string,
  name: string,
  spec: VmSpec,
  hostId: number,
): Note[] {
  const original = state.vm(originalName);
  if (original === undefined) return [];
  const copy = placedOn(state, { ...original, name, spec, volumes: volumesWithoutSettings(original) }, hostId);
  const notes = [...endedProtections(state, name, original, copy)];
  if (original.protected === true)
    notes.push({
      code: 'StaysWithOriginal',
      message: `unlike ${originalName}, ${name} is not protected against deletion`,
    });
  if (hasFixedAddress(original.spec)) {
    const message = `the fixed addresses and ports stay with ${originalName}: to give that VM the data instead, restore with --in-place`;
    notes.push({ code: 'StaysWithOriginal', message });
  }
  return notes;
}

/**
 * Returns notes on what the replacement for a deleted member of a set will lack. The set creates it from the template,
 * which has no settings of volumes.
 */
export function deletionNotes(state: ClusterState, vm: Vm | undefined, keepsVolumes = false): Note[] {
  if (vm?.memberOf === undefined || isUnwanted(state, vm)) return [];
  const next = { ...vm, volumes: volumesWithoutSettings(vm) };
  const notes = [...leftVolumeNotes(vm, keepsVolumes), ...endedProtections(state, `the next ${vm.name}`, vm, next)];
  if (replicaPlan(state, next) === undefined) return notes;
  const hostsWithoutReplicas = [...state.hosts()].filter(
    ({ id }) => replicaPlan(state, placedOn(state, next, id)) === undefined,
  );
  if (hostsWithoutReplicas.length === 0) return notes;
  const names = hostsWithoutReplicas.map(({ name }) => name);
  const message = `the next ${vm.name} gets no replicas if it starts on one of ${firstFew(names, NAMED_MAX)}, whose pools ask for none`;
  return [...notes, { code: 'ReplicasUncertain', message }];
}

/**
 * Returns a note if a set that grows from `formerCount` members to `replicas` gets empty volumes, although earlier members have
 * left theirs behind.
 */
export function emptyMemberNotes(
  state: ClusterState,
  { name, template, replicas }: { readonly name: string; readonly template: VmSpec; readonly replicas: number },
  formerCount = 0,
): Note[] {
  const members = new Set(
    Array.from({ length: replicas - formerCount }, (_, at) => memberName(name, formerCount + at)),
  );
  const emptyVolumeNames = volumeSpecs(template).flatMap((one) => (one.from === undefined ? one.name : []));
  const kept = [...state.table('volume').all()]
    .filter((one) => members.has(one.formerVm) && (emptyVolumeNames.includes(one.name) || one.declared !== undefined))
    .filter(hasLastData)
    .sort((a, b) => a.createdAtMs - b.createdAtMs || a.modifiedIndex - b.modifiedIndex);
  // Keep only the newest volume for each member and name, because a second `volume attach` would undo the first.
  const newest = new Map(kept.map((one) => [`${one.formerVm}/${one.name}`, one]));
  const commands = [...newest.values()].map(({ uid, formerVm }) => `\`n3xctl volume attach ${uid} ${formerVm}\``);
  if (commands.length === 0) return [];
  const message = `new VMs of ${name} start with empty volumes. For the last data of the former ones, stop each, and run ${firstFew(commands, NAMED_MAX)}`;
  return [{ code: 'VolumeStartsEmpty', message }];
}
