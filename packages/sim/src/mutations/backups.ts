/** Planted bugs of backups. */
import type { Mutation } from './mutation.ts';

const BACKUPS = { workload: 'backups', profile: 'calm', budget: 40, hosts: 3, durationMs: 30_000 } as const;

function bug(name: string, summary: string, ...edits: (readonly [find: string, replace: string])[]): Mutation {
  return { name, summary, ...BACKUPS, rewrites: edits.map(([find, replace]) => ({ find, replace })) };
}

/** The planted bugs of backups. */
export const BACKUP_MUTATIONS: readonly Mutation[] = [
  bug('future-slot-stops-backups', 'after a clock was far ahead, a schedule waits for that day', [
    'slotMs > latest(clockMs, [last.slotMs])',
    'slotMs > last.slotMs',
  ]),
  bug('future-creation-stops-backups', 'a VM or schedule that was created under a wrong clock gets no backups', [
    'latest(clockMs, [schedule.createdAtMs, vm.createdAtMs])',
    'Math.max(schedule.createdAtMs, vm.createdAtMs)',
  ]),
  bug('future-counts-as-fresh', 'a time in the future keeps a backup from being overdue', [
    'withoutBackupSinceMs(schedule, vm, judgeMs(state, nowMs))',
    'withoutBackupSinceMs(schedule, vm, Infinity)',
  ]),
  bug('overdue-untold', 'the leader reports no overdue backups', [
    '[...decisions, ...planOverdue(state, view.wallMs)]',
    'decisions',
  ]),
  bug('backups-ordered-by-clock', 'wall clocks decide which backup is the newest', [
    'order: inForce(state, 6) ? index : undefined,',
    '',
  ]),
  bug('namesake-schedule-prunes', 'a new schedule deletes the backups of a removed one with its name', [
    'if (backup.scheduleIndex !== createdIndex) return false;',
    '',
  ]),
  bug('foreign-steps-pruned', "a prune deletes another cluster's steps", [
    'newestFirst(state, stored).filter((backup) => isOwn(state, backup))',
    'newestFirst(state, stored)',
  ]),
  bug('good-backup-pruned', 'a backup that was never reported pushes out the last good one', [
    ' && !needed.has(backup.id)',
    '',
  ]),
  bug(
    'retention-never-runs',
    'no prune follows a scheduled backup',
    ["if (type === 'backup' && (mayHaveOld || isMarked)) addPrune(tx, target, hostId);", ''],
    ["if (isMarked) markUntidy(tx, target, type === 'prune' ? undefined : hostId);", ''],
  ),
  bug('failed-backup-not-pruned', 'the data of a failed backup stays in its target', [
    'const mayHaveUnused = results.length === 1 && (job.full || isRepeated);',
    'const mayHaveUnused = false;',
  ]),
  bug('gap-counts-as-deleted', 'a backup that a listing leaves out is reported as deleted', [
    'ids.length === 0 && listing.gap !== undefined',
    'false',
  ]),
  bug('good-until-deletion-ends', 'a backup counts as good while it is being deleted', [
    "if (job.type === 'delete' && inForce(tx.state, 6)) forgetGood(tx, job);",
    '',
  ]),
  bug('silent-target-blocks-others', 'a host runs one job for all targets', [
    'other.target === job.target || !inForce(state, 6)',
    'true',
  ]),
  bug('base-of-other-target', "a backup reads the changes since another target's last backup", [
    "base: state.table('snapshot').get(good.base ?? '') };",
    "base: state.table('snapshot').get(state.vm(manifest.name)?.backups?.good[0]?.base ?? '') };",
  ]),
  bug('restore-ends-early', 'a restore ends before the log knows its volumes', [
    "if (volumes.some(({ origin }) => origin?.type === 'outside'))\n    return { type: 'wait'",
    "if (false)\n    return { type: 'wait'",
  ]),
  bug('failed-restore-stays', 'the VM of a failed restore waits for its data for ever', [
    'if (vm !== undefined && !isWhole) takeBack(tx, vm);',
    '',
  ]),
  bug('test-vm-stays', 'the VM of a test stays after it has booted', [
    'if (copy !== undefined) takeBack(tx, copy);',
    'if (copy !== undefined && !ok) takeBack(tx, copy);',
  ]),
  bug('old-bases-stay', 'the snapshots of earlier backups stay', [
    'if (vm === undefined || good === undefined || dataHostId(vm) !== hostId) return true;',
    'if (vm === undefined || good === undefined) return false;',
  ]),
  bug('failure-untold', 'a VM does not say that its backup has failed', [
    'noteFailure(tx, found, target, message);',
    '',
  ]),
];
