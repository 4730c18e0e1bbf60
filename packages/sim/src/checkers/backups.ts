/**
 * Checks that what n3x reports as saved can be restored. It compares the log with the simulated repositories, where a
 * `RepositoryBackup` is one stored backup. A backup is either *whole*, or a *step*: a partial backup from which a later
 * attempt continues.
 *
 * It orders backups by the log indexes of their snapshots, and treats a schedule that is removed and created again as a
 * new one.
 */

import { failuresOf } from '@n3x/core/machine/backup/record';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type BackupJob, isActive } from '@n3x/core/model/backup/backup-job';
import type { Slices } from '@n3x/core/model/backup/backup-target';
import type { StoredBackup } from '@n3x/core/model/backup/stored-backup';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import type { ObjectChange } from '@n3x/core/model/object';
import { snapshotIndex } from '@n3x/core/model/snapshot/snapshot';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { VmVolume } from '@n3x/core/model/volume/volume';
import type { BackupAction, BackupOutcome } from '@n3x/core/ports/backups';
import {
  type ObservedHost,
  type SnapshotEvent,
  Violation,
  type VolumeEvent,
  type WorldObserver,
} from '../world/observer.ts';
import type { Repository, RepositoryBackup } from '../world/repository.ts';
import { rule } from '../world/rule.ts';
import type { RepositoryObserver } from '../world/simulated-backups.ts';
import { checkMaintenance, newestStateIn } from './backup-maintenance.ts';
import { LongBackupChecker } from './long-backups.ts';
import { checkRestoredInPlace } from './restores.ts';
import { checkStateForgotten, checkStateSaved } from './saved-states.ts';

export const BACKUP_THERE = rule('S7 backup-there', {
  summary: 'the last good backup of a VM is whole in its target, with the data of its snapshot',
  promise: 'The backup that the log calls good is whole in its target, with the data of its snapshot.',
  broken:
    'It is missing or has other data. Look at the jobs that deleted from that target, and at the base of the backup.',
  shows: ['clients', 'applies'],
});

export const BACKUP_VOLUMES = rule('S7 backup-volumes', {
  summary: 'a backup has exactly the volumes that are not excluded, and names the others',
  broken: 'It lacks a volume, or has an excluded one. Look at the settings of the volumes when its job was created.',
  shows: ['clients', 'applies'],
});

export const BACKUP_KEPT = rule('S7 backup-kept', {
  summary: 'a backup stays until its user or its own schedule gives it up',
  promise: 'A backup stays until a user deletes it, or the schedule that made it has enough newer ones.',
  broken: 'Nobody asked for this loss. Look at jumps of clocks, and at schedules that were removed and added again.',
  shows: ['clients', 'applies'],
});

export const BACKUP_NEWEST = rule('S7 backup-newest', {
  summary: 'a restore by name takes the newest backup by the order of the log',
  promise: 'A restore by name takes the backup that the log has ordered last.',
  broken: 'It got older data. Look at the wall clocks of the hosts that made both backups.',
  shows: ['clients', 'applies'],
});

export const BACKUP_TOLD = rule('S7 backup-told', {
  summary: 'the end of a backup job says what has really happened',
  promise: 'The end of a job says what has really happened.',
  broken: 'The log and the disks disagree. Look at what the driver answered to the last actions of that job.',
  shows: ['clients', 'applies'],
});

/** One incarnation of a schedule, from its creation to its removal. */
interface ScheduleIncarnation {
  /** The minimum number of backups that its retention has ever kept. */
  minKept: number;
  /** The maximum number of backups that its retention keeps now. */
  maxKept: number;
  /** The log index of its removal. Infinite while it exists. */
  removedIndex: number;
}

/** A job as it was created, and what has been observed about it since. */
interface JobRecord {
  readonly job: BackupJob;
  /** The incarnation of the schedule that created it. Undefined if a user asked for the job. */
  readonly incarnation: ScheduleIncarnation | undefined;
  /** The uids of the volumes in each snapshot that it has had. */
  readonly uids: Map<string, readonly string[]>;
  /** For a copy job, the log index of the newest cluster state in its source when the job was created. */
  readonly stateIndex: number;
  /** Its host kept writing after the log had ended the job. */
  isLate: boolean;
}

/** Watches the repositories and the log. */
export class BackupChecker implements WorldObserver, RepositoryObserver {
  readonly counts = {
    backupsMade: 0,
    backupsFailed: 0,
    backupsExpired: 0,
    backupsRestored: 0,
    restoredInPlace: 0,
    prunesFailed: 0,
    backupsCopied: 0,
    copiesExpired: 0,
    targetsVerified: 0,
    scheduledTests: 0,
    jobsResumed: 0,
    snapshotsRenewed: 0,
    slicesRead: 0,
    stepsKept: 0,
    volumesExcluded: 0,
    restoresBesideOthers: 0,
  };
  readonly longJobs = new LongBackupChecker(this.counts);
  readonly stateForgotten = checkStateForgotten;
  readonly #state: () => ClusterState | undefined;
  readonly #repository: (name: string) => Repository;
  /** The latest incarnation of each schedule, by name. */
  readonly #incarnations = new Map<string, ScheduleIncarnation>();
  readonly #jobs = new Map<string, JobRecord>();
  /**
   * The content of each volume in a snapshot, by snapshot id and volume uid. The simulator represents a content by a
   * number.
   */
  readonly #snapshotContents = new Map<string, ReadonlyMap<string, number>>();
  /** The content that each volume was filled with, by uid. */
  readonly #filled = new Map<string, number>();
  /** The running guests, as `HOST/UID`. */
  readonly #running = new Set<string>();
  /** The uids of all VMs that have ever run. */
  readonly #booted = new Set<string>();
  /** The jobs that have read a whole target, as `JOB/TARGET`. */
  readonly #verified = new Set<string>();
  /** By target, the number of slices that have been read without a gap. A verification reads its target in slices. */
  readonly #slices = new Map<string, number>();
  readonly #succeededJobs = new Set<string>();
  /** All whole backups that this cluster has ever stored, and their copies. */
  readonly #storedBackups: RepositoryBackup[] = [];
  /** The ids of the backups that jobs name: `deleted` for delete jobs, and `read` for all others. */
  readonly #named = { deleted: new Set<string | undefined>(), read: new Set<string | undefined>() };

  constructor(state: () => ClusterState | undefined, repository: (name: string) => Repository) {
    this.#state = state;
    this.#repository = repository;
  }

  snapshot(_host: ObservedHost, event: SnapshotEvent): void {
    if (event.type === 'taken') this.#snapshotContents.set(event.id, event.contents);
  }

  volume(_host: ObservedHost, uid: string, event: VolumeEvent, content: number): void {
    if (event === 'filled') this.#filled.set(uid, content);
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    if (runs) this.#booted.add(uid);
    if (runs) this.#running.add(`${host.name}/${uid}`);
    else this.#running.delete(`${host.name}/${uid}`);
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    this.vm(host, uid, !isFrozen);
  }

  /** The log index of a backup's snapshot, or else of the job that has stored it. */
  indexOf({ job, snapshot }: RepositoryBackup): number {
    return snapshot !== undefined ? snapshotIndex(snapshot) : (this.#jobs.get(job)?.job.index ?? 0);
  }

  /** An entry was applied. */
  applied(changes: readonly ObjectChange[]): void {
    const state = this.#state();
    if (state === undefined) return;
    for (const { kind, name, object, before } of changes) {
      const incarnation = this.#incarnations.get(name);
      if (kind === 'backupschedule' && object === null && incarnation !== undefined)
        incarnation.removedIndex = state.index;
      if (object?.kind === 'backupschedule') {
        const { last = 0, days = 0 } = object.settings.keep;
        // A changed schedule continues its incarnation, and a new one begins another.
        const next = (before && incarnation) || {
          minKept: Number.POSITIVE_INFINITY,
          maxKept: 0,
          removedIndex: Number.POSITIVE_INFINITY,
        };
        this.#incarnations.set(
          name,
          Object.assign(next, { minKept: Math.min(next.minKept, last || 1), maxKept: last + days }),
        );
      }
      if (object?.kind === 'backup') {
        this.#jobChanged(state, object, changes);
        this.longJobs.changed(state, before?.kind === 'backup' ? before : undefined, object);
      }
      if (object?.kind === 'backuptarget' && object.unreadable !== undefined)
        throw new Violation(BACKUP_TOLD, `${name} is sound, but counts as damaged: ${object.unreadable.message}`);
      if (object?.kind === 'vm') this.#checkGood(object);
    }
  }

  #jobChanged(state: ClusterState, job: BackupJob, changes: readonly ObjectChange[]): void {
    this.#trackJob(state, job);
    if (!isActive(job)) this.#checkInPlace(state, job, changes);
    if (job.state === 'done') this.#succeededJobs.add(job.name);
    if (job.state === 'done' && job.type === 'test' && job.schedule !== undefined) this.counts.scheduledTests += 1;
    checkMaintenance(state, job, changes, {
      repository: this.#repository,
      backupsToCover: (schedule) => this.#backupsToCover(schedule),
      stateIndex: this.#jobs.get(job.name)?.stateIndex ?? 0,
      verified: this.#verified,
      booted: this.#booted,
    });
  }

  /**
   * Returns the backups that the schedule's second target must cover: those of successful jobs, unless a user has asked
   * to delete that backup or a later one of the same VM.
   */
  #backupsToCover(schedule: string): RepositoryBackup[] {
    const ofSchedule = this.#storedBackups.filter(
      ({ job }) => this.#jobs.get(job)?.incarnation === this.#incarnations.get(schedule),
    );
    const deleted = ofSchedule.filter(({ id }) => this.#named.deleted.has(id));
    return ofSchedule.filter(
      (one) =>
        this.#succeededJobs.has(one.job) &&
        !deleted.some((other) => other.vmUid === one.vmUid && this.indexOf(other) >= this.indexOf(one)),
    );
  }

  /** Checks that a successful backup of the VM `saved` has also saved the cluster's state, if it had to. */
  #checkState(state: ClusterState, job: BackupJob, saved: Vm | undefined): void {
    if (job.type === 'backup' && job.state === 'done' && saved !== undefined && this.#jobs.has(job.name))
      checkStateSaved(state, job, saved.uid, this.#repository(job.target ?? ''));
  }

  #trackJob(state: ClusterState, job: BackupJob): void {
    const { name, type, backup } = job;
    if (!this.#jobs.has(name)) {
      if (job.saved !== undefined) this.#checkVolumes(state, job, state.vm(job.saved.name)?.volumes ?? []);
      const stateIndex = job.source === undefined ? 0 : newestStateIn(this.#repository(job.source));
      this.#jobs.set(name, {
        job,
        incarnation: this.#incarnations.get(job.schedule ?? ''),
        uids: new Map(),
        stateIndex,
        isLate: false,
      });
      this.#named[type === 'delete' ? 'deleted' : 'read'].add(backup);
    }
    const snapshot = state.table('snapshot').get(job.snapshot);
    if (snapshot !== undefined)
      this.#jobs.get(name)?.uids.set(
        snapshot.id,
        snapshot.parts.map(({ uid }) => uid),
      );
    if (!isActive(job)) this.#checkEnded(state, job);
  }

  /**
   * Checks that a job's snapshot has exactly the volumes that are not excluded, and that the job names the excluded
   * ones.
   */
  #checkVolumes(
    state: ClusterState,
    { name, type, snapshot = '', saved }: BackupJob,
    volumes: readonly VmVolume[],
  ): void {
    const namesOf = (some: readonly { readonly name: string }[] = []): string => some.map((one) => one.name).join();
    const excluded = volumes.filter(({ protection }) => type === 'backup' && protection?.backup === false);
    const snapshotVolumes = namesOf(state.table('snapshot').get(snapshot)?.parts);
    if (
      snapshotVolumes !== namesOf(volumes.filter((one) => !excluded.includes(one))) ||
      namesOf(saved?.excluded) !== namesOf(excluded)
    )
      throw new Violation(BACKUP_VOLUMES, `job ${name} saves [${snapshotVolumes}] of [${namesOf(volumes)}]`);
    if (excluded.length > 0) this.counts.volumesExcluded += 1;
  }

  /** Checks that what an ended job reports is true, and counts the job. */
  #checkEnded(state: ClusterState, job: BackupJob): void {
    const { name, type, backup, target = '' } = job;
    const isDone = job.state === 'done';
    if (type === 'backup') this.counts[isDone ? 'backupsMade' : 'backupsFailed'] += 1;
    if (type === 'prune' && !isDone) this.counts.prunesFailed += 1;
    if (type === 'prune' && isDone) this.#checkPruned(state, name, target);
    if (type === 'delete' && isDone && backup !== undefined && this.#repository(target).snapshots.has(backup))
      throw new Violation(
        BACKUP_TOLD,
        `job ${name} says that backup ${shortId(backup ?? '')} is deleted, but it is there`,
      );
    // Find the VM that the job has saved, and the one that it has created, unless they are gone or being deleted.
    const [saved, created] = [this.#jobs.get(name)?.job.saved, job.creates].map((named) => {
      const vm = state.vm(named?.name);
      return vm?.uid === named?.uid && vm?.deleting === false ? vm : undefined;
    });
    this.#checkState(state, job, saved);
    if (type === 'backup' && !isDone && saved !== undefined && saved.backups?.failure === undefined)
      throw new Violation(BACKUP_TOLD, `job ${name} has failed, and VM ${saved.name} does not say so`);
    if (created?.volumes?.some(({ origin }) => origin?.type === 'outside') === true)
      throw new Violation(BACKUP_TOLD, `job ${name} is ${job.state}, but VM ${created.name} still waits for its data`);
    if (type === 'restore' && isDone) this.counts.backupsRestored += 1;
  }

  /** Checks an ended restore that replaces the volumes of an existing VM. */
  #checkInPlace(state: ClusterState, job: BackupJob, changes: readonly ObjectChange[]): void {
    const { replaces } = job;
    if (replaces === undefined) return;
    const before = changes.find(({ kind, name }) => kind === 'vm' && name === replaces.name)?.before;
    checkRestoredInPlace(job, replaces, {
      state,
      before: before?.kind === 'vm' ? before : undefined,
      saved: this.#storedBackups.find(({ id }) => id === job.backup)?.contents ?? [],
      filled: this.#filled,
      runs: this.#running.has(`${job.host}/${replaces.uid}`),
    });
    if (job.state === 'done') this.counts.restoredInPlace += 1;
  }

  /**
   * Checks that a finished prune has left no unused data. The end of the run is too late for that, because a later
   * expiry has usually removed such data.
   */
  #checkPruned(state: ClusterState, prune: string, target: string): void {
    const activeJobs = [...state.table('backup').all()].filter((job) => job.target === target && isActive(job));
    // Unused data is allowed while the log marks the target as `untidy`, or while another prune is active.
    if (
      state.table('backuptarget').get(target)?.untidy !== undefined ||
      activeJobs.some(({ type }) => type === 'prune')
    )
      return;
    for (const job of this.#repository(target).unused) {
      if (
        this.#jobs.get(job)?.isLate !== false ||
        this.#isUnfinished(job) ||
        activeJobs.some(({ name }) => name === job)
      )
        continue;
      throw new Violation(
        BACKUP_TOLD,
        `job ${prune} says that ${target} is pruned, but it has unused data of job ${job}`,
      );
    }
  }

  /** Whether the log keeps the data of this job for the next backup of its VM. */
  #isUnfinished(name: string): boolean {
    const { target = '', saved } = this.#jobs.get(name)?.job ?? {};
    const state = this.#state();
    const vm = [...(state?.vms() ?? [])].find(({ uid }) => uid === saved?.uid);
    if (vm === undefined || !failuresOf(vm).some((one) => one.target === target)) return false;
    const { unfinished = [] } = state?.table('backuptarget').get(target) ?? {};
    return unfinished.some(({ uid }) => uid === vm.uid);
  }

  /** Checks that each backup which the log calls good for this VM is whole in its target. */
  #checkGood({ name, backups }: Vm): void {
    for (const { target, id } of backups?.good ?? []) {
      if (this.#repository(target).snapshots.get(id)?.isWhole === true) continue;
      throw new Violation(BACKUP_THERE, `the last good backup of VM ${name} is ${shortId(id)}, but ${target} lacks it`);
    }
  }

  /**
   * Called when a job has written data. If that stored a whole backup, checks that it has the contents of its snapshot.
   */
  written(job: string, backup?: RepositoryBackup): void {
    const record = this.#jobs.get(job);
    const currentJob = this.#state()?.table('backup').get(job);
    if (record === undefined) return;
    record.isLate ||= currentJob === undefined || !isActive(currentJob);
    const state = this.#state();
    if (state !== undefined && backup !== undefined)
      this.longJobs.stored(backup, currentJob?.state === 'running' && currentJob.snapshot === backup.snapshot);
    if (backup?.isWhole !== true) return;
    this.#storedBackups.push(backup);
    const { snapshot = '' } = backup;
    const expectedContents = (record.uids.get(snapshot) ?? []).map((uid) =>
      this.#snapshotContents.get(snapshot)?.get(uid),
    );
    if (expectedContents.join() === backup.contents.join()) return;
    throw new Violation(
      BACKUP_THERE,
      `job ${job} stores ${backup.vm} at ${backup.contents}, but its snapshot has ${expectedContents}`,
    );
  }

  copied(copy: RepositoryBackup): void {
    this.#storedBackups.push(copy);
    this.counts.backupsCopied += 1;
  }

  actionEnded({ job, target }: BackupAction, outcome: BackupOutcome): void {
    this.longJobs.answered(job, target?.name ?? '', outcome);
  }

  /**
   * Records that a job has read a slice. One verification job may continue the work of another, so a slice counts if
   * any job has read the slice before it.
   */
  verified(job: string, target: string, { done, total }: Slices): void {
    const read = this.#slices.get(target) ?? 0;
    if (done > read + 1) return;
    this.#slices.set(target, Math.max(read, done));
    if (done < total) return;
    this.#verified.add(`${job}/${target}`);
    this.counts.targetsVerified += 1;
  }

  /**
   * Returns the whole backups in `among` of the VM `vmUid` that have the same target and schedule incarnation as
   * `backup`.
   */
  #siblings(backup: RepositoryBackup, among: Iterable<RepositoryBackup>, vmUid = backup.vmUid): RepositoryBackup[] {
    const incarnation = this.#jobs.get(backup.job)?.incarnation;
    return [...among].filter(
      (one) =>
        one.isWhole &&
        one.vmUid === vmUid &&
        one.target === backup.target &&
        this.#jobs.get(one.job)?.incarnation === incarnation,
    );
  }

  /** Checks that a job was allowed to delete `backup`. */
  forgotten(job: string, backup: RepositoryBackup): void {
    const wrong = (why: string) => new Violation(BACKUP_KEPT, `job ${job} deletes ${shortId(backup.id)}, ${why}`);
    if (backup.job === '') throw wrong('which another cluster has stored');
    for (const vm of this.#state()?.vms() ?? []) this.#checkGood(vm);
    const state = this.#state();
    if (state !== undefined && !backup.isWhole) this.longJobs.forgotten(state, job, backup);
    if (!backup.isWhole || this.#named.deleted.has(backup.id)) return;
    const incarnation = this.#jobs.get(backup.job)?.incarnation;
    if (incarnation === undefined) throw wrong('which a user has asked for');
    if (incarnation.removedIndex < (this.#jobs.get(job)?.job.index ?? 0)) throw wrong('whose schedule was removed');
    const index = this.indexOf(backup);
    const newer = this.#siblings(backup, this.#storedBackups).filter(
      (one) => one !== backup && this.indexOf(one) >= index,
    );
    if (newer.length === 0) throw wrong(`the last one of ${backup.vm} in ${backup.target}`);
    if (newer.length + this.#runsSinceBackup(backup, this.#storedBackups, index) < incarnation.minKept)
      throw wrong(`but only ${newer.length} are newer, and its schedule keeps ${incarnation.minKept}`);
    // Only a copy in a second target has an `original`.
    this.counts[backup.original === undefined ? 'backupsExpired' : 'copiesExpired'] += 1;
  }

  /**
   * For the backup of a deleted VM, returns how often its schedule has run after `index`. Returns 0 if the VM still
   * exists.
   */
  #runsSinceBackup(backup: RepositoryBackup, among: readonly RepositoryBackup[], index: number): number {
    if ([...(this.#state()?.vms() ?? [])].some(({ uid }) => uid === backup.vmUid)) return 0;
    const later = among.filter((one) => one.vmUid !== backup.vmUid && this.indexOf(one) > index);
    return Math.max(0, ...later.map(({ vmUid }) => this.#siblings(backup, later, vmUid).length));
  }

  /** Checks that a restore by VM name has chosen the newest backup. */
  checkRestoreChoice(chosen: StoredBackup, repository: Repository): void {
    const candidates = [...repository.snapshots.values()].filter(
      ({ vm, job, isWhole }) => vm === chosen.vm && job !== '' && isWhole,
    );
    const index = Math.max(...candidates.flatMap((one) => (one.id === chosen.id ? this.indexOf(one) : [])));
    const newer = candidates.find((one) => this.indexOf(one) > index);
    if (newer === undefined) return;
    throw new Violation(
      BACKUP_NEWEST,
      `a restore of ${chosen.vm} takes ${shortId(chosen.id)}, but ${shortId(newer.id)} is newer`,
    );
  }

  /**
   * Reports what is left over in a repository: unused data, partial backups, or too many backups. It ignores jobs whose
   * host kept writing after their end, which may have been after the last prune. It also ignores backups that a job has
   * read, because expiry may have spared them.
   */
  whyNotTidy({ name, snapshots, unused }: Repository): string | undefined {
    const isOnTime = (job: string): boolean => this.#jobs.get(job)?.isLate === false && !this.#isUnfinished(job);
    const leakingJob = [...unused].find(isOnTime);
    if (leakingJob !== undefined) return `${name} still has unused data of job ${leakingJob}`;
    const candidates = [...snapshots.values()].filter(({ job, id }) => isOnTime(job) && !this.#named.read.has(id));
    for (const backup of candidates) {
      if (!backup.isWhole) return `${name} still has a step of job ${backup.job}`;
      const incarnation = this.#jobs.get(backup.job)?.incarnation;
      if (incarnation?.removedIndex !== Number.POSITIVE_INFINITY) continue;
      const schedule = this.#state()?.table('backupschedule').get(backup.schedule);
      // Skip a copy if its schedule no longer copies to this target.
      if (backup.original !== undefined && schedule?.settings.copyTo !== name) continue;
      // The last good backup stays too, if a later one was stored but never reported.
      const { length } = this.#siblings(backup, candidates);
      if (length > incarnation.maxKept + 1)
        return `${name} has ${length} backups of ${backup.vm} by a schedule that keeps ${incarnation.maxKept}`;
    }
    return undefined;
  }
}
