/** Planted bugs of backups. */
import { bug, type Mutation } from './mutation.ts';

const BACKUPS = { workload: 'backups', profile: 'calm', budget: 40, hosts: 3, durationMs: 30_000 } as const;

/** The planted bugs of backups. */
export const BACKUP_MUTATIONS: readonly Mutation[] = [
  bug('future-slot-stops-backups', 'after a clock was far ahead, a schedule waits for that day', BACKUPS, {
    find: 'slotMs > latest(nowMs, [last.slotMs])',
    replace: 'slotMs > last.slotMs',
  }),
  bug(
    'future-creation-stops-backups',
    'a VM or schedule that was created under a wrong clock gets no backups',
    BACKUPS,
    {
      find: 'latest(nowMs, [schedule.createdAtMs, vm.createdAtMs])',
      replace: 'Math.max(schedule.createdAtMs, vm.createdAtMs)',
    },
  ),
  bug('future-counts-as-fresh', 'a time in the future keeps a backup from being overdue', BACKUPS, {
    find: 'withoutBackupSinceMs(schedule, vm, nowMs)',
    replace: 'withoutBackupSinceMs(schedule, vm, Infinity)',
  }),
  bug('overdue-untold', 'the leader reports no overdue backups', BACKUPS, {
    find: '[...decisions, ...planOverdue(state, view.wallMs)]',
    replace: 'decisions',
  }),
  bug('backups-ordered-by-clock', 'wall clocks decide which backup is the newest', BACKUPS, {
    find: 'order: snapshot === undefined ? index : snapshotIndex(snapshot),',
    replace: '',
  }),
  bug('namesake-schedule-prunes', 'a new schedule deletes the backups of a removed one with its name', BACKUPS, {
    find: 'if (backup.scheduleIndex !== createdIndex) return false;',
    replace: '',
  }),
  bug('foreign-steps-pruned', "a prune deletes another cluster's steps", BACKUPS, {
    find: 'newestFirst(state, stored).filter((backup) => isOwn(state, backup))',
    replace: 'newestFirst(state, stored)',
  }),
  bug('good-backup-pruned', 'a backup that was never reported pushes out the last good one', BACKUPS, {
    find: ' && !needed.has(backup.id)',
    replace: '',
  }),
  bug(
    'retention-never-runs',
    'no prune follows a scheduled backup',
    BACKUPS,
    { find: "if (type === 'backup' && (mayHaveOld || isUntidy)) addPrune(tx, target, hostId);", replace: '' },
    { find: "if (isUntidy) markUntidy(tx, target, type === 'prune' ? undefined : hostId);", replace: '' },
  ),
  bug('failed-backup-not-pruned', 'the data of a failed backup stays in its target', BACKUPS, {
    find: 'const mayHaveUnused = results.length === 1 && (job.full || isRepeated);',
    replace: 'const mayHaveUnused = false;',
  }),
  bug('gap-counts-as-deleted', 'a backup that a listing leaves out is reported as deleted', BACKUPS, {
    find: 'ids.length === 0 && listing.gap !== undefined',
    replace: 'false',
  }),
  bug('good-until-deletion-ends', 'a backup counts as good while it is being deleted', BACKUPS, {
    find: "if (job.type === 'delete') forgetGood(tx, job);",
    replace: '',
  }),
  bug('silent-target-blocks-others', 'a host runs one job for all targets', BACKUPS, {
    find: 'return holder ?? takesPlace(state, job, others);',
    replace: 'return holder ?? running.find((other) => other.hostId === job.hostId && other.target !== job.target);',
  }),
  bug('backup-blocks-backups', 'a host runs one backup for each target', BACKUPS, {
    find: "job.type === 'backup' ? backups : 1;",
    replace: '1;',
  }),
  bug('restore-queued', 'a restore waits for the other jobs of its target', BACKUPS, {
    find: "if (job.type === 'restore') return takesPlace(state, job, others);",
    replace: '',
  }),
  bug('prune-counts-as-damage', 'a restore that a prune has disturbed reports damage', BACKUPS, {
    find: 'isUnreadable === true && isReader(job) && retriesOf(job).isUnreadable !== true;',
    replace: 'false;',
  }),
  bug('newest-step-pruned', 'a prune deletes what a failed backup has uploaded', BACKUPS, {
    find: '!one.isWhole && !steps.has(one)',
    replace: '!one.isWhole',
  }),
  bug('steps-stay', 'the steps of a failed backup stay after a good one', BACKUPS, {
    find: 'if (!unfinished.has(vmUid) || ofVm.some((one) => good.has(one.id) && (one.order ?? 0) >= order)) return [];',
    replace: '',
  }),
  bug('backup-never-retried', 'a job gives up when its target is away for a moment', BACKUPS, {
    find: '(end.isPassing === true && hasRetryLeft(job))',
    replace: 'false',
  }),
  bug('lost-snapshot-is-final', 'a backup fails when its snapshot vanishes', BACKUPS, {
    find: 'return isPending(snapshot) || canRead(snapshot, hostId) ? undefined : vm;',
    replace: 'return undefined;',
  }),
  bug('first-slice-passes', 'a check passes after its first slice', BACKUPS, {
    find: 'slices !== undefined && slices.done < slices.total',
    replace: 'slices !== undefined && backup !== undefined',
  }),
  bug('base-of-other-target', "a backup reads the changes since another target's last backup", BACKUPS, {
    find: "base: state.table('snapshot').get(good.base),",
    replace: "base: state.table('snapshot').get(state.vm(manifest.name)?.backups?.good[0]?.base),",
  }),
  bug('restore-ends-early', 'a restore ends before the log knows its volumes', BACKUPS, {
    find: "if (volumes.some(({ origin }) => origin?.type === 'outside')) return reportWait(volumes, last);",
    replace: '',
  }),
  bug('exchange-before-stop', 'a restore in place takes the volumes of a guest that still runs', BACKUPS, {
    find: "=== undefined ? 'exchange' : 'stopping';",
    replace: "=== undefined ? 'exchange' : 'exchange';",
  }),
  bug('exchange-before-fill', 'a restore in place gives a VM volumes without data', BACKUPS, {
    find: "if (volumes.some(({ origin }) => origin !== undefined)) return 'fill';",
    replace: '',
  }),
  bug('exchange-drops-old-data', 'a restore in place does not keep the old volumes', BACKUPS, {
    find: 'storeReplaced(tx, vm.name, withData,',
    replace: 'storeReplaced(tx, vm.name, [],',
  }),
  bug('failed-exchange-leaves-volumes', 'the new volumes of a failed restore in place stay', BACKUPS, {
    find: 'if (!ok) for (const { uid } of replaces.volumes)',
    replace: 'if (false) for (const { uid } of replaces.volumes)',
  }),
  bug('state-saved-once', "only the first backup stores the cluster's state", BACKUPS, {
    find: 'if (schedule === undefined || last === undefined || last.failure !== undefined) return true;',
    replace: 'if (state.index > 0) return last === undefined;',
  }),
  bug('state-failure-untold', "a target does not say that it lacks the cluster's state", BACKUPS, {
    find: 'noteSavedState(tx, job, command);',
    replace: '',
  }),
  bug('newest-state-pruned', 'a prune deletes the states that should stay', BACKUPS, {
    find: '(one) => !staying.has(one)',
    replace: '(one) => staying.has(one)',
  }),
  bug('failed-restore-stays', 'the VM of a failed restore waits for its data for ever', BACKUPS, {
    find: 'if (vm !== undefined && !isWhole) takeBack(tx, vm);',
    replace: '',
  }),
  bug('test-vm-stays', 'the VM of a test stays after it has booted', BACKUPS, {
    find: 'if (copy !== undefined) takeBack(tx, copy);',
    replace: 'if (copy !== undefined && !ok) takeBack(tx, copy);',
  }),
  bug('old-bases-stay', 'the snapshots of earlier backups stay', BACKUPS, {
    find: 'if (vm === undefined || good === undefined || dataHostId(vm) !== hostId) return true;',
    replace: 'if (vm === undefined || good === undefined) return false;',
  }),
  bug('failure-untold', 'a VM does not say that its backup has failed', BACKUPS, {
    find: 'noteFailure(tx, found, target, message);',
    replace: '',
  }),
  bug('copy-misses-late-backup', 'a backup that ends during a copy counts as copied', BACKUPS, {
    find: '(result.ok && behindIndex < job.index)',
    replace: 'result.ok',
  }),
  bug('copy-without-state', "the second target does not get the cluster's state", BACKUPS, {
    find: 'missing.urgent.unshift(saved.id);',
    replace: ';',
  }),
  bug('prune-races-copy', 'the first target is pruned while a copy reads it', BACKUPS, {
    find: 'locksSourceOf(job, other) || locksSourceOf(other, job)',
    replace: 'locksSourceOf(other, job)',
  }),
  bug('copies-never-expire', 'no prune follows a copy', BACKUPS, {
    find: "if (type === 'copy' && command.ok) addPrune(tx, target, hostId);",
    replace: '',
  }),
  bug('last-backup-ages', 'the last backup of a deleted VM expires with its others', BACKUPS, {
    find: 'backup === ofVm[0] || wanted.has(backup)',
    replace: 'wanted.has(backup)',
  }),
  bug('future-stops-checks', 'a check that has passed under a wrong clock is not repeated', BACKUPS, {
    find: 'latest(nowMs, [attempts.passedAtMs ?? 0])',
    replace: '(attempts.passedAtMs ?? 0)',
  }),
  bug('last-copy-pruned', 'the second target keeps only what the log calls good', BACKUPS, {
    find: 'new Set(keptBy(state, schedule, made));',
    replace: 'new Set(keptBy(state, schedule, made).filter((one) => one.original === undefined));',
  }),
  bug('one-backup-verifies-all', 'the check of one backup counts for its whole target', BACKUPS, {
    find: "if (job.type === 'verify') return job.backup === undefined;",
    replace: "if (job.type === 'verify') return true;",
  }),
  bug('test-passes-unbooted', 'a test passes before its guest runs', BACKUPS, {
    find: "if (phase === 'running') return succeeded(",
    replace: "if (phase !== 'failed') return succeeded(",
  }),
  bug('excluded-volume-saved', 'the snapshot of a backup has the excluded volumes too', BACKUPS, {
    find: 'const subject = { vm, ...(excluded.length > 0 && { volumes }) };',
    replace: 'const subject = { vm };',
  }),
  bug('failed-test-untold', 'a failed test restore is no warning', BACKUPS, {
    find: 'else if (vm?.backups !== undefined) noteTest(',
    replace: 'else if (vm?.backups !== undefined && result.ok) noteTest(',
  }),
  bug('failed-copy-untold', 'a failed copy is no warning', BACKUPS, {
    find: "return failed && { code: 'BackupCopyFailed',",
    replace: "return undefined && { code: 'BackupCopyFailed',",
  }),
];
