/**
 * Manages the copies of the cluster's state in a backup target: when a backup job stores a copy, how long it is kept,
 * and which copy a restore uses.
 */
import { ERROR_CODES, N3xError } from '../../base/errors.ts';
import { firstFew } from '../../base/first-few.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { Listing, SavedState } from '../../model/backup/stored-backup.ts';
import { shortId } from '../../model/backup/vm-backups.ts';
import { retained } from '../../model/snapshot/retention.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import type { BackupCommand } from './commands.ts';

/** Scheduled backups within this many ms share one state, so that a thousand VMs do not store it a thousand times. */
const SHARED_MS = 10 * 60_000;
/** The retention of saved states. */
const KEEP = { last: 3, days: 7 } as const;
/** Maximum number of clusters or states that an error names. */
const NAMED_MAX = 10;

/** Whether a backup job stores the cluster's state after its VM. */
export function savesState(state: ClusterState, { target = '', schedule, vm = '', createdAtMs }: BackupJob): boolean {
  const last = state.table('backuptarget').get(target)?.state;
  if (schedule === undefined || last === undefined || last.failure !== undefined) return true;
  const hasEarlierBackup = state.vm(vm)?.backups?.good.some((one) => one.target === target) === true;
  // A VM's first backup in a target always stores the state.
  return !hasEarlierBackup || Math.abs(createdAtMs - last.atMs) > SHARED_MS;
}

/**
 * Records on the target whether a job has stored the cluster's state. Several hosts do that concurrently, so the state
 * with the highest index wins.
 */
export function noteSavedState(tx: Transaction, job: BackupJob, { state }: BackupCommand<'backupEnd'>): void {
  const target = tx.state.table('backuptarget').get(job.target);
  if (target === undefined || state === undefined || state.index > tx.index) return;
  if (state.index >= (target.state?.index ?? 0)) tx.put({ ...target, state: { ...state, atMs: tx.atMs } });
}

function newestFirst(states: readonly SavedState[]): SavedState[] {
  return states.toSorted((a, b) => b.index - a.index);
}

/**
 * Returns the ids of the saved states that a prune deletes. States from before a recovery are kept, so that the
 * recovery can be undone.
 */
export function expiredStates(state: ClusterState, target: string, { states = [] }: Listing): string[] {
  // Nothing expires while the target has unreadable data.
  if (state.table('backuptarget').get(target)?.unreadable !== undefined) return [];
  const ofCluster = newestFirst(states).filter(({ clusterId }) => clusterId === state.cluster?.id);
  const staying = retained(KEEP, ofCluster);
  return ofCluster.filter((one) => !staying.has(one)).map(({ id }) => id);
}

/** The moment of a state, like 2026-12-31 02:30 UTC. */
function savedAtText({ atMs }: Pick<SavedState, 'atMs'>): string {
  // The Swedish locale gives the ISO format.
  const format = new Intl.DateTimeFormat('sv-SE', { dateStyle: 'short', timeStyle: 'short', timeZone: 'UTC' });
  return `${format.format(atMs)} UTC`;
}

/** States with their ids and times, the newest first. */
export function statesText(states: readonly SavedState[]): string {
  return firstFew(
    newestFirst(states).map((one) => `${shortId(one.id)} (${savedAtText(one)})`),
    NAMED_MAX,
  );
}

/** How a user names a state. */
export interface StateChoice {
  /** A name, or at least eight digits of an id. */
  readonly cluster?: string | undefined;
  readonly state?: string | undefined;
}

/**
 * Returns the saved state with the given id, or else the newest state of the named cluster, or of the only cluster. A
 * cluster that got a new id in a recovery counts once, unless it has also stored a state under its old id since then,
 * as after a recovery drill. Throws `N3X_NOT_FOUND` or `N3X_INVALID`.
 */
export function chooseState(states: readonly SavedState[], { cluster, state }: StateChoice): SavedState {
  if (state !== undefined) {
    const named = states.find(({ id }) => id.startsWith(state));
    if (named !== undefined) return named;
    throw new N3xError(ERROR_CODES.notFound, `there is no state ${state}: choose from ${statesText(states)}`);
  }
  const ofClusters = Map.groupBy(newestFirst(states), ({ clusterId }) => clusterId);
  const newest = [...ofClusters.values()].flatMap(([first]) => first ?? []);
  const byId = newest.find(({ clusterId }) => cluster && cluster.length >= 8 && clusterId.startsWith(cluster));
  if (byId !== undefined) return byId;
  // `formerly` lists the ids that a cluster had before its recoveries, and when each ended.
  const formerIds = newest.flatMap(({ formerly }) => formerly);
  const currentClusters = newest.filter(
    (one) => !formerIds.some((end) => end.clusterId === one.clusterId && end.atMs >= one.atMs),
  );
  const [chosen, another] = currentClusters.filter((one) => (cluster ?? one.cluster) === one.cluster);
  if (chosen !== undefined && another === undefined) return chosen;
  const choices = firstFew(
    currentClusters.map((one) => `${shortId(one.clusterId)} (${one.cluster} on ${one.host}, ${savedAtText(one)})`),
    NAMED_MAX,
  );
  if (chosen === undefined)
    throw new N3xError(ERROR_CODES.notFound, `the repository has no cluster ${cluster}: choose from ${choices}`);
  throw new N3xError(ERROR_CODES.invalid, `the repository has several clusters: give --cluster an id from ${choices}`);
}
