/** Formats backups, their targets (the repositories that store them), schedules and jobs as text. */
import type { VmView } from '@n3x/core/api/schemas';
import type { BackupView, JobView, ScheduleView, TargetView } from '@n3x/core/api/vm-backup-routes';
import { isInFuture } from '@n3x/core/model/volume/copies';
import { formatAge, formatSpan, formatTime } from '../sdk/texts/age.ts';
import {
  clusterText,
  jobVm,
  keepText,
  maintenanceText,
  passedText,
  progressText,
} from '../sdk/texts/backup-summary.ts';
import { formatMemory } from '../sdk/texts/memory.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Column, renderFields, renderTable } from './table.ts';

function keyText({ settings, keys }: TargetView): string {
  if (settings === undefined) return '(hidden)';
  return `${settings.keyFile ?? 'own'}${keys?.retiring ? ', rotating' : ''}`;
}

export function targetTable(targets: readonly TargetView[], _: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<TargetView>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'REPOSITORY', cell: ({ settings }) => printable(settings?.repository ?? '(hidden)') },
    { head: 'KEY', cell: keyText, wide: true },
    {
      head: 'CREDENTIALS',
      cell: ({ settings, keys }) =>
        settings?.credentialsFile ??
        settings?.sshKeyFile ??
        (keys?.own.some((part) => part === 'credentials' || part === 'sshKey') ? 'own' : '-'),
      wide: true,
    },
    { head: 'AGE', cell: ({ createdAtMs }) => formatAge(createdAtMs, nowMs) },
    {
      /** The last attempt to save the cluster's own state to this target. */
      head: 'STATE SAVED',
      cell: ({ state }) => (state?.failure ? 'failed' : state ? formatAge(state.atMs, nowMs) : '-'),
    },
    // Only a target with a `recipient`, a public key, can recover the cluster's secrets.
    { head: 'SECRETS', cell: ({ recipient }) => (recipient === undefined ? 'no' : 'yes') },
  ];
  return renderTable(columns, targets, wide);
}

/** The tasks that a schedule can run on its backups. The API lists their results as `followUps`. */
const MAINTENANCE_TASKS = [
  { type: 'copy', head: 'COPIED', label: 'Copy' },
  { type: 'verify', head: 'VERIFIED', label: 'Verify' },
  { type: 'test', head: 'TESTED', label: 'Test' },
] as const;

function selectText({ settings }: ScheduleView): string {
  const labels = Object.entries(settings.select).map((pair) => pair.join('='));
  return labels.join(',') || 'all';
}

/** Formats when the maintenance task `type` last passed. If it runs for two targets, the older result is shown. */
function passedCell({ followUps }: ScheduleView, type: string, paint: Paint, nowMs: number): string {
  const own = followUps.filter((one) => one.type === type).sort((a, b) => (a.passedAtMs ?? 0) - (b.passedAtMs ?? 0));
  if (own[0] === undefined) return '-';
  const text = passedText(own[0], nowMs);
  const code = own.find(({ problem }) => problem !== undefined)?.problem?.code;
  return code === undefined ? text : paint('bad', `${text} (${code.endsWith('Overdue') ? 'overdue' : 'failed'})`);
}

/** Everything about one schedule. */
export function scheduleText(schedule: ScheduleView, paint: Paint, nowMs: number): string {
  const { name, settings, nextAtMs, vms, followUps } = schedule;
  const results = MAINTENANCE_TASKS.flatMap(({ type, label }) => {
    const lines = followUps.filter((one) => one.type === type).map((one) => maintenanceText(schedule, one, nowMs));
    return (lines.length === 0 ? ['off'] : lines).map((line) => [label, line] as const);
  });
  return renderFields([
    ['Name', name],
    ['Target', settings.target],
    ['Select', selectText(schedule)],
    ['VMs', vms.join(', ') || 'none'],
    ['At', `${settings.at.join(', ')} ${settings.timeZone}`],
    ['Next', formatTime(nextAtMs)],
    ['Keep', keepText(settings.keep)],
    ['Quiesce', settings.quiesce === undefined ? undefined : settings.quiesce ? 'yes' : 'no'],
    ...results,
    ...followUps.map(({ problem }) => ['Warning', problem && paint('bad', printable(problem.message))] as const),
  ]);
}

export function scheduleTable(schedules: readonly ScheduleView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<ScheduleView>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'TARGET', cell: ({ settings }) => settings.target },
    { head: 'SELECT', cell: selectText },
    { head: 'AT', cell: ({ settings }) => `${settings.at.join(',')} ${settings.timeZone}` },
    { head: 'KEEP', cell: ({ settings }) => keepText(settings.keep) },
    { head: 'NEXT', cell: ({ nextAtMs }) => `in ${formatSpan(nextAtMs - nowMs)}` },
    { head: 'VMS', cell: ({ vms }) => (wide ? vms.join(',') || '-' : String(vms.length)) },
  ];
  for (const { type, head } of MAINTENANCE_TASKS) {
    if (schedules.some(({ followUps }) => followUps.some((one) => one.type === type)))
      columns.push({ head, cell: (schedule) => passedCell(schedule, type, paint, nowMs) });
  }
  return renderTable(columns, schedules, wide);
}

export function backupTable(backups: readonly BackupView[], _: Paint, nowMs: number, wide: boolean): string {
  const isOneCluster = new Set(backups.map(clusterText)).size < 2;
  const columns: Column<BackupView>[] = [
    { head: 'ID', cell: ({ id }) => id.slice(0, 8) },
    { head: 'VM', cell: ({ vm, ofNamesake }) => (ofNamesake ? `${vm} (earlier VM)` : vm) },
    { head: 'TIME', cell: ({ atMs }) => formatTime(atMs) },
    { head: 'AGE', cell: ({ atMs }) => formatAge(atMs, nowMs) },
    { head: 'SIZE', cell: ({ sizeMib }) => (sizeMib === 0 ? '-' : formatMemory(sizeMib)) },
    { head: 'TARGET', cell: ({ target }) => target },
    { head: 'SCHEDULE', cell: ({ schedule }) => printable(schedule ?? '-') },
    { head: 'GUEST', cell: ({ consistency }) => printable(consistency), wide: true },
    { head: 'CLUSTER', cell: (backup) => printable(clusterText(backup)), ...(isOneCluster && { wide: true }) },
  ];
  return renderTable(columns, backups, wide);
}

/** Names what a job does, such as `the backup of web`. */
export function jobSubject({ type, vm, creates, target, backup }: JobView): string {
  if (type === 'copy') return `the copy to ${target}`;
  const noun = type === 'verify' ? 'check' : type === 'delete' ? 'deletion' : type;
  if (type === 'restore' || backup === undefined || type === 'backup')
    return `the ${noun} of ${creates?.name ?? vm ?? target}`;
  return `the ${noun} of backup ${backup.slice(0, 8)} of ${vm}`;
}

/** The line for a job that was accepted, or that went well. */
export function jobLine(job: JobView): string {
  const { type, vm, host, target } = job;
  // A restore either creates a new VM, or replaces the data of an existing one.
  const restored = job.creates ?? job.replaces;
  const id = job.backup?.slice(0, 8);
  const message = printable(job.message ?? '');
  if (job.state !== 'done') return `job ${job.name}: ${jobSubject(job)} ${printable(progressText(job))}\n`;
  if (type === 'backup') return `backup ${id}: ${vm} is in ${target}; ${message}\n`;
  if (type !== 'restore' && type !== 'import')
    return `${id === undefined ? `backup target ${target}` : `backup ${id} of ${vm}`}: ${message}\n`;
  const how = id === undefined ? 'imported' : `restored from backup ${id}`;
  return `vm ${restored?.name}: ${how} on ${host}, ${restored?.start === true ? 'and starts' : 'and stays stopped'}; ${message}\n`;
}

export function jobTable(jobs: readonly JobView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<JobView>[] = [
    { head: 'JOB', cell: ({ name }) => name },
    { head: 'TYPE', cell: ({ type }) => type },
    { head: 'VM', cell: (job) => jobVm(job) ?? '-' },
    { head: 'TARGET', cell: ({ target }) => target ?? '-' },
    { head: 'BACKUP', cell: ({ backup }) => backup?.slice(0, 8) ?? '-', wide: true },
    { head: 'HOST', cell: ({ host }) => host, wide: true },
    { head: 'STATE', cell: ({ state }) => (state === 'failed' ? paint('bad', state) : state) },
    { head: 'AGE', cell: ({ createdAtMs }) => formatAge(createdAtMs, nowMs) },
    { head: 'RESULT', cell: (job) => printable(job.message ?? progressText(job)) },
  ];
  return renderTable(columns, jobs, wide);
}

/** The lines about backups in `vm show`. */
export function backupFields(
  { backups }: VmView,
  paint: Paint,
  nowMs: number,
): (readonly [string, string | undefined])[] {
  const { good = [], failure } = backups ?? {};
  const ago = (atMs: number): string => (isInFuture(atMs, nowMs) ? 'in the future' : `${formatAge(atMs, nowMs)} ago`);
  return [
    ...good.map(
      ({ id, target, atMs }) =>
        ['Last backup', `${id.slice(0, 8)} in ${target}, ${formatTime(atMs)} (${ago(atMs)})`] as const,
    ),
    ['Backup failed', failure && paint('bad', `${ago(failure.atMs)}: ${printable(failure.message)}`)],
  ];
}
