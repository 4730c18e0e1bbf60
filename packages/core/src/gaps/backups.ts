/** Finds out whether a VM's data gets regular backups. */

import type { Gap } from '../api/gap-routes.ts';
import { nixName, nixString } from '../base/nix-text.ts';
import { pastedWord } from '../base/shell-word.ts';
import { hasLabels } from '../machine/backup/due.ts';
import { hasPartialBackup } from '../machine/backup/gaps.ts';
import { lastBackupOf } from '../machine/backup/record.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { copiesOf } from '../machine/warning/copies.ts';
import type { BackupSchedule } from '../model/backup/backup-schedule.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';
import { projectOf, qualifiedName } from '../model/vm/vm-name.ts';
import { collectionFix, type Finding, optionFix } from './fixes.ts';

/** The gap of a VM that none of its project's schedules takes. They all select by labels. */
function unscheduled(state: ClusterState, vm: Vm, [schedule]: readonly BackupSchedule[]): Gap {
  const gap = { code: 'NoSchedule', lacks: ['backups' as const] };
  if (schedule !== undefined) {
    const labels = Object.entries(schedule.settings.select);
    const options = Object.fromEntries(labels.map(([key, value]) => [`labels.${nixName(key)}`, nixString(value)]));
    const flags = labels.map(([key, value]) => `--add-label ${pastedWord(`${key}=${value}`)}`).join(' ');
    return {
      ...gap,
      message: `it lacks the labels of schedule ${schedule.name}`,
      ...optionFix(state, vm, options, flags),
    };
  }
  const [existing] = [...state.table('backuptarget').all()].map(({ name }) => name).sort();
  const target = existing ?? 'nas';
  const name = qualifiedName(projectOf(vm.name), 'nightly');
  const lines = [
    `backupSchedules.${nixName(name)} = { target = ${nixString(target)}; at = "02:30"; keep = { daily = 7; weekly = 4; }; };`,
  ];
  const commands = [`n3xctl backup schedule create ${name} --target ${target} --at 02:30 --keep 7d,4w`];
  if (existing !== undefined)
    return { ...gap, message: 'there is no backup schedule', ...collectionFix(state, vm, lines, commands) };
  lines.unshift('backupTargets.nas.repository = "/mnt/nas/n3x";');
  commands.unshift('n3xctl backup target create nas /mnt/nas/n3x');
  const advice = 'Write your own repository, and keep a copy of its key elsewhere: `n3xctl backup target key nas`.';
  return { ...gap, message: 'there is no backup target', ...collectionFix(state, vm, lines, commands), advice };
}

/** Why the backups of a scheduled VM do not have its volumes, if they do not. */
function backupTrouble(state: ClusterState, vm: Vm, { settings }: BackupSchedule, wallMs: number, lacksData: boolean) {
  const { atMs = null, isUnknown, problem } = copiesOf(state, vm, wallMs).backup ?? {};
  const gap = {
    lacks: ['backups' as const],
    commands: [`n3xctl backup create ${vm.name} --target ${settings.target}`],
  };
  if (problem !== undefined) return { ...gap, ...problem, advice: 'Fix the cause first.' };
  if (atMs !== null && (lacksData || !hasPartialBackup(vm))) return undefined;
  const message =
    atMs === null
      ? `its ${isUnknown ? 'next' : 'first'} backup is still to come`
      : 'its last backup is older than one of its volumes';
  return { ...gap, code: 'NoBackupYet', message, advice: 'Or wait for the schedule.' };
}

/** The backups of a VM. `lacksData` says that it has data which no backup gets. */
export function backupsOf(state: ClusterState, vm: Vm, lacksData: boolean, wallMs: number): Finding {
  const hasVolumes = vmVolumes(vm).length > 0;
  const ofProject = [...state.table('backupschedule').all()].filter(
    ({ name }) => projectOf(name) === projectOf(vm.name),
  );
  const [schedule] = ofProject.filter(({ settings }) => hasLabels(vm, settings.select));
  if (!hasVolumes && !lacksData) {
    const isUnbuilt = vm.dataPlaces !== undefined && vm.status.evaluated === undefined;
    if (isUnbuilt) return { standing: { state: 'unknown', message: 'not built' }, gaps: [] };
    return { standing: { state: 'unneeded', message: 'no data' }, gaps: [] };
  }
  if (schedule === undefined && vm.spec.disposable === true)
    return { standing: { state: 'unneeded', message: 'disposable' }, gaps: [] };
  if (schedule === undefined)
    return { standing: { state: 'no', message: '' }, gaps: [unscheduled(state, vm, ofProject)] };
  if (!hasVolumes) return { standing: { state: 'no', message: '' }, gaps: [] };
  const trouble = backupTrouble(state, vm, schedule, wallMs, lacksData);
  const isWhole = trouble === undefined && !lacksData;
  const standing = typeof lastBackupOf(vm) === 'string' ? 'no' : isWhole ? 'yes' : 'partly';
  return {
    standing: { state: standing, message: standing === 'no' ? '' : schedule.name },
    gaps: trouble ? [trouble] : [],
  };
}
