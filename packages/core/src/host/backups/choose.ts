/**
 * Chooses the backup jobs that a host starts, and the scheduled backups that it requests. Each backup target is handled
 * independently. A check of a target runs in slices, so that other jobs can run in between.
 */
import type { BackupCommand } from '../../machine/backup/commands.ts';
import { dataHostId, isDue } from '../../machine/backup/due.ts';
import { vmNeedingSnapshot } from '../../machine/backup/lost-snapshot.ts';
import { isBackoffOver } from '../../machine/backup/retries.ts';
import { BACKUPS_MAX, isBetweenSlices, isLarge, jobInTheWay } from '../../machine/backup/turns.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';

/** Maximum number of exports and imports of one host at a time. */
const FILE_JOBS_MAX = 4;
/** A schedule's next backup waits this many ms for the previous one, and then runs in parallel with it. */
const PREVIOUS_WAIT_MS = 10 * 60_000;
/** After a backup ends, a check waits this many ms, so that its host can request the next backup first. */
const CHECK_DELAY_MS = 5_000;

/** What a host knows when it chooses. */
export interface ChoiceInput {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly wallMs: number;
  /** The jobs of all hosts that wait or run, oldest first. */
  readonly active: readonly BackupJob[];
  /** Whether this n3xd process has already started the job. */
  isBegun(job: BackupJob): boolean;
  /** The latest time at which a schedule was due. */
  slotMs(schedule: BackupSchedule): number;
}

/** What to propose. */
export interface Chosen {
  /** The jobs to start. */
  readonly starts: BackupJob[];
  /** The request for the next scheduled backup, by target. */
  readonly due: Map<string, BackupCommand<'backupDue'>>;
}

/**
 * Returns the request for the next scheduled backup to a target, if one is due. `backups` are this host's active backup
 * jobs for that target.
 */
function dueBackupRequest(
  { state, hostId, wallMs, slotMs }: ChoiceInput,
  target: string,
  backups: readonly BackupJob[],
): BackupCommand<'backupDue'> | undefined {
  const schedules = [...state.table('backupschedule').all()].filter(({ settings }) => settings.target === target);
  // A recent backup blocks the next one.
  const blocksNext = ({ createdAtMs }: BackupJob) => Math.abs(wallMs - createdAtMs) < PREVIOUS_WAIT_MS;
  if (schedules.length === 0 || backups.some(blocksNext)) return undefined;
  // A host runs at most `BACKUPS_MAX` backups per target, and the last of these places never goes to a large (first or
  // full) backup. Each job holds a snapshot, so do not request a backup that would only wait for a free place.
  const usedPlaces = backups.filter((job) => job.starts > 0 || !isLarge(state.vm(job.vm), job)).length;
  const unassignedVms = [...state.indexes.unassignedWithData].flatMap((name) => state.vm(name) ?? []);
  const vms = [...state.vmsOnHost(hostId), ...unassignedVms].filter(
    (vm) =>
      dataHostId(vm) === hostId && (usedPlaces === 0 || usedPlaces + Number(isLarge(vm, { target })) < BACKUPS_MAX),
  );
  for (const schedule of schedules) {
    const atMs = slotMs(schedule);
    const vm = vms.find((one) => isDue(state, schedule, one, atMs, wallMs));
    if (vm !== undefined) return { type: 'backupDue', hostId, name: vm.name, schedule: schedule.name, slotMs: atMs };
  }
  return undefined;
}

/** Whether a job waits for nothing but other jobs. */
function isReady({ state, wallMs, isBegun }: ChoiceInput, job: BackupJob): boolean {
  // A job that the log shows as running, but that this process has not begun, was interrupted by a restart of n3xd.
  if (job.state === 'running') return !isBegun(job);
  if (!isBackoffOver(job, wallMs) || vmNeedingSnapshot(state, job) !== undefined) return false;
  const isRecent = ({ type, target, endedAtMs }: BackupJob): boolean =>
    type === 'backup' &&
    target === job.target &&
    endedAtMs !== undefined &&
    Math.abs(wallMs - endedAtMs) < CHECK_DELAY_MS;
  return !isBetweenSlices(job) || ![...state.table('backup').all()].some(isRecent);
}

/**
 * Chooses the jobs to start and the backups to request. For each target, users' jobs come first, then scheduled
 * backups, and last the prunes and the remaining slices of checks.
 */
export function chooseJobs(choosing: ChoiceInput): Chosen {
  const { state, hostId, isBegun } = choosing;
  let { active } = choosing;
  const own = active.filter((job) => job.hostId === hostId);
  // Exports and imports have no target.
  const fileJobs = own.filter(({ target }) => target === undefined).slice(0, FILE_JOBS_MAX);
  const chosen: Chosen = { starts: fileJobs.filter((job) => !isBegun(job)), due: new Map() };
  const start = (jobs: readonly BackupJob[]): void => {
    for (const job of jobs) {
      if (jobInTheWay(state, job, active) !== undefined) continue;
      chosen.starts.push(job);
      active = active.map((one) => (one === job ? { ...job, state: 'running' } : one));
    }
  };
  const isLowPriority = (job: BackupJob): boolean =>
    isBetweenSlices(job) || (job.type === 'prune' && job.state === 'waiting');
  for (const { name } of state.table('backuptarget').all()) {
    const queued = own.filter(({ target }) => target === name);
    const ready = queued.filter((job) => isReady(choosing, job));
    start(ready.filter((job) => !isLowPriority(job)));
    const backups = queued.filter(({ type }) => type === 'backup');
    const due = dueBackupRequest(choosing, name, backups);
    if (due === undefined) start(ready.filter(isLowPriority));
    else chosen.due.set(name, due);
  }
  return chosen;
}
