/** Creates and lists backup jobs, which include restores, checks, prunes, exports and imports. */
import { ERROR_CODES } from '../../base/errors.ts';
import { type BackupJob, isActive } from '../../model/backup/backup-job.ts';
import type { Host } from '../../model/host/host.ts';
import { DEFAULT_PROJECT, projectOf, qualifiedName } from '../../model/vm/vm-name.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { no, type Verdict } from '../verdict.ts';

/** Maximum number of jobs of one project that wait or run. */
const ACTIVE_MAX = 256;
/** Number of ended jobs that the cluster keeps. */
const ENDED_KEPT = 200;

/** The jobs that wait or run, oldest first. */
export function activeJobs(state: ClusterState): BackupJob[] {
  return [...state.table('backup').all()].filter(isActive).sort((a, b) => a.index - b.index);
}

/** Why a host cannot get another job for a VM of this name. */
export function queueRefusal(state: ClusterState, vm: string, host: Host | undefined): Verdict | undefined {
  if (host?.reachable !== true) {
    const message = `host ${host?.name ?? `of VM ${vm}`} is not reachable, and only it can do this: try again when it is back`;
    return no(ERROR_CODES.refused, message);
  }
  const project = projectOf(vm);
  if (activeJobs(state).filter(({ name }) => projectOf(name) === project).length < ACTIVE_MAX) return undefined;
  return no(ERROR_CODES.refused, `project ${project} has ${ACTIVE_MAX} unfinished backup jobs: wait for them`);
}

type JobRequest = Pick<BackupJob, 'type'> &
  Partial<
    Pick<
      BackupJob,
      | 'target'
      | 'source'
      | 'vm'
      | 'backup'
      | 'schedule'
      | 'saved'
      | 'snapshot'
      | 'full'
      | 'creates'
      | 'replaces'
      | 'empty'
    >
  >;

/**
 * Stores a new job, and forgets the oldest ended ones. A log entry may create only one job, because the job is named
 * after its index.
 */
export function addJob(tx: Transaction, host: Host, asked: JobRequest): BackupJob {
  const ended = [...tx.state.table('backup').all()].filter((job) => !isActive(job));
  for (const job of ended.sort((a, b) => b.modifiedIndex - a.modifiedIndex).slice(ENDED_KEPT)) tx.delete(job);
  const owner = asked.creates?.name ?? asked.vm ?? asked.schedule;
  const name = qualifiedName(owner === undefined ? DEFAULT_PROJECT : projectOf(owner), `j${tx.index}`);
  return tx.put({
    kind: 'backup',
    name,
    index: tx.index,
    hostId: host.id,
    host: host.name,
    state: 'waiting',
    starts: 0,
    bytes: 0,
    createdAtMs: tx.atMs,
    modifiedIndex: tx.index,
    ...asked,
  });
}

/** The restore in place that fills a volume, until the job has ended. */
export function jobFilling(state: ClusterState, uid: string): BackupJob | undefined {
  return activeJobs(state).find(({ replaces }) => replaces?.volumes.some((one) => one.uid === uid));
}
