/** Chooses the jobs that a host begins, and the scheduled backups that it asks for. No target waits for another. */
import type { BackupCommand } from '../../machine/backup/commands.ts';
import { dataHostId, isDue } from '../../machine/backup/due.ts';
import { mayStart } from '../../machine/backup/queue.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { BackupJob } from '../../model/backup-job.ts';
import type { BackupSchedule } from '../../model/backup-schedule.ts';

/** Most exports and imports of one host at a time. */
const FILES_MAX = 4;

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

function dueFor({ state, hostId, wallMs, slotMs }: Choosing, target: string): BackupCommand<'backupDue'> | undefined {
  const schedules = [...state.table('backupschedule').all()].filter(({ settings }) => settings.target === target);
  if (schedules.length === 0) return undefined;
  const waiting = [...state.waiting].flatMap((name) => state.vm(name) ?? []);
  const vms = [...state.vmsOnHost(hostId), ...waiting].filter((vm) => dataHostId(vm) === hostId);
  for (const schedule of schedules) {
    const atMs = slotMs(schedule);
    const vm = vms.find((one) => isDue(state, schedule, one, atMs, wallMs));
    if (vm !== undefined) return { type: 'backupDue', hostId, name: vm.name, schedule: schedule.name, slotMs: atMs };
  }
  return undefined;
}

/** For each target, users' jobs come first, then schedules, and the retention last. */
export function chooseJobs(choosing: Choosing): Chosen {
  const { state, hostId, active, isBegun } = choosing;
  const own = active.filter((job) => job.hostId === hostId);
  const files = own.filter(({ target }) => target === undefined).slice(0, FILES_MAX);
  const chosen: Chosen = { starts: files.filter((job) => !isBegun(job)), due: new Map() };
  for (const { name } of state.table('backuptarget').all()) {
    const queued = own.filter(({ target }) => target === name);
    if (queued.some(isBegun)) continue;
    const possible = queued.filter((job) => mayStart(state, job, active));
    const urgent = possible.find((job) => job.type !== 'prune' || job.state === 'running');
    const due =
      urgent !== undefined || queued.some(({ type }) => type === 'backup') ? undefined : dueFor(choosing, name);
    const next = urgent ?? possible[0];
    if (due !== undefined) chosen.due.set(name, due);
    else if (next !== undefined) chosen.starts.push(next);
  }
  return chosen;
}
