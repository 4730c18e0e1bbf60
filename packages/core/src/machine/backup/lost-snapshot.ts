/**
 * Finds the backups that need a new snapshot. That of a running guest may end with the guest's process, and any
 * snapshot may stay behind on a lost host.
 */
import { backoffDelay } from '../../base/backoff.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import { isArriving } from '../../model/move/live.ts';
import { isLeaving, streamOf } from '../../model/move/move.ts';
import { canRead, isPending } from '../../model/snapshot/snapshot.ts';
import { isRenaming, type Vm } from '../../model/vm/vm.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import { changingPool } from '../volume/volume-of.ts';
import { dataHostId } from './due.ts';
import { hasRested, RETRY_BACKOFF } from './retries.ts';

/** Maximum number of further snapshots for one backup. */
export const RENEWALS_MAX = 10;

/** The VM whose new snapshot a job needs. Undefined when the job has its snapshot, or will get no other. */
export function awaitedVm(state: ClusterState, job: BackupJob): Vm | undefined {
  const { type, saved, hostId, retries: { snapshots = 0 } = {} } = job;
  if (type !== 'backup' || job.snapshot === undefined || snapshots >= RENEWALS_MAX || !inForce(state, 8))
    return undefined;
  const vm = state.vm(saved?.name);
  if (vm === undefined || vm.uid !== saved?.uid || vm.deleting) return undefined;
  const snapshot = state.table('snapshot').get(job.snapshot);
  const hasLeft = dataHostId(vm) !== hostId;
  if (snapshot === undefined || (hasLeft && state.host(hostId)?.reachable !== true)) return vm;
  // When the first snapshot fails where the VM still is, its user must hear why.
  if (snapshot.failure !== undefined) return hasLeft || snapshots > 0 ? vm : undefined;
  return isPending(snapshot) || canRead(snapshot, hostId) ? undefined : vm;
}

/** The VM of which a job gets a new snapshot at the wall-clock time `nowMs`. */
export function dueRenewal(state: ClusterState, job: BackupJob, nowMs: number): Vm | undefined {
  const vm = awaitedVm(state, job);
  if (vm === undefined || !hasRested(job, nowMs)) return undefined;
  // A host that can be asked may have read all it needs. One that cannot may come back with the VM.
  const isReachable = state.host(job.hostId)?.reachable === true;
  if (isReachable ? job.state === 'running' : dataHostId(vm) === job.hostId) return undefined;
  if (isRenaming(vm) || isLeaving(vm) || isArriving(vm) || (streamOf(vm) ?? vm.volumeTransfer) !== undefined)
    return undefined;
  if (changingPool(state, vm) !== undefined) return undefined;
  const snapshot = state.table('snapshot').get(job.snapshot);
  const delayMs = backoffDelay(job.retries?.snapshots ?? 0, RETRY_BACKOFF);
  return snapshot?.failure !== undefined && Math.abs(nowMs - snapshot.atMs) < delayMs ? undefined : vm;
}
