/**
 * Queues the prunes of backup targets. A target has the flag `untidy` while it may hold data that nothing needs. A
 * prune clears the flag when it starts, and sets it again if it fails. So no failure leaves such data behind for ever.
 */

import type { BackupJob } from '../../model/backup/backup-job.ts';
import { isPaused } from '../../model/cluster/cluster.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { activeJobs, addJob } from './queue.ts';

/** Whether a prune of this target waits or runs. */
export function hasPrune(state: ClusterState, target: string): boolean {
  return activeJobs(state).some((job) => job.type === 'prune' && job.target === target);
}

/** Marks a target as untidy. `hostId` should prune it, because that host has reached it before. */
export function markUntidy(tx: Transaction, name: string | undefined, hostId?: number): void {
  const target = tx.state.table('backuptarget').get(name);
  if (target !== undefined) tx.put({ ...target, untidy: hostId === undefined ? {} : { hostId } });
}

/** Queues a prune of the target, unless it has an active one, or the cluster is paused. Returns whether a job was added. */
export function addPrune(tx: Transaction, target: string | undefined, hostId: number): boolean {
  const host = tx.state.host(hostId);
  if (target === undefined || host === undefined || hasPrune(tx.state, target)) return false;
  if (isPaused(tx.state.cluster)) return false;
  addJob(tx, host, { type: 'prune', target });
  return true;
}

/**
 * Clears the `untidy` flag of a prune's target, and returns the job. If the flag was set, the job becomes a full prune.
 */
export function takeUntidyFlag(tx: Transaction, job: BackupJob): BackupJob {
  const found = tx.state.table('backuptarget').get(job.target);
  if (found?.untidy === undefined) return job;
  const { untidy: _, ...target } = found;
  tx.put(target);
  return { ...job, full: true };
}
