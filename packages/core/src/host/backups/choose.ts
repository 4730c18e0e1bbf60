/**
 * Chooses the backup jobs that a host starts, and the scheduled backups that it requests. Each backup target is handled
 * independently.
 */
import type { BackupCommand } from '../../machine/backup/commands.ts';
import { dataHostId, isDue } from '../../machine/backup/due.ts';
import { awaitedVm } from '../../machine/backup/lost-snapshot.ts';
import { isBackoffOver } from '../../machine/backup/retries.ts';
import { BACKUPS_MAX, isBetweenSlices, isLarge, jobInTheWay } from '../../machine/backup/turns.ts';
import { inForce } from '../../machine/in-force.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';

/** Maximum number of exports and imports of one host at a time. */
const FILES_MAX = 4;
/** A schedule's next backup waits this many ms for the previous one, and then runs in parallel with it. */
const PATIENCE_MS = 10 * 60_000;
/** After a backup ends, a check waits this many ms, so that its host can request the next backup first. */
const GAP_MS = 5_000;

/** What a host knows when it chooses. */
export interface Choosing {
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
  readonly starts: BackupJob[];
  /** By target. */
  readonly due: Map<string, BackupCommand<'backupDue'>>;
}

/**
 * Returns the request for the next scheduled backup to a target, if one is due. `backups` are this host's active backup
 * jobs for that target.
 */
function dueFor(
  { state, hostId, wallMs, slotMs }: Choosing,
  target: string,
  backups: readonly BackupJob[],
): BackupCommand<'backupDue'> | undefined {
  const schedules = [...state.table('backupschedule').all()].filter(({ settings }) => settings.target === target);
  const isYoung = ({ createdAtMs }: BackupJob) => !inForce(state, 8) || Math.abs(wallMs - createdAtMs) < PATIENCE_MS;
  if (schedules.length === 0 || backups.some(isYoung)) return undefined;
  // Each job holds a snapshot, so do not request a backup that would only wait for a free slot.
  const taken = backups.filter((job) => job.starts > 0 || !isLarge(state.vm(job.vm), job)).length;
  const parked = [...state.indexes.unassignedWithData].flatMap((name) => state.vm(name) ?? []);
  const vms = [...state.vmsOnHost(hostId), ...parked].filter(
    (vm) => dataHostId(vm) === hostId && (taken === 0 || taken + Number(isLarge(vm, { target })) < BACKUPS_MAX),
  );
  for (const schedule of schedules) {
    const atMs = slotMs(schedule);
    const vm = vms.find((one) => isDue(state, schedule, one, atMs, wallMs));
    if (vm !== undefined) return { type: 'backupDue', hostId, name: vm.name, schedule: schedule.name, slotMs: atMs };
  }
  return undefined;
}

/** Whether a job waits for nothing but other jobs. */
function isReady({ state, wallMs, isBegun }: Choosing, job: BackupJob): boolean {
  if (job.state === 'running') return !isBegun(job);
  if (!isBackoffOver(job, wallMs) || awaitedVm(state, job) !== undefined) return false;
  const isRecent = ({ type, target, endedAtMs }: BackupJob): boolean =>
    type === 'backup' && target === job.target && endedAtMs !== undefined && Math.abs(wallMs - endedAtMs) < GAP_MS;
  return !isBetweenSlices(job) || ![...state.table('backup').all()].some(isRecent);
}

/**
 * Chooses the jobs to start and the backups to request. For each target, users' jobs come first, then scheduled
 * backups, and last the prunes and the remaining slices of checks.
 */
export function chooseJobs(choosing: Choosing): Chosen {
  const { state, hostId, isBegun } = choosing;
  let { active } = choosing;
  const own = active.filter((job) => job.hostId === hostId);
  const files = own.filter(({ target }) => target === undefined).slice(0, FILES_MAX);
  const chosen: Chosen = { starts: files.filter((job) => !isBegun(job)), due: new Map() };
  const start = (jobs: readonly BackupJob[]): void => {
    for (const job of jobs) {
      if (jobInTheWay(state, job, active) !== undefined) continue;
      chosen.starts.push(job);
      active = active.map((one) => (one === job ? { ...job, state: 'running' } : one));
    }
  };
  const canWait = (job: BackupJob): boolean =>
    isBetweenSlices(job) || (job.type === 'prune' && job.state === 'waiting');
  for (const { name } of state.table('backuptarget').all()) {
    const queued = own.filter(({ target }) => target === name);
    const ready = queued.filter((job) => isReady(choosing, job));
    start(ready.filter((job) => !canWait(job)));
    const backups = queued.filter(({ type }) => type === 'backup');
    const due = dueFor(choosing, name, backups);
    if (due === undefined) start(ready.filter(canWait));
    else chosen.due.set(name, due);
  }
  return chosen;
}
