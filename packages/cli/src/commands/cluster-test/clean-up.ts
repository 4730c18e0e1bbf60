/** Creates the project of a cluster test, and deletes it with everything that the test has put into it. */
import type { VmView } from '@n3x/core/api/schemas';
import type { JobView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type Context, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { stateText } from '../../wait/vm-goal.ts';
import { waitForJob } from '../backup/jobs.ts';
import { isTestName, PROJECT_MARK, TEST_PROJECT, testNumber } from './names.ts';
import { isClusterError } from './results.ts';

const params = { name: TEST_PROJECT };
const query = { project: TEST_PROJECT };

function ignoreNotFound(error: unknown): undefined {
  if (!(error instanceof N3xError) || error.code !== ERROR_CODES.notFound) throw error;
  return undefined;
}

/**
 * Creates the project, unless an earlier test has left it behind. Returns the highest number in the names of its VMs
 * and images, such as 3 for `guest-3`.
 */
export async function createProject(context: Context): Promise<number> {
  await context.call('createProject', { body: params });
  const set = { [PROJECT_MARK]: 'made by n3xctl cluster test, and deleted by it' };
  await context.call('annotateProject', { params, body: { set } });
  const [vms, images] = await Promise.all([context.call('listVms', { query }), context.call('listImages', { query })]);
  return Math.max(0, ...[...vms.items, ...images.items].map(({ name }) => testNumber(name)));
}

/** Rejects if the caller may not make the project, or if a user has one with its name. Changes nothing. */
export async function checkProject(context: Context): Promise<void> {
  if (!(await hasProject(context))) await context.call('createProject', { body: params, dryRun: true });
}

/**
 * Whether the test's project exists. Rejects with `N3X_CONFLICT` if it lacks the test's annotation, and so is a user's.
 */
export async function hasProject(context: Context): Promise<boolean> {
  const project = await context.call('getProject', { params }).catch(ignoreNotFound);
  if (project === undefined || project.annotations?.[PROJECT_MARK] !== undefined) return project !== undefined;
  const advice = `delete it with \`n3xctl project delete ${TEST_PROJECT}\``;
  throw new N3xError(ERROR_CODES.conflict, `the test needs the name of the project ${TEST_PROJECT}: ${advice}`);
}

/** Cancels the test's running jobs, and returns the targets that may hold a backup of the test. */
async function endJobs(context: Context): Promise<Set<string>> {
  const jobs = (await context.call('listBackupJobs', { query })).items.filter(
    ({ vm }) => vm === undefined || isTestName(vm),
  );
  const isActive = ({ endedAtMs }: JobView) => endedAtMs === undefined;
  for (const { name } of jobs.filter(isActive)) await context.call('cancelBackupJob', { params: { name } });
  // `starts` counts how often a host has begun the job.
  return new Set(jobs.flatMap(({ type, starts, target = [] }) => (type === 'backup' && starts > 0 ? target : [])));
}

/** Deletes this cluster's backups of test VMs. Returns a note if some may remain, as in an append-only target. */
async function deleteBackups(context: Context, target: string): Promise<string[]> {
  const { cluster } = await context.call('getCluster');
  try {
    const list = await context.call('listBackups', { query: { ...query, target } });
    if (list.problems.length > 0) throw new N3xError(ERROR_CODES.driver, list.problems.join('; '));
    for (const { id } of list.items.filter(({ vm, clusterId }) => isTestName(vm) && clusterId === cluster.id)) {
      context.restartClock();
      const body = { backup: id, ...query, target };
      await waitForJob(context, (await context.call('deleteBackup', { body })).job);
    }
    return [];
  } catch (error) {
    if (!isClusterError(error)) throw error;
    return [`target ${target} may keep backups of the test, which "n3xctl backup list -A" shows: ${error.message}`];
  }
}

/** What the clean-up has asked to be deleted, and is still there. */
interface Leftovers {
  /** Describes the first VM or volume whose deletion is worth waiting for. */
  readonly awaited: string | undefined;
  /** A VM on an unreachable host. */
  readonly lost: VmView | undefined;
}

/** Asks for the deletion of the VMs and their former volumes. */
async function deleteVms(context: Context): Promise<Leftovers> {
  const vms = (await context.call('listVms', { query })).items.filter(({ name }) => isTestName(name));
  for (const { name } of vms.filter(({ deleting }) => !deleting)) {
    await context.call('deleteVm', { params: { name }, query: {} }).catch(ignoreNotFound);
  }
  const volumes = (await context.call('listVolumes')).items.filter(
    (one) => one.vm === null && isTestName(one.formerVm),
  );
  for (const { uid } of volumes.filter(({ state }) => state !== 'deleting')) {
    await context.call('deleteVolume', { params: { ref: uid } }).catch(ignoreNotFound);
  }
  const lost = vms.find(({ phase }) => phase === 'lost');
  const vm = vms.find(({ phase }) => phase !== 'lost');
  if (vm !== undefined) return { lost, awaited: `the deletion of VM ${vm.name} (${stateText(vm)})` };
  // n3x removes a volume on a lost host or in a failed pool after the repair, and needs no project for that.
  const failedPools = (await context.call('listPools')).items.filter(({ failure }) => failure !== undefined);
  const volume = volumes.find(
    ({ reachable, host, pool }) => reachable && !failedPools.some((one) => one.host === host && one.name === pool),
  );
  return { lost, awaited: volume && `the deletion of volume ${volume.uid} on ${volume.host}` };
}

/**
 * Deletes everything that a test has created. Passes notes about backups that may remain to `onNotes`. Rejects if
 * something remains in the cluster.
 */
export async function cleanUp(context: Context, onNotes: (notes: readonly string[]) => void): Promise<void> {
  if (!(await hasProject(context))) return;
  const targets = await endJobs(context);
  let remains = await deleteVms(context);
  for (const target of targets) {
    context.restartClock();
    onNotes(await deleteBackups(context, target));
  }
  context.restartClock();
  // Cancel again: a job that deletes a backup may still be queued behind a long job of the user.
  await endJobs(context);
  const waitStatus = () => ({
    what: remains.awaited ?? 'the cluster',
    show: `n3xctl vm list --project ${TEST_PROJECT}`,
  });
  await pollWithProgress(context, context.deadline(WAIT_TIMEOUT_MS), waitStatus, async () => {
    remains = await deleteVms(context);
    // Polling continues while the result is undefined.
    return remains.awaited === undefined || undefined;
  });
  const { lost } = remains;
  if (lost !== undefined)
    throw new N3xError(ERROR_CODES.unreachable, `its VM ${lost.name} is on ${lost.hostName}, which is unreachable`);
  for (const { name } of (await context.call('listImages', { query })).items.filter((one) => isTestName(one.name))) {
    await context.call('deleteImage', { params: { name }, query: {} }).catch(ignoreNotFound);
  }
  await context.call('deleteProject', { params });
}
