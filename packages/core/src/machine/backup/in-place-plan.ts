/**
 * Plans a restore into an existing VM: chooses the host, and writes notes about what the backup does not bring back.
 */

import { firstFew } from '../../base/first-few.ts';
import type { Manifest } from '../../model/backup/backup-job.ts';
import { type Host, hostCapacity } from '../../model/host/host.ts';
import { labelPairs } from '../../model/placement/placement.ts';
import { withRoom } from '../../model/placement/reservation.ts';
import { keysText } from '../../model/user/ssh-key.ts';
import { keysOf, keysWithout, setsKeysAtBoot } from '../../model/vm/guest-keys.ts';
import { bootOf, type Vm, vmResources, vmVolumes } from '../../model/vm/vm.ts';
import type { Declaration } from '../../model/volume/data-place.ts';
import { isExcludedFromBackups } from '../../model/volume/protection.ts';
import { type Misfit, misfits } from '../placement/fit.ts';
import { explainMisfit } from '../placement/fit-text.ts';
import { newestReplica } from '../snapshot/replicas.ts';
import type { ClusterState } from '../state/state.ts';
import { buildCauses } from '../vm/spec-changes.ts';
import { overcommitNotes } from '../volume/thin.ts';
import { emptiedVolumes, inPlaceProblem, isLost, lostVolumeText, roomInPlace } from './in-place.ts';
import { activeJobs } from './queue.ts';

/** Maximum number of fields that a note names. */
const FIELDS_NAMED = 4;

/** Why a VM without a host could not start on this one, once its data is there. */
function startMisfits(state: ClusterState, vm: Vm, host: Host): Misfit[] {
  return vm.assignment === null ? misfits(withRoom(vm), host, state.indexes).filter(({ rule }) => rule !== 'data') : [];
}

/** Returns the VMs without a host whose data is being restored onto `host`. */
function incomingVms(state: ClusterState, host: Host): Vm[] {
  return activeJobs(state)
    .flatMap(({ hostId, replaces }) => (hostId === host.id && state.vm(replaces?.name)) || [])
    .filter(({ assignment }) => assignment === null);
}

function incomingMemoryMib(state: ClusterState, host: Host): number {
  return incomingVms(state, host).reduce((sum, vm) => sum + vmResources(vm).memoryMib, 0);
}

/**
 * Scores the affinity conflicts between `vm` and the VMs being restored onto `host`. Lower is better. Placement does
 * not count those VMs yet.
 */
function affinityConflicts(state: ClusterState, vm: Vm, host: Host): number {
  const conflictScore = ({ spec: { placement } }: Vm, { spec: { labels } }: Vm): number => {
    const count = (pairs: readonly string[] = []) => pairs.filter((pair) => labelPairs(labels).includes(pair)).length;
    return count(placement.apart) + count(placement.limits?.map(({ label }) => label)) - count(placement.near);
  };
  return incomingVms(state, host).reduce((sum, other) => sum + conflictScore(vm, other) + conflictScore(other, vm), 0);
}

/**
 * Chooses the host for a restore in place. An assigned VM keeps its host. Otherwise hosts that can restore and run the
 * VM rank first. Ties go to the name of the VM's former host, then to the fewest affinity conflicts, then to the most
 * free memory.
 */
export function inPlaceHost(state: ClusterState, vm: Vm, { volumes }: Manifest): Host | undefined {
  if (vm.assignment !== null) return state.host(vm.assignment.hostId);
  const options = [...state.hosts()].map((host) => ({
    host,
    /** 0 if the host can do the restore. Being unreachable is worse than having another problem. */
    cannot: Number(!host.reachable) * 2 + Number(inPlaceProblem(state, vm, volumes, host) !== undefined),
    against: startMisfits(state, vm, host).length,
    clashes: affinityConflicts(state, vm, host),
    isOther: Number(host.name !== vmVolumes(vm)[0]?.place?.host),
    freeMib: hostCapacity(host).memoryMib - state.load(host.id).memoryMib - incomingMemoryMib(state, host),
  }));
  return options.sort(
    (a, b) =>
      a.cannot - b.cannot ||
      a.against - b.against ||
      a.isOther - b.isOther ||
      a.clashes - b.clashes ||
      b.freeMib - a.freeMib,
  )[0]?.host;
}

/** Says what a restore does with a folder that others use too. */
export function sharedFolderText({ path }: Declaration): string {
  return `others use ${path} too, so it is restored only if it is missing or empty: \`n3xctl backup get\` brings back its files`;
}

/** Yields notes about volumes that differ between the VM and the backup. */
function* volumeNotes(state: ClusterState, vm: Vm, manifest: Manifest): Generator<string> {
  const currentNames = vmVolumes(vm).map(({ name }) => name);
  const saved = manifest.volumes.map(({ name }) => name);
  const emptied = emptiedVolumes(state, vm, manifest.volumes).map(({ name }) => name);
  if (emptied.length > 0)
    yield `${vm.name} gets empty volumes for ${emptied.join(', ')}: that data was excluded from backups, and lost with its host`;
  const staying = vmVolumes(vm).filter(({ name }) => !saved.includes(name) && !emptied.includes(name));
  for (const one of staying.filter((one) => isLost(state, one)))
    yield `${vm.name} cannot start yet, because ${lostVolumeText(state, vm, one)}`;
  const lacking = staying.flatMap((one) => (isLost(state, one) ? [] : one.name));
  const excluded = lacking.filter((name) => manifest.excluded?.some((one) => one.name === name));
  if (excluded.length > 0)
    yield `the backup excludes ${excluded.join(', ')}, so ${vm.name} keeps its present data there`;
  const excludedSinceBackup = vmVolumes(vm).flatMap((one) =>
    isExcludedFromBackups(one) && saved.includes(one.name) ? one.name : [],
  );
  if (excludedSinceBackup.length > 0)
    yield `the backup is from before the exclusion of ${excludedSinceBackup.join(', ')}, so it restores that too`;
  const addedSinceBackup = lacking.filter((name) => !excluded.includes(name));
  if (addedSinceBackup.length > 0)
    yield `the backup lacks ${addedSinceBackup.join(', ')}, so ${vm.name} keeps its present data there`;
  for (const { name, declared } of vmVolumes(vm))
    if (declared?.isShared && saved.includes(name)) yield sharedFolderText(declared);
  const detached = saved.filter((name) => !currentNames.includes(name));
  if (detached.length > 0)
    yield `${vm.name} no longer has ${detached.join(', ')}, so that data is restored as a detached volume: \`n3xctl volume list\` shows it`;
}

/**
 * Yields notes about risks of the restore: a newer replica, a restart of a set's member, and removed ssh keys that may
 * return.
 */
function* riskNotes(state: ClusterState, vm: Vm, manifest: Manifest): Generator<string> {
  const { name, spec, memberOf, power } = vm;
  if (vmVolumes(vm).some((one) => isLost(state, one)) && (newestReplica(state, vm)?.snapshot.atMs ?? 0) > manifest.atMs)
    yield `a replica of ${name} is newer than this backup: to use that, cancel this job and run \`n3xctl vm failover ${name}\``;
  if (memberOf !== undefined && vm.assignment !== null && power === 'running')
    yield `${name} restarts when its data is there, even if other VMs of the set ${memberOf.set} are unavailable then`;
  const removed = keysWithout(keysOf(manifest.spec), keysOf(spec));
  if (removed.length > 0 && bootOf(spec.source) !== undefined && (!setsKeysAtBoot(spec) || vm.uid !== manifest.uid))
    yield `the ssh login for ${keysText(removed)} may come back with the disk: check the guest's authorized_keys`;
}

/** Yields the notes for a restore in place: its risks, and how the VM will differ from the VM in the backup. */
export function* inPlaceNotes(state: ClusterState, vm: Vm, manifest: Manifest, host: Host): Generator<string> {
  const { name, spec, stateVersion } = vm;
  yield* volumeNotes(state, vm, manifest);
  yield* riskNotes(state, vm, manifest);
  yield* overcommitNotes(state, host, roomInPlace(vm, manifest.volumes, host));
  const changed = buildCauses(manifest.spec, spec).filter((field) => field !== 'source.volumes');
  if (changed.length > 0)
    yield `only the data is restored: ${name} keeps its present ${firstFew(changed, FIELDS_NAMED)}, unlike in the backup`;
  const instanceOf = ({ identity, uid }: Vm | Manifest) => identity?.instanceId ?? uid;
  if (bootOf(spec.source)?.cloudInit === true && instanceOf(vm) !== instanceOf(manifest))
    yield `the backup is of an earlier VM ${name}, so cloud-init replaces the host keys, and runs the user-data again`;
  else if (vm.uid !== manifest.uid) yield `the backup is of an earlier VM ${name}, and not of the present one`;
  if (stateVersion !== undefined && stateVersion !== (manifest.stateVersion ?? stateVersion))
    yield `the data has the stateVersion ${manifest.stateVersion}, but ${name} keeps ${stateVersion}`;
  const against = startMisfits(state, vm, host);
  if (against.length > 0)
    yield `${name} cannot start yet, because ${host.name} ${against.map(explainMisfit).join(' and ')}`;
}
