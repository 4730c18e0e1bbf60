/**
 * Removes the hosts from a state that is restored after all hosts were lost. The spare is the machine that continues
 * the cluster.
 *
 * Each VM keeps its power setting, and its volumes wait for a backup. So no VM starts empty, no set replaces a member,
 * and the state itself says what a repeated restore has left to do.
 */

import { assert } from '../base/assert.ts';
import { firstFew } from '../base/first-few.ts';
import { lastBackupsIn, recordFound } from '../machine/backup/found.ts';
import { endJob } from '../machine/backup/progress.ts';
import { activeJobs } from '../machine/backup/queue.ts';
import { noteTemplates, savedTemplates } from '../machine/backup/templates.ts';
import { applyHostRemoved } from '../machine/host/leave.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Transaction } from '../machine/state/transaction.ts';
import { removeVm } from '../machine/vm/vm.ts';
import { unsettleVolumes, withVolumes } from '../machine/volume/volumes.ts';
import { type BackupTarget, serverOf, type TargetSettings } from '../model/backup/backup-target.ts';
import type { StoredBackup } from '../model/backup/stored-backup.ts';
import type { Host } from '../model/host/host.ts';
import { canTakeOver } from '../model/mirror/mirror.ts';
import { withoutMove } from '../model/move/move.ts';
import { type Vm, vmVolumes, withoutProcess } from '../model/vm/vm.ts';
import { isExcludedFromBackups } from '../model/volume/protection.ts';
import { leavesDataBehind } from '../model/volume/vm-data.ts';
import { type VmVolume, withoutPoolMove } from '../model/volume/volume.ts';

/** Maximum number of objects that a note names. */
const NAMED_MAX = 12;

/**
 * The machine that continues the cluster. Its id is 0, unless it has the disks of a former host and so takes that
 * host's id.
 */
export type Spare = Pick<Host, 'id' | 'name' | 'settings'>;

/**
 * Whether the volume's data is lost: it was created, is not on the spare, and has no mirror that the spare can take
 * over.
 */
function isDataLost(spare: Spare, volume: VmVolume): boolean {
  return volume.created && volume.place?.hostId !== spare.id && !canTakeOver(volume, spare);
}

/**
 * Returns the volume's record without the fields that describe its lost image. Also deletes the record of its mirror.
 */
function forgetImage<T extends VmVolume>(tx: Transaction, volume: T) {
  const { mirror, former: _f, usedBytes: _u, missing: _m, growing: _g, problem: _p, ...rest } = withoutPoolMove(volume);
  const record = tx.state.table('mirror').get(mirror?.name);
  if (record !== undefined) tx.delete(record);
  return rest;
}

/**
 * Unassigns a VM, and marks its lost volumes as waiting for a backup. A VM that was being deleted is removed instead.
 */
function awaitBackup(tx: Transaction, spare: Spare, vm: Vm): void {
  if (vm.deleting) {
    removeVm(tx, vm);
    return;
  }
  const {
    takenFrom: _t,
    leaseEndedAtMs: _l,
    failsOverFrom: _f,
    replication: _r,
    standbyHosts: _s,
    stoppedOn: _o,
    decision: _d,
    ...kept
  } = withoutMove(vm);
  // The origin `outside` makes a volume wait for its data from a backup.
  const volumes = vmVolumes(vm).map(
    (one): VmVolume => (isDataLost(spare, one) ? { ...forgetImage(tx, one), origin: { type: 'outside' } } : one),
  );
  const status = withoutProcess(vm.status);
  // A VM with disks that no backup has stays stopped, because a start would create empty ones.
  const power = leavesDataBehind(vm) ? 'stopped' : vm.power;
  const phase = leavesDataBehind(vm) ? 'lost' : power === 'running' ? 'pending' : 'stopped';
  tx.putVmStatus(
    { ...unsettleVolumes(withVolumes(kept, volumes)), power, assignment: null, generation: vm.generation + 1 },
    { ...status, phase, reason: 'HostRemoved', message: 'its host was lost with the cluster' },
  );
}

/**
 * Updates the lost volumes that have no VM. Returns the names and uids of those that a user has kept: their records
 * stay, in case their host returns. The records of the others are deleted.
 */
function loseDetached(tx: Transaction, spare: Spare): string[] {
  const kept: string[] = [];
  for (const volume of [...tx.state.table('volume').all()]) {
    // Handle a volume only if its data is lost, or it is being deleted on a lost host.
    if (!isDataLost(spare, volume) && !(volume.deleting && volume.place?.hostId !== spare.id)) continue;
    const record = tx.put(forgetImage(tx, volume));
    if ((volume.deleting ?? volume.replaced ?? volume.origin) !== undefined) tx.delete(record);
    else kept.push(`${volume.name} (${volume.uid})`);
  }
  return kept;
}

/**
 * Deletes the snapshots that the spare does not hold and that no volume has as its origin. Returns the names of the VMs
 * that lose snapshots of their users or schedules.
 */
function loseSnapshots(tx: Transaction, spare: Spare): string[] {
  const volumes = [...[...tx.state.vms()].flatMap(vmVolumes), ...tx.state.table('volume').all()];
  const needed = new Set(volumes.flatMap(({ origin }) => (origin?.type === 'snapshot' ? origin.snapshot : [])));
  const lost = [...tx.state.table('snapshot').all()].filter(
    ({ id, holders }) => !needed.has(id) && !holders.some(({ hostId }) => hostId === spare.id),
  );
  for (const snapshot of lost) tx.delete(snapshot);
  return [...new Set(lost.flatMap(({ purpose, vm }) => (purpose === 'user' || purpose === 'schedule' ? vm : [])))];
}

/**
 * Removes `hosts` from the cluster. The spare keeps getting the secrets addressed to its name, which may include the
 * key of a backup target.
 */
function removeHosts(tx: Transaction, spare: Spare, hosts: readonly Host[]): void {
  const deliveriesByName = [...tx.state.table('secret').all()].flatMap(({ name, hosts: to }) =>
    to === 'all' ? [] : { name, to },
  );
  for (const host of hosts) {
    tx.put({ ...host, membership: 'leaving' });
    assert(applyHostRemoved(tx, { type: 'hostRemoved', hostId: host.id }).ok, 'a host without VMs can be removed');
  }
  for (const { name, to } of deliveriesByName) {
    const secret = tx.state.table('secret').get(name);
    if (secret === undefined || !to.includes(spare.name)) continue;
    tx.put({
      ...secret,
      hosts: [spare.name],
      droppedHosts: secret.droppedHosts?.filter((one) => one !== spare.name) ?? [],
    });
  }
}

/** Returns one note that lists the first of `names`, or no note if there are no names. */
export function noteOn(names: readonly string[], text: (list: string) => string): string[] {
  return names.length === 0 ? [] : [text(firstFew(names, NAMED_MAX))];
}

/** Removes all hosts but the spare. Returns notes about what no backup brings back. */
export function giveUpHosts(tx: Transaction, spare: Spare): string[] {
  const { state } = tx;
  // These jobs may have succeeded after the state was stored, so none counts as a failure of a VM or a schedule. Only a
  // job that creates a VM or replaces its data is ended as failed. The others are deleted.
  for (const { schedule: _, ...job } of activeJobs(state)) {
    if ((job.creates ?? job.replaces) === undefined) tx.delete(job);
    else endJob(tx, job, { ok: false, message: 'the cluster was lost' });
  }
  // Forget the volumes that a guest was found to use on a lost host.
  for (const { foundVolumes, ...vm } of [...state.vms()])
    if (foundVolumes !== undefined && state.hostByName(foundVolumes.host)?.id !== spare.id) tx.put(vm);
  const vms = [...state.vms()].filter(({ assignment }) => assignment?.hostId !== spare.id);
  const mirrored = vms.filter((vm) => vmVolumes(vm).some((one) => one.mirror?.peer && isDataLost(spare, one)));
  for (const vm of vms) awaitBackup(tx, spare, vm);
  const disposable = vms.filter(({ spec, volumes }) => spec.disposable && volumes !== undefined);
  // The work that a host was cordoned for has ended with the cluster.
  for (const { cordonedSinceMs: _, drain: __, ...host } of [...state.hosts()]) tx.put(host);
  const hosts = [...state.hosts()].filter(({ id }) => id !== spare.id);
  const excluded = vms.flatMap((vm) =>
    vmVolumes(vm).flatMap((one) =>
      isExcludedFromBackups(one) && isDataLost(spare, one) ? `${vm.name}/${one.name}` : [],
    ),
  );
  const names = (objects: readonly { readonly name: string }[]) => objects.map(({ name }) => name);
  removeHosts(tx, spare, hosts);
  return [
    ...noteOn(names(hosts), (list) => `the hosts ${list} are given up: a reinstalled one joins with a new token`),
    ...noteOn(loseDetached(tx, spare), (list) => `no backup has the detached volumes ${list}`),
    ...noteOn(excluded, (list) => `the volumes ${list} are excluded from backups, and come back empty`),
    ...noteOn(loseSnapshots(tx, spare), (list) => `no backup has the snapshots of ${list}`),
    ...noteOn(
      names(vms.filter(leavesDataBehind)),
      (list) => `no backup has the disks that the Nix code of ${list} declares`,
    ),
    ...noteOn(names(disposable), (list) => `the disposable VMs ${list} get empty volumes, as after a failover`),
    ...noteOn(names(mirrored), (list) => `the volumes of ${list} come back once two hosts have their DRBD pool`),
  ];
}

/** A backup repository, as the spare reaches it. */
export interface RepositorySource {
  readonly settings: TargetSettings;
  /**
   * A public key that is derived from the repository. It identifies the repository even if that has moved to another
   * address.
   */
  readonly recipient: string;
  /** The backups of VMs in it. */
  readonly stored: readonly StoredBackup[];
  /** The backups of templates (images made from VMs) in it. */
  readonly templates?: readonly StoredBackup[] | undefined;
}

/** Finds the backup target of a repository: by address, else by recipient, else the only target. */
function targetFor(state: ClusterState, { settings, recipient }: RepositorySource): BackupTarget | undefined {
  const all = [...state.table('backuptarget').all()];
  const found = all.find((one) => one.settings.repository === settings.repository);
  return found ?? all.find((one) => one.recipient === recipient) ?? (all.length === 1 ? all[0] : undefined);
}

/**
 * Returns the target's settings with the repository address from `given`, the settings that the spare uses. The files
 * in `given` exist only on the spare, so the target keeps its own. It takes the login from `given` only if the
 * repository is on a different server.
 */
function mergedSettings({ settings: own }: BackupTarget, given: TargetSettings): TargetSettings {
  const { keyFile: _, ...login } = given;
  const { repository } = login;
  return serverOf(own.repository) === serverOf(repository)
    ? { ...own, repository }
    : { ...login, ...(own.keyFile !== undefined && { keyFile: own.keyFile }) };
}

/** Notes on the images that only the lost hosts had. Call this after {@link adoptTarget}. */
export function imageNotes(state: ClusterState): string[] {
  const lost = [...state.table('image').all()].filter(({ copies }) => !copies.some(({ hostId }) => state.host(hostId)));
  const lostNames = (isSaved: boolean) =>
    lost.flatMap(({ name, backups }) => (isSaved === (backups !== undefined) ? name : []));
  return [
    ...noteOn(lostNames(true), (list) => `the templates ${list} come back from their backups`),
    ...noteOn(lostNames(false), (list) => `no backup has the images ${list}: add them again before you create VMs`),
  ];
}

/**
 * Points the repository's backup target to the address at which the spare reaches it, or adds a target. Returns the
 * target's name.
 */
export function adoptTarget(tx: Transaction, source: RepositorySource): string {
  const name = `restored-${(tx.state.cluster?.recoveries?.length ?? 0) + 1}`;
  const added: BackupTarget = {
    kind: 'backuptarget',
    name,
    settings: source.settings,
    createdAtMs: tx.atMs,
    modifiedIndex: tx.index,
  };
  // No target has a state of the new cluster yet. A rotation does not go on, because this may be a drill, and the
  // repository that of a living cluster.
  for (const { state: _, ...target } of [...tx.state.table('backuptarget').all()]) {
    if (target.keys !== undefined) {
      const { retiring: _retiring, ...keys } = target.keys;
      target.keys = keys;
    }
    tx.put(target);
  }
  const known = targetFor(tx.state, source) ?? added;
  const target = tx.put({ ...known, settings: mergedSettings(known, source.settings) }).name;
  noteTemplates(tx, target, savedTemplates(tx.state, source.templates ?? []));
  // The restored state may lack the last backups: a state is stored before its own backup is recorded, and it records no
  // copies.
  const own = lastBackupsIn(tx.state, source.stored).filter(({ isSource }) => isSource === undefined);
  recordFound(tx, target, own);
  return target;
}
