/**
 * Tracks the data that failed or cancelled backups leave in a target, so that the next backup of the same VM can reuse
 * it. The data is kept until a backup succeeds, the VM is deleted, the target is full, or there has been no attempt for
 * a week.
 */
import type { BackupJob } from '../../model/backup/backup-job.ts';
import { type BackupTarget, UNFINISHED_MAX } from '../../model/backup/backup-target.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { activeJobs } from './queue.ts';

/** How long an unfinished backup is kept, in ms from the end of the last attempt. */
const KEPT_MS = 7 * 86_400_000;

type Unfinished = NonNullable<BackupTarget['unfinished']>[number];

/**
 * Stores a target's list of unfinished backups. If an entry is removed, the target is marked as untidy, so that the
 * next prune deletes the data.
 */
function putUnfinished(
  tx: Transaction,
  { unfinished: before = [], ...target }: BackupTarget,
  kept: Unfinished[],
): void {
  const dropped = before.find(({ uid }) => !kept.some((one) => one.uid === uid));
  const untidy = dropped && { untidy: { hostId: dropped.hostId } };
  tx.put({ ...target, ...untidy, ...(kept.length > 0 && { unfinished: kept }) });
}

/** Keeps what this backup has uploaded. */
export function keepUnfinished(tx: Transaction, { target: name = '', saved, hostId }: BackupJob): void {
  const target = tx.state.table('backuptarget').get(name);
  if (target === undefined || saved === undefined) return;
  const others = (target.unfinished ?? []).filter(({ uid }) => uid !== saved.uid);
  putUnfinished(tx, target, [...others, { uid: saved.uid, hostId, atMs: tx.atMs }].slice(-UNFINISHED_MAX));
}

/** Gives up the unfinished backup of one VM, or those of all VMs. Returns whether there was any. */
export function dropUnfinished(tx: Transaction, name: string | undefined, vmUid?: string): boolean {
  const target = tx.state.table('backuptarget').get(name);
  // Without `vmUid`, nothing is kept.
  const kept = target?.unfinished?.filter(({ uid }) => uid !== (vmUid ?? uid));
  if (target === undefined || kept === undefined || kept.length === target.unfinished?.length) return false;
  putUnfinished(tx, target, kept);
  return true;
}

/** Returns the unfinished backups whose VM is gone, or that are too old. `nowMs` is the wall-clock time. */
export function staleUnfinished(state: ClusterState, nowMs: number): { target: string; uid: string }[] {
  const all = [...state.table('backuptarget').all()].flatMap(({ name, unfinished = [] }) =>
    unfinished.map((one) => ({ ...one, target: name })),
  );
  if (all.length === 0) return [];
  const existingUids = new Set([...state.vms()].map(({ uid }) => uid));
  return all.filter(({ uid, atMs }) => !existingUids.has(uid) || Math.abs(nowMs - atMs) > KEPT_MS);
}

/** Returns the uids of the VMs whose latest partial uploads (steps) a prune of this target must keep. */
export function unfinishedIn(state: ClusterState, target: string): Set<string> {
  const failed = state.table('backuptarget').get(target)?.unfinished ?? [];
  const begun = activeJobs(state).flatMap((job) => (job.target === target && job.starts > 0 && job.saved) || []);
  return new Set([...failed, ...begun].map(({ uid }) => uid));
}
