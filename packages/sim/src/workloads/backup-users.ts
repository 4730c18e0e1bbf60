/**
 * Draws the requests of simulated users of backups. The users decide by the state of one host, which may be outdated.
 */
import type { Random } from '@n3x/core/base/random';
import { isOwn, newestFirst } from '@n3x/core/machine/backup/stored';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isActive, type Manifest } from '@n3x/core/model/backup/backup-job';
import type { StoredBackup } from '@n3x/core/model/backup/stored-backup';
import type { Retention } from '@n3x/core/model/snapshot/retention';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { Repository } from '../world/repository.ts';
import type { PickRandom } from './asker.ts';

/** Maps each backup target to the name of its schedule. */
export const SCHEDULES = { vault: 'nightly', attic: 'spare' } as const;
/** A target that gets only copies. */
export const OFFSITE = 'offsite';
const RETENTIONS: readonly Retention[] = [{ last: 1 }, { last: 2 }, { days: 2 }];
/** Maximum number of restored VMs. */
const RESTORED_VMS_MAX = 2;

/** What a user looks at for one request. */
export interface View {
  readonly state: ClusterState;
  readonly repository: Repository;
  readonly schedule: string;
  readonly pick: PickRandom;
  readonly random: Random;
  /** Tells the checker which backup a restore by VM name has selected. */
  checkRestoreChoice(backup: StoredBackup): void;
}

/** Draws one kind of request. Returns undefined if no such request is possible now. */
type RequestMaker = (view: View) => Command | undefined;

const anyHost = ({ state, pick }: View): number => pick([...state.hosts()])?.id ?? 1;

/** Returns this cluster's complete backups in the repository, newest first. */
const ownBackups = ({ state, repository }: View): StoredBackup[] =>
  newestFirst(state, [...repository.snapshots.values()]).filter((one) => one.isWhole && isOwn(state, one));

const backupRef = ({ id, target, vm }: StoredBackup) => ({ target, backup: id, vm });

/** Draws a backup or an export of a random VM. */
const save: RequestMaker = ({ state, repository, pick, random }) => {
  const { name = 'db-0', volumes = [] } = pick([...state.vms()]) ?? {};
  // Now and then, a user changes whether the second volume is saved.
  const [, second] = volumes;
  if (second !== undefined && random.below(3) === 0)
    return { type: 'volumeSet', uid: second.uid, changes: { backup: second.protection?.backup === false } };
  if (random.below(4) === 0) return { type: 'backupExport', name };
  return { type: 'backupNow', name, target: repository.name, ...(random.below(4) === 0 ? { full: true } : {}) };
};

/**
 * Restores a new VM from the given backup, or from a file if there is none. If the drawn name is taken, deletes that VM
 * instead.
 */
function restoreAsNew(view: View, volumes: Manifest['volumes'], sourceBackup: StoredBackup | undefined): Command {
  const { state, pick, random } = view;
  const name = `back-${random.below(RESTORED_VMS_MAX)}`;
  if (state.vm(name) !== undefined) return { type: 'vmDelete', name };
  const pools = [...state.hosts()][0]?.settings.pools ?? [];
  const hasMirrors = pools.some(({ mirror }) => mirror !== undefined);
  const volumesWithPools = volumes.map(({ name, sizeMib }) => ({
    name,
    sizeMib,
    ...(hasMirrors && { pool: pick(pools)?.name }),
  }));
  const source = { kind: 'inline', volumes: volumesWithPools };
  const spec = vmSpecSchema.parse({ vcpu: 1, memoryMib: 64, source, ...(hasMirrors && { failover: 'restart' }) });
  // What happens after the restore: the VM starts, stays stopped, or is only tested.
  const after =
    pick(sourceBackup === undefined ? (['start', 'stay'] as const) : (['start', 'stay', 'test'] as const)) ?? 'start';
  const uid = `b${random.below(2 ** 30)}`;
  // A parked VM has its data on a host, but no assignment.
  const isParked = after === 'stay' && !hasMirrors;
  const fields = {
    name,
    uid,
    spec,
    on: anyHost(view),
    labels: [],
    after,
    ...(sourceBackup && { of: backupRef(sourceBackup) }),
  };
  return { type: 'backupRestore', ...fields, ...(isParked && { dataOnly: true }) };
}

/** Restores the newest backup of a random VM as a new VM. */
const restore: RequestMaker = (view) => {
  const all = ownBackups(view);
  const name = view.pick(all)?.vm;
  const newest = all.find(({ vm }) => vm === name);
  if (newest === undefined) return undefined;
  view.checkRestoreChoice(newest);
  return restoreAsNew(view, view.repository.snapshots.get(newest.id)?.volumes ?? [], newest);
};

const restoreInPlace: RequestMaker = (view) => {
  const backup = view.repository.snapshots.get(view.pick(ownBackups(view))?.id ?? '');
  const vm = view.state.vm(backup?.vm);
  if (backup === undefined || vm === undefined) return undefined;
  const on = vm.assignment?.hostId ?? anyHost(view);
  const volumes = backup.volumes.map(({ madeAs, ...one }) => ({ ...one, ...(madeAs && { madeAs }) }));
  return {
    type: 'backupRestoreInPlace',
    name: vm.name,
    on,
    of: backupRef(backup),
    atMs: backup.atMs,
    volumes,
    start: true,
  };
};

const fromFile: RequestMaker = (view) => restoreAsNew(view, [{ name: 'data', sizeMib: 64, fsType: 'ext4' }], undefined);

const verify: RequestMaker = (view) => {
  const backup = view.pick(ownBackups(view));
  if (view.random.below(3) === 0) return { type: 'backupTargetVerify', on: anyHost(view), name: view.repository.name };
  return backup && { type: 'backupVerify', on: anyHost(view), of: backupRef(backup) };
};

/** Deletes one of the four newest backups, which may be a VM's last good backup. */
const remove: RequestMaker = (view) => {
  const backup = view.pick(ownBackups(view).slice(0, 4));
  return backup && { type: 'backupDelete', on: anyHost(view), of: backupRef(backup) };
};

/** A cancelled prune leaves its target as it is, so no user cancels one. */
const cancel: RequestMaker = ({ state, pick }) => {
  const job = pick([...state.table('backup').all()].filter((one) => isActive(one) && one.type !== 'prune'));
  return job && { type: 'backupCancel', job: job.name };
};

const reschedule: RequestMaker = ({ schedule: name, pick, random }) =>
  random.below(2) === 0
    ? { type: 'backupScheduleRemove', name }
    : { type: 'backupScheduleSet', name, changes: { keep: pick(RETENTIONS) ?? {} } };

/**
 * Draws a schedule's settings for copies, verification and test restores. The two schedules may also copy into each
 * other's target.
 */
function maintenanceSettings({ schedule, pick, random }: View) {
  const copyTo = pick(
    schedule === SCHEDULES.vault ? [OFFSITE, OFFSITE, OFFSITE, 'attic'] : ['vault', undefined, undefined],
  );
  return {
    ...(copyTo !== undefined && { copyTo }),
    ...(random.below(2) === 0 && { verifyDays: 3 }),
    ...(random.below(3) === 0 && { testDays: 5 }),
  };
}

const changeMaintenance: RequestMaker = (view) => {
  const changes = { copyTo: null, verifyDays: null, testDays: null, ...maintenanceSettings(view) };
  return { type: 'backupScheduleSet', name: view.schedule, changes };
};

const REQUEST_MAKERS = [
  save,
  save,
  restore,
  restore,
  restore,
  restoreInPlace,
  restoreInPlace,
  fromFile,
  verify,
  remove,
  remove,
  cancel,
  cancel,
  reschedule,
  changeMaintenance,
];

/** Draws the next request. If a target or the schedule is missing, the request adds it. */
export function nextRequest(view: View): Command | undefined {
  const { state, repository, schedule, pick } = view;
  const target = repository.name;
  const name = [target, OFFSITE].find((one) => state.table('backuptarget').get(one) === undefined);
  if (name !== undefined)
    return { type: 'backupTargetAdd', name, settings: { repository: `/${name}`, keyFile: '/key' } };
  if (state.table('backupschedule').get(schedule) !== undefined) return pick(REQUEST_MAKERS)?.(view);
  const settings = {
    target,
    select: {},
    at: ['02:30'],
    timeZone: 'UTC',
    keep: pick(RETENTIONS) ?? {},
    ...maintenanceSettings(view),
  };
  return { type: 'backupScheduleAdd', name: schedule, settings };
}
