/**
 * Restores a backup into an existing VM. The job first fills new, detached volumes while the guest keeps running. When
 * they are complete, it stops the VM, and then exchanges the volumes in one log entry. So a job that fails has changed
 * nothing.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { BackupJob, Replaces } from '../../model/backup/backup-job.ts';
import type { Host } from '../../model/host/host.ts';
import { canTakeOver, copyMib, poolEngine } from '../../model/mirror/mirror.ts';
import { withRoom } from '../../model/placement/reservation.ts';
import { bootOf, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { isExcludedFromBackups } from '../../model/volume/protection.ts';
import {
  DEFAULT_POOL,
  holdsFiles,
  lineOf,
  renamedVolume,
  type StoredVolume,
  usedMib,
  type VmVolume,
  volumeUid,
} from '../../model/volume/volume.ts';
import { blockerOf, busyProblem } from '../activity/busy.ts';
import { inForce } from '../in-force.ts';
import { withoutVolumes } from '../mirror/awaited.ts';
import { peerProblem } from '../mirror/fill-problem.ts';
import { dataQuotaRefusal } from '../project/quota.ts';
import { detachNewerRounds } from '../snapshot/failover.ts';
import { newestReplica } from '../snapshot/replicas.ts';
import { oldLineAt, type Replacement, restoreSpaceProblem, storeReplaced, withRestored } from '../snapshot/restore.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { warnNotStopped } from '../vm/ignored-stop.ts';
import { setPower } from '../vm/vm.ts';
import { notStoppedRefusal } from '../volume/quiet.ts';
import type { RestoredVolume } from '../volume/thin.ts';
import { applyVolumeDelete } from '../volume/volume.ts';
import { detachOrDelete, toVmVolume } from '../volume/volumes.ts';
import type { BackupCommand } from './commands.ts';
import { addJob, queueRefusal } from './queue.ts';

/** A volume of a backup. */
type SavedVolume = BackupCommand<'backupRestoreInPlace'>['volumes'][number];

function sameNamedVolume(vm: Vm, { name }: Pick<SavedVolume, 'name'>): VmVolume | undefined {
  return vmVolumes(vm).find((one) => one.name === name);
}

/**
 * Finds a surviving copy (mirror or replica) of a lost volume, and the n3xctl command that continues from it. Undefined
 * if no host has its data.
 */
function survivorOf(state: ClusterState, vm: Vm, volume: VmVolume): { copy: string; command: string } | undefined {
  if (volume.origin !== undefined) return undefined;
  if ([...state.hosts()].some((host) => canTakeOver(volume, host)))
    return { copy: 'mirror', command: `vm start ${vm.name} --wait` };
  return newestReplica(state, vm) && { copy: 'replica', command: `vm failover ${vm.name}` };
}

/** Tells the user what to do about a lost volume that the backup lacks. */
export function lostVolumeText(state: ClusterState, vm: Vm, volume: VmVolume): string {
  const recreate = `\`n3xctl vm recreate-volumes ${vm.name} --volume ${volume.name}\``;
  const survivor = survivorOf(state, vm, volume);
  return survivor === undefined
    ? `its volume ${volume.name} is lost, and not in the backup: run ${recreate}`
    : `its volume ${volume.name} is not in the backup, and only its ${survivor.copy} is left: run \`n3xctl ${survivor.command}\` to keep that data, or ${recreate} to give it up`;
}

/**
 * Returns the volumes that are excluded from backups and that no host has any more. The VM could not start without
 * them, so it gets empty ones.
 */
export function emptiedVolumes(
  state: ClusterState,
  vm: Vm,
  saved: readonly Pick<SavedVolume, 'name'>[],
): SavedVolume[] {
  return vmVolumes(vm)
    .filter((one) => isExcludedFromBackups(one) && one.created && state.host(one.place?.hostId) === undefined)
    .filter((one) => !saved.some(({ name }) => name === one.name) && survivorOf(state, vm, one) === undefined)
    .map((one) => ({ ...one, dataMib: 0 }));
}

/** Why a VM cannot take these volumes on any host. */
function volumesProblem(vm: Vm, saved: readonly SavedVolume[]): string | undefined {
  if (!saved.some((one) => sameNamedVolume(vm, one) !== undefined)) return 'the backup has none of its volumes';
  for (const one of saved) {
    const old = sameNamedVolume(vm, one);
    if (old === undefined) continue;
    const { fsType, madeAs } = old;
    if (fsType !== one.fsType && !(holdsFiles(fsType) && holdsFiles(one.fsType)))
      return `its volume ${one.name} has ${fsType}, but had ${one.fsType} in the backup`;
    // A guest that n3x builds mounts its volumes by label (`madeAs`, or else the name), so the labels must match. This
    // does not concern image-based VMs or declared volumes.
    if ((bootOf(vm.spec.source) ?? old.declared) === undefined && (madeAs ?? one.name) !== (one.madeAs ?? one.name))
      return `its volume ${one.name} has another file system label than in the backup`;
  }
  return undefined;
}

/** Why the VM cannot run with these volumes on this host. */
function placeProblem(state: ClusterState, vm: Vm, saved: readonly SavedVolume[], hostId: number): string | undefined {
  if (vm.moving !== undefined) return 'it is changing hosts';
  if (vm.assignment !== null && vm.assignment.hostId !== hostId)
    return `it is on ${state.host(vm.assignment.hostId)?.name}`;
  const elsewhere = vmVolumes(vm).find(
    ({ name, created, place }) => created && place?.hostId !== hostId && !saved.some((one) => one.name === name),
  );
  return elsewhere && `its volume ${elsewhere.name} is on ${elsewhere.place?.host}, and not in the backup`;
}

/**
 * Returns the pool and the size of the new volume. Volumes never shrink, and the backup of a DRBD device fits into a
 * volume of the same size.
 */
function poolAndSize(vm: Vm, saved: SavedVolume): Pick<VmVolume, 'pool' | 'sizeMib'> {
  const old = sameNamedVolume(vm, saved);
  const sizeMib =
    old !== undefined && old.fsType !== 'folder' && saved.sizeMib <= copyMib(old) ? old.sizeMib : saved.sizeMib;
  return { pool: (old ?? vmVolumes(vm)[0])?.pool ?? DEFAULT_POOL, sizeMib };
}

/** Why the new volumes would not get their mirrors on this host. */
function mirrorProblem(state: ClusterState, vm: Vm, saved: readonly SavedVolume[], host: Host): string | undefined {
  const losingMirror = saved
    .flatMap((one) => sameNamedVolume(vm, one) ?? [])
    .find(({ mirror, pool }) => mirror !== undefined && poolEngine(host, pool) === undefined);
  if (losingMirror !== undefined) return `its volume ${losingMirror.name} would lose its mirror on ${host.name}`;
  const coming = saved.map((one) => poolAndSize(vm, one));
  return peerProblem(state, host, coming, withoutVolumes(vm, saved));
}

/** Why a host cannot restore these volumes into a VM, with advice for the user. Undefined if it can. */
export function inPlaceProblem(
  state: ClusterState,
  vm: Vm,
  backupVolumes: readonly SavedVolume[],
  host: Host,
): string | undefined {
  const saved = [...backupVolumes, ...emptiedVolumes(state, vm, backupVolumes)];
  const busy = busyProblem(state, vm, 'restore');
  if (busy !== undefined) return vm.deleting ? `${busy}, and leave out --in-place` : busy;
  const currentHost = state.host(vm.assignment?.hostId);
  if (currentHost?.reachable === false)
    return `it may still run on ${currentHost.name}: bring that host back, or run \`n3xctl host delete ${currentHost.name}\` if it is gone`;
  const unsaved = vmVolumes(vm).find(
    (one) => isLost(state, one) && one.place?.hostId !== host.id && !saved.some(({ name }) => name === one.name),
  );
  if (unsaved !== undefined) return `${lostVolumeText(state, vm, unsaved)}, and repeat this`;
  const misfit =
    volumesProblem(vm, saved) ?? placeProblem(state, vm, saved, host.id) ?? mirrorProblem(state, vm, saved, host);
  if (misfit !== undefined) return `${misfit}. With --as, the backup becomes another VM`;
  const keepsData = vmVolumes(vm).some((one) => one.created && one.place?.hostId === host.id && !isLost(state, one));
  const needed = roomInPlace(vm, saved, host).filter(({ sizeMib }) => sizeMib > 0);
  const data = saved.map((one) => ({ ...poolAndSize(vm, one), dataMib: one.dataMib }));
  return restoreSpaceProblem(state, host, needed, data, keepsData);
}

/**
 * Returns the additional pool space that each volume of a backup needs. The unused part of the old volume counts
 * towards the new one.
 */
export function roomInPlace(vm: Vm, saved: readonly SavedVolume[], host: Host): RestoredVolume[] {
  return saved.map((one) => {
    const old = sameNamedVolume(vm, one);
    const { pool, sizeMib } = poolAndSize(vm, one);
    const takenOverMib = old?.created && old.place?.hostId === host.id ? old.sizeMib - usedMib(old) : 0;
    return { pool, sizeMib: sizeMib - takenOverMib, dataMib: one.dataMib };
  });
}

/** Applies `backupRestoreInPlace`: creates the detached volumes and the job that fills them. */
export function applyRestoreInPlace(tx: Transaction, command: BackupCommand<'backupRestoreInPlace'>): Verdict {
  const { name, of, atMs, start } = command;
  const { state, index } = tx;
  const vm = state.vm(name);
  if (vm === undefined) return notFound('vm', name);
  if (state.table('backuptarget').get(of.target) === undefined) return notFound('backuptarget', of.target);
  const host = state.host(command.on);
  const failed = `VM ${name} cannot be restored in place`;
  const problem = host && inPlaceProblem(state, vm, command.volumes, host);
  if (problem !== undefined) return no(ERROR_CODES.refused, `${failed}: ${problem}`, { name });
  // Lost volumes count as freed, because a full quota must not keep a VM from getting back what it had.
  const lostMib = (old: VmVolume | undefined) => (old !== undefined && isLost(state, old) ? old.sizeMib : 0);
  const coming = [...command.volumes, ...emptiedVolumes(state, vm, command.volumes)];
  const diskMib = coming.reduce(
    (sum, one) => sum + poolAndSize(vm, one).sizeMib - lostMib(sameNamedVolume(vm, one)),
    0,
  );
  const refusal = queueRefusal(state, name, host) ?? dataQuotaRefusal(state, name, failed, { adds: { diskMib } });
  if (refusal !== undefined || host === undefined) return refusal ?? unchanged();
  const volumes = coming.map((one, position) => {
    const { uid } = tx.put<StoredVolume>({
      kind: 'volume',
      uid: volumeUid(index, position),
      // A temporary name. With its real name, `VM/NAME` would mean both the old and the new volume.
      name: `restore-${position}`,
      madeAs: one.madeAs ?? one.name,
      fsType: one.fsType,
      ...poolAndSize(vm, one),
      created: true,
      writer: 0,
      origin: { type: 'outside', ...(one.dataMib !== undefined && { dataMib: one.dataMib }) },
      // The volumes after those of the backup are the excluded ones, which start empty.
      ...(position >= command.volumes.length && { origin: { type: 'empty' }, usedBytes: 0 }),
      place: { hostId: host.id, host: host.name, since: index },
      formerVm: name,
      createdAtMs: tx.atMs,
      modifiedIndex: index,
    });
    return { uid, name: one.name };
  });
  const replaces = { name, uid: vm.uid, start, atMs, volumes };
  const empty = volumes.slice(command.volumes.length).map(({ uid }) => uid);
  return done({ job: addJob(tx, host, { type: 'restore', ...of, replaces, ...(empty.length > 0 && { empty }) }).name });
}

/** The VM that a job restores into, unless it was deleted. */
function replacedVm(state: ClusterState, { name, uid }: Replaces): Vm | undefined {
  const vm = state.vm(name);
  return vm?.uid === uid && !vm.deleting ? vm : undefined;
}

/** The state of a restore in place that can continue. */
export interface Exchange {
  readonly vm: Vm;
  /** The new volumes under their own names, in the order of the backup. */
  readonly volumes: readonly StoredVolume[];
  /**
   * The next step. `fill`: a volume still lacks its data. `stop`: the VM must be stopped. `stopping`: the host has yet
   * to confirm the stop. `exchange`: the volumes can be swapped.
   */
  readonly next: 'fill' | 'stop' | 'stopping' | 'exchange';
}

function nextStep(state: ClusterState, vm: Vm, volumes: readonly StoredVolume[]): Exchange['next'] {
  if (volumes.some(({ origin }) => origin !== undefined)) return 'fill';
  if (vm.power === 'running') return 'stop';
  const obstacle = notStoppedRefusal(state, vm, '') ?? blockerOf(state, vm, 'detachment');
  return obstacle === undefined ? 'exchange' : 'stopping';
}

/**
 * Returns the state of a restore in place, or a string that says why it must fail. The VM and the new volumes may have
 * changed since the request.
 */
export function exchangeOf(state: ClusterState, { hostId }: BackupJob, replaces: Replaces): Exchange | string {
  const vm = replacedVm(state, replaces);
  if (vm === undefined) return `VM ${replaces.name} was deleted`;
  const volumes: StoredVolume[] = [];
  for (const { uid, name } of replaces.volumes) {
    const stored = state.table('volume').get(uid);
    if (stored?.place?.hostId !== hostId || (stored.deleting ?? stored.moving ?? stored.replaced) !== undefined)
      return `its new volume ${uid} was moved or deleted`;
    const { pool, sizeMib, fsType } = sameNamedVolume(vm, { name }) ?? stored;
    if (pool !== stored.pool || (sizeMib > stored.sizeMib && fsType !== 'folder'))
      return `volume ${name} has changed meanwhile: try again`;
    volumes.push(renamedVolume(stored, name));
  }
  const problem = volumesProblem(vm, volumes) ?? placeProblem(state, vm, volumes, hostId);
  if (problem !== undefined) return `VM ${vm.name} has changed meanwhile, and now ${problem}`;
  return { vm, volumes, next: nextStep(state, vm, volumes) };
}

/**
 * Gives a stopped VM its new volumes. Each continues the history (`line`) of the volume that it replaces. Returns the
 * uids of the old volumes that are kept.
 */
export function exchangeVolumes(
  tx: Transaction,
  { backup, target }: BackupJob,
  { atMs }: Replaces,
  exchange: Exchange,
): string[] {
  const { vm, volumes } = exchange;
  const replaced: Replacement[] = [];
  for (const [position, stored] of volumes.entries()) {
    const old = sameNamedVolume(vm, stored);
    if (old === undefined) {
      tx.put(stored);
      continue;
    }
    tx.delete(stored);
    const { name, keep = false, protection, declared } = old;
    const next = {
      ...toVmVolume(stored, { name, keep }),
      line: lineOf(old),
      ...(protection && { protection }),
      ...(declared && { declared }),
    };
    replaced.push({ old, next, oldLine: oldLineAt(tx.index, position) });
  }
  // The VM's replicas ("rounds") have the old data, so they go to the old volumes.
  detachNewerRounds(tx, 0, replaced);
  const source = target !== undefined && inForce(tx.state, 9) && { restoredBackup: { target, atMs } };
  tx.put({ ...withRestored(vm, replaced), ...(backup && { restoredFrom: backup, ...source }) });
  for (const { old } of replaced) if (!old.created) detachOrDelete(tx, vm, old, false);
  const withData = replaced.filter(({ old }) => old.created);
  return storeReplaced(tx, vm.name, withData, { by: 'restore', afterMs: atMs });
}

/** Whether a volume has only its record: its host has left the cluster, or does not find it. */
export function isLost(state: ClusterState, { missing, place }: VmVolume): boolean {
  return missing === true || (place !== undefined && state.host(place.hostId) === undefined);
}

/** Tells the user which of the old volumes with these uids are kept, and which are lost. */
export function keptText(state: ClusterState, uids: readonly string[]): string {
  const volumes = uids.flatMap((uid) => state.table('volume').get(uid) ?? []);
  const lost = volumes.filter((one) => isLost(state, one)).map(({ uid }) => uid);
  const kept = uids.filter((uid) => !lost.includes(uid));
  const vm = state.vm(volumes[0]?.formerVm);
  // The disk or its host may come back, so the protection covers a lost volume too.
  const unprotectAdvice = vm?.protected ? `between \`n3xctl vm unprotect ${vm.name}\` and \`vm protect\`, ` : '';
  const parts = [
    kept.length > 0 && `its previous volumes are kept as ${kept.join(', ')}`,
    lost.length > 0 &&
      `${unprotectAdvice}\`n3xctl volume delete\` frees the space and quota of the lost ${lost.join(', ')}`,
  ];
  return parts.filter(Boolean).join('; ') || 'it had no data before';
}

/**
 * Finishes a restore in place. After a failure, deletes the new volumes and restarts the VM if the job has stopped it.
 * After a success, starts the VM if that was requested.
 */
export function endInPlace(tx: Transaction, replaces: Replaces, ok: boolean): void {
  if (!ok) for (const { uid } of replaces.volumes) applyVolumeDelete(tx, { type: 'volumeDelete', uid });
  const vm = replacedVm(tx.state, replaces);
  if (vm === undefined) return;
  if (!ok && replaces.hasStopped) warnNotStopped(tx, vm, 'restore');
  if (ok ? replaces.start : replaces.hasStopped) setPower(tx, vm, 'running');
  // A VM that stays stopped no longer needs the vCPUs and memory that were kept for its start.
  else if (vm.room === 'kept') tx.put(withRoom(vm));
  else if (ok && vm.assignment === null)
    tx.putVmStatus(vm, { ...vm.status, phase: 'stopped', reason: 'NotStarted', message: '' });
}
