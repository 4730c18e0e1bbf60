/**
 * Checks that a target with backups also has a saved state from which their cluster can be restored, or that a warning
 * says why not.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { warningsOf } from '@n3x/core/machine/warning/warnings';
import type { BackupJob } from '@n3x/core/model/backup/backup-job';
import { Violation } from '../world/observer.ts';
import type { Repository, RepositoryState } from '../world/repository.ts';
import { rule } from '../world/rule.ts';

export const STATE_SAVED = rule('S8 state-saved', {
  summary: "after a good backup, its target has a state of the cluster that knows the backup's VM",
  promise: 'After a good backup, its target has a state of the cluster with that VM, or a warning says why not.',
  broken: 'A restore of the cluster would lack the VM. Look at the last backups and prunes of that target.',
  shows: ['clients', 'applies'],
});

/**
 * Checks that the target has a cluster state with the VM `uid`, or a warning. Call this after a successful backup of a
 * VM that still exists.
 */
export function checkStateSaved(state: ClusterState, job: BackupJob, uid: string, { name, states }: Repository): void {
  if ([...states.values()].some(({ vmUids }) => vmUids.has(uid))) return;
  if (warningsOf(state, 0).some((one) => one.code === 'StateNotSaved' && one.name === name)) return;
  throw new Violation(STATE_SAVED, `job ${job.name} has backed up ${job.vm}, but no state in ${name} has that VM`);
}

/** Checks that the state which a job has deleted was not the newest of its cluster. */
export function checkStateForgotten(job: string, gone: RepositoryState, { name, states }: Repository): void {
  if ([...states.values()].some(({ clusterId, index }) => clusterId === gone.clusterId && index >= gone.index)) return;
  throw new Violation(STATE_SAVED, `job ${job} deletes the newest state of a cluster from ${name}`);
}
