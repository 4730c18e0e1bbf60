/**
 * Evaluates the listing of a backup repository: which cluster made a backup, which backup is the newest, and what a
 * prune deletes. A "step" is a partial upload of an unfinished backup, and has `isWhole` false. A backup's `order` is
 * the log index of its job. A copy in a second target names its `original`.
 */
import { type BackupSchedule, targetsOf } from '../../model/backup/backup-schedule.ts';
import { idsOf, type StoredBackup } from '../../model/backup/stored-backup.ts';
import { isLostIndex } from '../../model/cluster/cluster.ts';
import { retained } from '../../model/snapshot/retention.ts';
import { DEFAULT_PROJECT, projectOf } from '../../model/vm/vm-name.ts';
import type { ClusterState } from '../state/state.ts';
import { activeJobs } from './queue.ts';
import { unfinishedIn } from './unfinished.ts';

/** restic cuts times to whole seconds. */
const SECOND_MS = 1000;

/** Whether this cluster, or its predecessor before a recovery, has made a backup. */
export function isOwn({ cluster }: ClusterState, { clusterId }: StoredBackup): boolean {
  return clusterId === cluster?.id || (cluster?.recoveries ?? []).some((one) => one.fromClusterId === clusterId);
}

/**
 * Whether the state proves that the VM of a backup was deleted: the state has seen the backup made, and lacks that VM.
 * `uids` are those of the state's VMs. A backup without an `order` may be from a time that a recovery has lost.
 */
export function isOfDeletedVm(state: ClusterState, uids: ReadonlySet<string>, backup: StoredBackup): boolean {
  const { vmUid, order } = backup;
  if (!isOwn(state, backup) || vmUid === '' || uids.has(vmUid)) return false;
  return order === undefined ? state.cluster?.recoveries === undefined : !isLostIndex(state.cluster, order);
}

/**
 * Returns a test for whether a backup is of an earlier VM with the name of a present one. A VM that was restored counts
 * as the VM of its backup. `stored` is the whole listing, under the last names.
 */
export function namesakeTest(state: ClusterState, stored: readonly StoredBackup[]): (backup: StoredBackup) => boolean {
  const uidByBackup = new Map(stored.flatMap((one) => idsOf(one).map((id) => [id, one.vmUid])));
  return ({ vm: name, vmUid }) => {
    const vm = state.vm(name);
    return vm !== undefined && ![vm.uid, vm.copyOf?.uid, uidByBackup.get(vm.restoredFrom ?? ''), ''].includes(vmUid);
  };
}

/** Whether a backup is younger than its project. An earlier project with the same name had other members. */
export function isOfCurrentProject(state: ClusterState, { vm, atMs, order }: StoredBackup): boolean {
  if (projectOf(vm) === DEFAULT_PROJECT) return true;
  const project = state.table('project').get(projectOf(vm));
  if (project === undefined) return false;
  // Compare log indexes if either has one. Whichever lacks its index is older than the other.
  if (order !== undefined || project.createdIndex !== undefined) return (order ?? 0) > (project.createdIndex ?? 0);
  return atMs + SECOND_MS > project.createdAtMs;
}

/** Whether no job has found damaged data in the target. */
function isUndamaged(state: ClusterState, target: string): boolean {
  return state.table('backuptarget').get(target)?.unreadable === undefined;
}

/**
 * Sorts backups, newest first. The backups of one cluster are ordered by log index, because a clock may have jumped.
 * Timestamps only decide how different clusters interleave, and order backups without an index. A backup comes before
 * its copy, unless its target is damaged. Two snapshots from a repeated job are sorted alike in every target.
 */
export function newestFirst(state: ClusterState, stored: readonly StoredBackup[]): StoredBackup[] {
  const rank = ({ target, original }: StoredBackup): number =>
    (isUndamaged(state, target) ? 0 : 2) + (original ? 1 : 0);
  const byId = (a: StoredBackup, b: StoredBackup): number => {
    const one = a.original ?? a.id;
    const other = b.original ?? b.id;
    return Number(one > other) - Number(one < other);
  };
  const byClock = stored.toSorted((a, b) => b.atMs - a.atMs || rank(a) - rank(b) || byId(a, b));
  const clusterKeyOf = (one: StoredBackup): string => (isOwn(state, one) ? '' : one.clusterId);
  const byCluster = Map.groupBy(byClock, clusterKeyOf);
  // Each cluster keeps the positions that the clock gave to its backups, but fills them in the order of its log.
  for (const ofCluster of byCluster.values()) ofCluster.sort((a, b) => (b.order ?? 0) - (a.order ?? 0)).reverse();
  return byClock.flatMap((one) => byCluster.get(clusterKeyOf(one))?.pop() ?? []);
}

/**
 * Returns the backups with `vm` set to the last known name of their VM: its current name, or else the name in its
 * newest backup. `stored` must be sorted newest first.
 */
export function underLastNames(state: ClusterState, stored: readonly StoredBackup[]): StoredBackup[] {
  const names = new Map([...state.vms()].map(({ uid, name }) => [`/${projectOf(name)}/${uid}`, name]));
  return stored.map((backup) => {
    const key = `${isOwn(state, backup) ? '' : backup.clusterId}/${projectOf(backup.vm)}/${backup.vmUid}`;
    const vm = names.get(key) ?? backup.vm;
    if (backup.vmUid !== '') names.set(key, vm);
    return { ...backup, vm };
  });
}

/**
 * Picks the backup that a VM name refers to. `named` holds the backups with that name, newest first. The VM that has
 * the name now is preferred, because a deleted VM that had the name before a rename may have a newer backup.
 */
export function meantByName(state: ClusterState, named: readonly StoredBackup[]): StoredBackup | undefined {
  return named.find(({ vm, vmUid }) => state.vm(vm)?.uid === vmUid) ?? named[0];
}

/**
 * Whether the cluster's state proves that a backup (or its original) is the newest of its VM, whatever the targets in
 * `unlistedTargets` contain, which were not listed. Once a target's last good backup is deleted, the state knows
 * nothing about that target. A recovery may have lost the record of a later backup.
 */
export function isLastGood(state: ClusterState, backup: StoredBackup, unlistedTargets: readonly string[]): boolean {
  const { vm, order = 0 } = backup;
  const good = state.vm(vm)?.backups?.good ?? [];
  if (!idsOf(backup).includes(good[0]?.id ?? '')) return false;
  const schedules = [...state.table('backupschedule').all()].filter(({ name }) => projectOf(name) === projectOf(vm));
  const isKnown = (name: string): boolean => good.some(({ target }) => target === name);
  // Whether the state has a last good backup for each way by which backups reach this target.
  const isAccountedFor = (name: string): boolean => {
    const writers = schedules.filter(({ settings }) => targetsOf(settings).includes(name));
    return writers.length > 0 ? writers.every(({ settings }) => isKnown(settings.target)) : isKnown(name);
  };
  if (!unlistedTargets.every(isAccountedFor)) return false;
  return (state.cluster?.recoveries ?? []).every(({ index }) => index < order);
}

/** Whether this schedule has made a backup, and not an earlier one with its name. */
function isMadeBy({ name, createdIndex, createdAtMs, settings }: BackupSchedule, backup: StoredBackup): boolean {
  if (backup.schedule !== name || !targetsOf(settings).includes(backup.target)) return false;
  if (backup.scheduleIndex !== createdIndex) return false;
  return createdIndex !== undefined || backup.atMs + SECOND_MS > createdAtMs;
}

/** Returns the complete backups that a schedule has made, and their copies. `own` holds the backups of this cluster. */
export function madeBy(schedule: BackupSchedule, own: readonly StoredBackup[]): StoredBackup[] {
  return own.filter((backup) => backup.isWhole && isMadeBy(schedule, backup));
}

/** Whether a log proves that `one` was made after `other`. A backup that a merge has brought may be of any age. */
function isLater(one: StoredBackup, other: StoredBackup): boolean {
  return (one.order ?? 0) > (other.order ?? 0) && (one.merge === undefined || one.merge.index === other.merge?.index);
}

/**
 * Returns the backups that a schedule's retention keeps. `made` and the result are sorted newest first. Retention
 * applies to each VM separately, and always keeps its last backup.
 *
 * The other backups of a deleted VM expire as if it were still being backed up. The later backups of another VM stand
 * in for the missing ones, so that neither a wrong clock nor an outage deletes anything.
 */
export function keptBy(
  state: ClusterState,
  { settings, agingIndex }: BackupSchedule,
  made: readonly StoredBackup[],
): StoredBackup[] {
  const existingUids = new Set([...state.vms()].map(({ uid }) => uid));
  const byVm = [...Map.groupBy(made, ({ vmUid }) => vmUid).values()];
  // The backups after `last` of the VM that has the largest number of them.
  const laterThan = (last: StoredBackup): StoredBackup[] =>
    byVm.map((ofVm) => ofVm.filter((one) => isLater(one, last))).sort((a, b) => b.length - a.length)[0] ?? [];
  const kept = new Set<StoredBackup>();
  for (const ofVm of byVm) {
    const [last] = ofVm;
    if (last === undefined) continue;
    // A deleted VM without a backup since the schedule's `agingIndex` keeps what it has.
    const isAging = last.merge?.isAging ?? (agingIndex !== undefined && (last.order ?? 0) >= agingIndex);
    const expiresAsDeleted = ofVm.length > 1 && !existingUids.has(last.vmUid) && isAging;
    const wanted = retained(settings.keep, expiresAsDeleted ? [...laterThan(last), ...ofVm] : ofVm);
    for (const backup of ofVm) if (backup === ofVm[0] || wanted.has(backup)) kept.add(backup);
  }
  return made.filter((backup) => kept.has(backup));
}

/** The ids of the backups that stay whatever their age: the last good ones, and any backup that a job waits to read. */
function inUse(state: ClusterState): Set<string> {
  const good = [...state.vms()].flatMap(({ backups }) => backups?.good.map(({ id }) => id) ?? []);
  return new Set([...good, ...activeJobs(state).flatMap(({ backup }) => backup ?? [])]);
}

/**
 * Returns the steps that the next backup of their VM can reuse: those of the VM's latest snapshot, unless a good backup
 * is at least as new. These steps share one timestamp, and each contains the data of the steps before it. `own` is
 * sorted newest first.
 */
function neededSteps(state: ClusterState, own: readonly StoredBackup[], good: ReadonlySet<string>): Set<StoredBackup> {
  const unfinished = unfinishedIn(state, own[0]?.target ?? '');
  const steps = [...Map.groupBy(own, ({ vmUid }) => vmUid)].flatMap(([vmUid, ofVm]) => {
    const { order = 0 } = ofVm.find(({ isWhole }) => !isWhole) ?? {};
    if (!unfinished.has(vmUid) || ofVm.some((one) => good.has(one.id) && (one.order ?? 0) >= order)) return [];
    return ofVm.filter((one) => !one.isWhole && one.order === order);
  });
  return new Set(steps);
}

/**
 * Returns what a prune deletes: this cluster's leftover steps, and the backups that its schedules no longer keep.
 * `stored` is the complete listing of one target. No backup expires in a damaged target, because an old backup may be
 * the only intact one.
 */
export function expired(state: ClusterState, stored: readonly StoredBackup[]): StoredBackup[] {
  const own = newestFirst(state, stored).filter((backup) => isOwn(state, backup));
  const needed = inUse(state);
  const steps = neededSteps(state, own, needed);
  const toDelete = own.filter((one) => !one.isWhole && !steps.has(one));
  // Keep the backups from a time that a recovery has lost, because nobody knows which retention was in force then.
  for (const { id, order = 0 } of own) if (isLostIndex(state.cluster, order)) needed.add(id);
  for (const schedule of state.table('backupschedule').all()) {
    const made = madeBy(schedule, own).filter(({ target }) => isUndamaged(state, target));
    // The copy of a damaged backup may lack data too.
    if (made.length === 0 || !isUndamaged(state, schedule.settings.target)) continue;
    const kept = new Set(keptBy(state, schedule, made));
    toDelete.push(...made.filter((backup) => !kept.has(backup) && !needed.has(backup.id)));
  }
  return toDelete;
}

/**
 * Returns the last good backups that are missing from `stored`, the complete listing of a target. Something other than
 * n3x has deleted them.
 */
export function vanished(
  state: ClusterState,
  target: string,
  stored: readonly StoredBackup[],
): { vm: string; backup: string }[] {
  const listedIds = new Set(stored.map(({ id }) => id));
  return [...state.vms()].flatMap(({ name, backups }) =>
    (backups?.good ?? []).flatMap((one) =>
      one.target === target && !listedIds.has(one.id) ? { vm: name, backup: one.id } : [],
    ),
  );
}
