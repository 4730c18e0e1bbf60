/**
 * Finds the backup jobs that need a new snapshot. The snapshot of a running guest may vanish when the guest's process
 * ends, and any snapshot may be stranded on a lost host.
 */

import { backoffDelay } from '../../base/backoff.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import { canRead, isPending } from '../../model/snapshot/snapshot.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { isBusy } from '../activity/busy.ts';
import type { ClusterState } from '../state/state.ts';
import { dataHostId } from './due.ts';
import { isBackoffOver, RETRY_BACKOFF } from './retries.ts';

/** Maximum number of further snapshots for one backup. */
export const RENEWALS_MAX = 10;

/**
 * Returns the job's VM if the job needs a new snapshot of it. Undefined if the job has its snapshot, or will not get
 * another.
 */
export function vmNeedingSnapshot(state: ClusterState, job: BackupJob): Vm | undefined {
  const { type, saved, hostId, retries: { snapshots = 0 } = {} } = job;
  if (type !== 'backup' || job.snapshot === undefined || snapshots >= RENEWALS_MAX) return undefined;
  const vm = state.vm(saved?.name);
  if (vm === undefined || vm.uid !== saved?.uid || vm.deleting) return undefined;
  const snapshot = state.table('snapshot').get(job.snapshot);
  const hasMoved = dataHostId(vm) !== hostId;
  if (snapshot === undefined || (hasMoved && state.host(hostId)?.reachable !== true)) return vm;
  // If the first snapshot fails and the VM has not moved, there is no renewal, so that the user learns the cause.
  if (snapshot.failure !== undefined) return hasMoved || snapshots > 0 ? vm : undefined;
  return isPending(snapshot) || canRead(snapshot, hostId) ? undefined : vm;
}

/** Returns the job's VM if a new snapshot of it is due at the wall-clock time `nowMs`. */
export function dueRenewal(state: ClusterState, job: BackupJob, nowMs: number): Vm | undefined {
  const vm = vmNeedingSnapshot(state, job);
  if (vm === undefined || !isBackoffOver(job, nowMs)) return undefined;
  // Wait in two cases. A running job on a reachable host may already have read all that it needs. An unreachable host
  // that still has the VM may come back.
  const isReachable = state.host(job.hostId)?.reachable === true;
  if (isReachable ? job.state === 'running' : dataHostId(vm) === job.hostId) return undefined;
  if (isBusy(state, vm, 'backupRenewal')) return undefined;
  const snapshot = state.table('snapshot').get(job.snapshot);
  const delayMs = backoffDelay(job.retries?.snapshots ?? 0, RETRY_BACKOFF);
  // After a failed snapshot, wait for the back-off.
  return snapshot?.failure !== undefined && Math.abs(nowMs - snapshot.atMs) < delayMs ? undefined : vm;
}
