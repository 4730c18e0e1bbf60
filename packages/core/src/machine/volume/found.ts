/**
 * Handles changes to a VM that a recovery of the cluster has lost from the log, but that its host had already carried
 * out. If the guest has used volumes other than the recorded ones, these are the "found" volumes, and a user decides
 * which to keep.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { moveOf } from '../../model/move/move.ts';
import { ROOT_VOLUME } from '../../model/vm/boot-limits.ts';
import { bootOf, type Vm, VOLUMES_MAX, type Volume, vmVolumes, withoutProcess } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { GuestVolume } from '../../model/volume/found-volumes.ts';
import { foundVolumesText, VOLUMES_DIFFER } from '../../model/volume/found-volumes-text.ts';
import {
  createdIndexOf,
  DEFAULT_POOL,
  holdsFiles,
  lineOf,
  renamedVolume,
  type StoredVolume,
  type VmVolume,
  withoutPoolMove,
} from '../../model/volume/volume.ts';
import { aboutVm } from '../about.ts';
import { busyRefusal } from '../activity/busy.ts';
import { isLost } from '../backup/in-place.ts';
import { endJob } from '../backup/progress.ts';
import { activeJobs } from '../backup/queue.ts';
import { applyVmMoveCancel } from '../move/move.ts';
import { detachNewerRounds } from '../snapshot/failover.ts';
import { oldLineAt, type Replacement, storeReplaced } from '../snapshot/restore.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { isConfined } from '../user/guarded.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import { bootRefusal } from '../vm/vm.ts';
import { withVolumeList } from './attach.ts';
import type { VolumeCommand } from './commands.ts';
import { notStoppedRefusal } from './quiet.ts';
import { failureProblem } from './room.ts';
import { ownerOf, volumeOf } from './volume-of.ts';
import { detachOrDelete, toVmVolume, volumeSpecs } from './volumes.ts';

/**
 * Whether a host's report of lost changes to this VM is accepted. A confined agent must not block the VMs of other
 * hosts.
 */
export function mayReportLostChanges(state: ClusterState, vm: Vm, hostId: number): boolean {
  if (state.cluster?.recoveries === undefined || vm.foundVolumes !== undefined || vm.deleting) return false;
  return vm.spec.source.kind === 'inline' && (vm.assignment?.hostId === hostId || !isConfined(state, hostId));
}

/**
 * Whether these could be the volumes of a VM: no uid or name occurs twice, and each was created before the current log
 * index. A uid from the future would collide with a later volume.
 */
function isPlausible(state: ClusterState, volumes: readonly GuestVolume[]): boolean {
  return volumes.every(
    (one) =>
      createdIndexOf(one.uid) < state.index &&
      volumes.find(({ uid, name }) => uid === one.uid || name === one.name) === one,
  );
}

/**
 * Cancels the move and the backup jobs that began with the recorded volumes. The host itself fails their pending
 * snapshots.
 */
function cancelMoveAndBackups(tx: Transaction, vm: Vm): void {
  const { name, uid } = vm;
  const reason = 'its guest has used volumes that differ from the recorded ones';
  const move = moveOf(vm);
  if (move !== undefined) applyVmMoveCancel(tx, { type: 'vmMoveCancel', name, uid, index: move.index, reason });
  for (const job of activeJobs(tx.state)) {
    if (job.saved?.uid === uid && job.snapshot === undefined) endJob(tx, job, { ok: false, message: reason });
  }
}

/**
 * Applies `vmChangesLost`. The VM's generation and restart count catch up with its host, so that later changes count as
 * new there.
 */
export function applyVmChangesLost(tx: Transaction, command: VolumeCommand<'vmChangesLost'>): Verdict {
  const { hostId, name, volumes } = command;
  const vm = tx.state.vm(name);
  const host = tx.state.host(hostId);
  if (host === undefined || vm?.uid !== command.uid || vm.generation !== command.ifGeneration) return unchanged();
  if (!mayReportLostChanges(tx.state, vm, hostId)) return unchanged();
  if (volumes !== undefined && !isPlausible(tx.state, volumes)) return unchanged();
  const generation = Math.max(vm.generation, command.builtGeneration, command.startedGeneration);
  const foundVolumes = volumes && { host: host.name, volumes };
  const isBuildLost = command.builtGeneration > vm.generation || foundVolumes !== undefined;
  const next = tx.put<Vm>({
    ...vm,
    generation: generation + 1,
    restarts: Math.max(vm.restarts, vm.assignment?.hostId === hostId ? command.restarts : 0),
    ...(isBuildLost && { lostGeneration: generation }),
    ...(foundVolumes && { foundVolumes, volumesGeneration: generation + 1 }),
  });
  if (foundVolumes === undefined) return done();
  tx.event(aboutVm(name), VOLUMES_DIFFER, foundVolumesText(next, foundVolumes), 'error');
  cancelMoveAndBackups(tx, next);
  return done();
}

/**
 * Returns a record for a volume that only its host knows. The host's next report supplies `writer`, the epoch of the
 * last write.
 */
function newRecord({ index }: Transaction, vm: Vm, found: GuestVolume, host: Host): VmVolume {
  const madeAs = vmVolumes(vm).find(({ name }) => name === found.name)?.madeAs;
  const place = { hostId: host.id, host: host.name, since: index };
  return { ...found, created: true, writer: 0, place, ...(madeAs && { madeAs }) };
}

/**
 * Returns the `replaced` field for a volume that the VM does not keep. It uses the VM's creation time, because nobody
 * knows when the two volumes diverged.
 */
function replacedField({ createdAtMs }: Vm): NonNullable<StoredVolume['replaced']> {
  return { by: 'restore', afterMs: createdAtMs };
}

/** Why a VM cannot get a volume that its guest has used on `host`. */
function takeProblem(state: ClusterState, vm: Vm, { uid }: GuestVolume, host: Host): string | undefined {
  const known = volumeOf(state, uid);
  if (known === undefined || known.vm?.uid === vm.uid) return undefined;
  if (known.vm !== undefined)
    return `volume ${uid} belongs to VM ${known.vm.name}: stop that, and run \`n3xctl volume detach ${uid}\` first`;
  if (projectOf(ownerOf(known)) !== projectOf(vm.name))
    return `volume ${uid} belongs to another project: run \`n3xctl volume attach ${uid} ${vm.name}\` first`;
  if (state.table('volume').get(uid)?.moving === undefined) return undefined;
  return `volume ${uid} is leaving ${host.name}: cancel that move first`;
}

/**
 * Returns a known volume with `host` as its place. As after a move, its old image (`former`) stays until the VM has run
 * with the new one.
 */
function placedOn({ index, state }: Transaction, volume: VmVolume, host: Host): VmVolume {
  if (volume.place?.hostId === host.id) return volume;
  const { former: _f, missing: _m, usedBytes: _u, ...rest } = withoutPoolMove(volume);
  const former = volume.created && !isLost(state, volume) ? volume.place : undefined;
  const place = { hostId: host.id, host: host.name, since: index };
  return { ...rest, created: true, writer: 0, place, ...(former && { former }) };
}

/**
 * Builds the VM's new list of volumes from the found ones and its mirrors. A found volume that the log does not know
 * replaces the recorded one of the same name, and inherits its snapshots (its `line`).
 */
function draftFound(tx: Transaction, vm: Vm, found: readonly GuestVolume[], host: Host) {
  const replaced: Replacement[] = [];
  const volumes = found.map((one, position): VmVolume => {
    const known = volumeOf(tx.state, one.uid)?.volume;
    // Only a detached volume has a `kind`.
    if (known !== undefined)
      return {
        ...placedOn(tx, 'kind' in known ? toVmVolume(known, one) : renamedVolume(known, one.name), host),
        ...(one.declared && { declared: one.declared }),
      };
    const fresh = newRecord(tx, vm, one, host);
    const old = vmVolumes(vm).find(({ name }) => name === one.name);
    if (old?.created !== true || old.pool !== one.pool || found.some(({ uid }) => uid === old.uid)) return fresh;
    const { keep, protection } = old;
    const next = { ...fresh, line: lineOf(old), ...(keep && { keep }), ...(protection && { protection }) };
    replaced.push({ old, next, oldLine: oldLineAt(tx.index, position) });
    return next;
  });
  const mirrored = vmVolumes(vm).filter(({ name, mirror }) => mirror && !found.some((one) => one.name === name));
  // The order: a new root volume of an image-based VM, the recorded names in their old order, other new volumes, and
  // last the declared ones, which the guest's own configuration asks for.
  const sortKey = ({ name, declared }: VmVolume): number => {
    if (declared !== undefined) return VOLUMES_MAX + 1;
    const position = vmVolumes(vm).findIndex((one) => one.name === name);
    if (position >= 0) return position;
    return name === ROOT_VOLUME && bootOf(vm.spec.source) !== undefined ? -1 : VOLUMES_MAX;
  };
  return { volumes: [...volumes, ...mirrored].sort((a, b) => sortKey(a) - sortKey(b)), replaced };
}

/**
 * Returns the spec's entry for a volume, or an empty list if it needs none. A new entry has no mount point, because the
 * host does not know where the guest has mounted it.
 */
function specOf(vm: Vm, { name, sizeMib, fsType, pool, declared }: VmVolume): Volume | [] {
  if (declared !== undefined || holdsFiles(fsType)) return [];
  const old = volumeSpecs(vm.spec).find((one) => one.name === name);
  const oldPool = vmVolumes(vm).find((one) => one.name === name)?.pool;
  if (old?.fsType === fsType && oldPool === pool && old.sizeMib <= sizeMib) return old;
  return { name, sizeMib, fsType, ...(pool !== DEFAULT_POOL && { pool }) };
}

/** Resolves the difference by giving the VM the found volumes. Recorded volumes that it loses stay as detached ones. */
function keepFound(tx: Transaction, vm: Vm, found: readonly GuestVolume[], host: Host): Verdict {
  const { name } = vm;
  const refuse = (why: string) => no(ERROR_CODES.refused, `VM ${name} cannot keep the found volumes: ${why}`, { name });
  const problem = found.map((one) => takeProblem(tx.state, vm, one, host)).find(Boolean);
  if (problem !== undefined) return refuse(problem);
  const { volumes, replaced } = draftFound(tx, vm, found, host);
  if (volumes.length > VOLUMES_MAX || volumes.some(({ place }) => place?.hostId !== host.id))
    return refuse('its mirrored volumes do not fit with them: detach these first');
  const poolFailure = failureProblem(host, found);
  if (poolFailure !== undefined) return refuse(`${host.name} ${poolFailure}`);
  const moved = volumes.find(({ former, place }) => former !== undefined && place?.since === tx.index);
  if (moved !== undefined && vm.protected === true)
    return refuse(
      `it is protected, and would lose the image on ${moved.former?.host}: first run \`n3xctl vm unprotect ${name}\``,
    );
  const specs = volumes.flatMap((one) => specOf(vm, one));
  const next = withVolumeList(tx, vm, specs, volumes);
  const refusal = bootRefusal(name, next.spec);
  if (refusal !== undefined) return refusal;
  for (const stored of found.flatMap(({ uid }) => tx.state.table('volume').get(uid) ?? [])) tx.delete(stored);
  // With index 0, all replicas go to the replaced volumes.
  detachNewerRounds(tx, 0, replaced);
  if (vm.assignment?.hostId === host.id) {
    tx.put(next);
  } else {
    // Its next start places it where its volumes are.
    const status = withoutProcess(next.status);
    tx.putVmStatus({ ...next, assignment: null }, { ...status, phase: 'stopped', reason: 'NotStarted', message: '' });
  }
  storeReplaced(tx, name, replaced, replacedField(vm));
  const dropped = vmVolumes(vm).filter(({ uid }) => !volumes.some((one) => one.uid === uid));
  for (const volume of dropped) if (!replaced.some(({ old }) => old === volume)) detachOrDelete(tx, vm, volume, true);
  return finishResolution(tx, vm, `keeps the volumes that its guest has used on ${host.name}`, dropped);
}

/**
 * Overrules a volume's move to `host` that the recovery has lost. It sets `since` of the recorded place to the current
 * index, so that this place counts as newer than the image on `host`. A detached volume whose only image is on `host`
 * is placed there instead.
 */
function overruleMove(tx: Transaction, uid: string, host: Host): void {
  const { volume, vm } = volumeOf(tx.state, uid) ?? {};
  if (volume?.place === undefined || volume.place.hostId === host.id) return;
  const place = { ...volume.place, since: tx.index };
  if (vm !== undefined) {
    tx.put({ ...vm, volumes: vmVolumes(vm).map((one) => (one.uid === uid ? { ...one, place } : one)) });
  } else if ('kind' in volume) {
    const { missing: _m, former: _f, ...stored } = volume;
    const isOnlyThere = isLost(tx.state, volume) && (volume.moving ?? volume.deleting) === undefined;
    tx.put(isOnlyThere ? { ...stored, ...placedOn(tx, volume, host) } : { ...volume, place });
  }
}

/**
 * Resolves the difference by keeping the recorded volumes. Found volumes that the log does not know become detached
 * ones.
 */
function keepRecorded(tx: Transaction, vm: Vm, found: readonly GuestVolume[], host: Host | undefined): Verdict {
  // Refuse if a recorded volume is lost, because it had moved to the host where it was found.
  const moved = vmVolumes(vm).find(
    (one) => isLost(tx.state, one) && one.place?.host !== host?.name && found.some(({ uid }) => uid === one.uid),
  );
  if (moved !== undefined && host !== undefined) {
    const message = `only ${host.name} still has volume ${moved.name} of VM ${vm.name}: use --keep found`;
    return no(ERROR_CODES.refused, message, { name: vm.name });
  }
  tx.put({ ...vm, generation: vm.generation + 1 });
  if (host !== undefined) for (const { uid } of found) overruleMove(tx, uid, host);
  const unknown = found.filter(({ uid }) => volumeOf(tx.state, uid) === undefined);
  const unrecorded = host === undefined ? [] : unknown.map((one) => newRecord(tx, vm, one, host));
  for (const volume of unrecorded) {
    tx.put<StoredVolume>({
      ...volume,
      kind: 'volume',
      formerVm: vm.name,
      replaced: replacedField(vm),
      createdAtMs: tx.atMs,
      modifiedIndex: tx.index,
    });
  }
  return finishResolution(tx, vm, 'keeps its recorded volumes', unrecorded);
}

/**
 * Records the event of a resolution. The result's `kept` lists the volumes that the VM gives up and that stay detached.
 */
function finishResolution(tx: Transaction, vm: Vm, what: string, givenUp: readonly VmVolume[]): Verdict {
  const kept = givenUp.filter(({ created }) => created).map(({ uid }) => uid);
  const rest = kept.length === 0 ? '' : `; the other data stays as ${kept.join(', ')}`;
  tx.event(aboutVm(vm.name), 'VolumesResolved', `${what}${rest}`);
  return done({ kept: kept.join(',') });
}

/** Refuses if a guest of the VM may still be writing to the volumes that the VM is to give up. */
function mayRunRefusal(
  state: ClusterState,
  vm: Vm,
  foundHost: Host | undefined,
  keepsRecord: boolean,
): Verdict | undefined {
  const { name, status, lostGeneration = 0 } = vm;
  const refuse = (why: string) => no(ERROR_CODES.refused, `VM ${name} ${why}`, { name });
  const assignedHost = state.host(vm.assignment?.hostId);
  const unreachableName = [assignedHost, foundHost].find((host) => host?.reachable === false)?.name;
  if (unreachableName !== undefined)
    return refuse(
      `may run on ${unreachableName}: bring that host back, or run \`n3xctl host delete ${unreachableName}\` if it is gone`,
    );
  // Whether the assigned host runs the VM from a spec that is newer than the lost changes.
  const runsCurrentSpec =
    assignedHost !== undefined && status.pid !== undefined && status.observedGeneration > lostGeneration;
  // That guest uses the recorded volumes and keeps them, so it may go on running.
  if (keepsRecord && runsCurrentSpec && assignedHost.id !== foundHost?.id) return undefined;
  // Even without a host, it may have a guest where the volumes were found.
  if (vm.power === 'running') return refuse(`may run: stop it first, \`n3xctl vm stop ${name} --wait\``);
  return notStoppedRefusal(state, vm, 'resolved');
}

/** `vmResolveVolumes`. No quota refuses it, because the data is on the disks either way. */
export function applyVmResolveVolumes(tx: Transaction, command: VolumeCommand<'vmResolveVolumes'>): Verdict {
  const { name } = command;
  const before = tx.state.vm(name);
  if (before === undefined) return notFound('vm', name);
  const { foundVolumes, ...vm } = before;
  if (foundVolumes === undefined) return unchanged();
  const host = tx.state.hostByName(foundVolumes.host);
  const refusal =
    staleRequestRefusal('VM', vm, command.ifModifiedIndex) ??
    mayRunRefusal(tx.state, vm, host, command.keep === 'recorded') ??
    busyRefusal(tx.state, vm, 'resolution');
  if (refusal !== undefined) return refusal;
  if (command.keep === 'recorded') return keepRecorded(tx, vm, foundVolumes.volumes, host);
  if (host !== undefined) return keepFound(tx, vm, foundVolumes.volumes, host);
  const message = `the found volumes of VM ${name} are on ${foundVolumes.host}, which has left the cluster: join it again, or use --keep recorded`;
  return no(ERROR_CODES.refused, message, { name });
}
