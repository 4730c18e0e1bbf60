/** Chooses the jobs that a host begins, and the scheduled backups that it asks for. No target waits for another. */
import type { BackupCommand } from '../../machine/backup/commands.ts';
import { dataHostId, isDue } from '../../machine/backup/due.ts';
import { awaitedVm } from '../../machine/backup/lost-snapshot.ts';
import { hasRested } from '../../machine/backup/retries.ts';
import { BACKUPS_MAX, isBetweenSlices, isLarge, jobInTheWay } from '../../machine/backup/turns.ts';
import { inForce } from '../../machine/in-force.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';

/** Maximum number of exports and imports of one host at a time. */
const FILES_MAX = 4;
/** A schedule's next backup waits this many ms for the one before it, and then runs beside it. */
const PATIENCE_MS = 10 * 60_000;
/** After the end of a backup, a check leaves its host this many ms to ask for the next one. */
const GAP_MS = 5_000;

/** What a host knows when it chooses. */
export interface Choosing {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly wallMs: number;
  /** The jobs of all hosts that wait or run, oldest first. */
  readonly active: readonly BackupJob[];
  /** Whether this run of n3xd has begun a job. */
  isBegun(job: BackupJob): boolean;
  /** The latest moment of a schedule. */
  slotMs(schedule: BackupSchedule): number;
}

/** What to propose. */
export interface Chosen {
  readonly starts: BackupJob[];
  /** By target. */
  readonly due: Map<string, BackupCommand<'backupDue'>>;
}

/** `backups` are those that this host has for the target. */
function dueFor(
  { state, hostId, wallMs, slotMs }: Choosing,
  target: string,
  backups: readonly BackupJob[],
): BackupCommand<'backupDue'> | undefined {
  const schedules = [...state.table('backupschedule').all()].filter(({ settings }) => settings.target === target);
  const isYoung = ({ createdAtMs }: BackupJob) => !inForce(state, 8) || Math.abs(wallMs - createdAtMs) < PATIENCE_MS;
  if (schedules.length === 0 || backups.some(isYoung)) return undefined;
  // Each job holds a snapshot, so none is asked for that would only wait for a place.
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
  if (!hasRested(job, wallMs) || awaitedVm(state, job) !== undefined) return false;
  const isRecent = ({ type, target, endedAtMs }: BackupJob): boolean =>
    type === 'backup' && target === job.target && endedAtMs !== undefined && Math.abs(wallMs - endedAtMs) < GAP_MS;
  return !isBetweenSlices(job) || ![...state.table('backup').all()].some(isRecent);
}

/** For each target, users' jobs come first, then schedules, and last the retention and the further slices of checks. */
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
