/**
 * `backup restore --all`: starts one restore job for each VM of a cluster. The command keeps no state, so a second run
 * restores only what is still missing.
 */
import type { VmView } from '@n3x/core/api/schemas';
import type { BackupView, JobView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { DEFAULT_PROJECT, projectOf } from '@n3x/core/model/vm/vm-name';
import type { Context } from '../../invocation/context.ts';
import { Interrupted, reportOf } from '../../output/error-report.ts';
import { ExitWith } from '../../output/exit-codes.ts';
import { type Restored, restoreSummary } from '../../output/restore-text.ts';
import { parseDuration } from '../../sdk/requests/duration.ts';
import { concernsOneVm } from '../../verbs/several.ts';
import { type Flags, newVmFields } from './flags.ts';
import { waitForJob } from './jobs.ts';
import { awaitsBackup, backupOfVm, dataVerdict, hostsOf } from './present-data.ts';
import {
  backupsOfClusters,
  inRestoreOrder,
  type LastBackup,
  lastBackupPerVm,
  namesakes,
  type VmToRestore,
} from './restore-choice.ts';

/**
 * Maximum number of jobs that are started but not yet waited for. The cluster limits the active jobs, and forgets old
 * ones.
 */
const JOBS_MAX = 64;

/** One run of the command. It starts the restore jobs, waits for them, and collects a result for each VM. */
class Run {
  readonly results = new Map<string, Restored>();
  /** The backups of the VMs that do not exist. */
  readonly missing: BackupView[] = [];
  readonly #context: Context;
  readonly #flags: Flags;
  /** For each started job, a function that waits for its end and records the result. */
  readonly #jobWaiters: (() => Promise<void>)[] = [];

  constructor(context: Context, flags: Flags) {
    this.#context = context;
    this.#flags = flags;
  }

  /** Records the result for the backup's VM. */
  note(backup: BackupView, result: Restored['result'], more: Partial<Restored> = {}): void {
    this.results.set(backup.vm, { ...this.results.get(backup.vm), vm: backup.vm, backup, result, ...more });
  }

  /** Runs a step for one VM. Its failure is the result of that VM. */
  async attempt(backup: BackupView, step: () => Promise<void>): Promise<void> {
    if (this.#context.terminal.interrupted.aborted) {
      throw new Interrupted('stopped before all VMs were back', 'the same command restores the others');
    }
    try {
      await step();
    } catch (error) {
      if (!concernsOneVm(error)) throw error;
      const { code, message, exitCode } = reportOf(error);
      this.note(backup, 'failed', { error: { code, message, exitCode } });
    }
  }

  /** Records a job that has started, and queues a wait for it unless `--no-wait` is given. */
  track(backup: BackupView, job: JobView): void {
    this.note(backup, 'restoring', { job });
    if (this.#flags.wait === false) return;
    const wait = async () => this.note(backup, 'restored', { job: await waitForJob(this.#context, job) });
    this.#jobWaiters.push(() => this.attempt(backup, wait));
  }

  /** Waits until at most this many jobs are left. */
  async waitUntilJobsLeft(maxJobs: number): Promise<void> {
    while (this.#jobWaiters.length > maxJobs) await this.#jobWaiters.shift()?.();
  }

  /**
   * Restores an existing VM in place at once, since it already has its addresses and its host. A VM that does not exist
   * is queued in `missing`, to be restored in order later.
   */
  async plan(backup: BackupView, vm: VmView | undefined): Promise<void> {
    const { dryRun, to } = this.#flags;
    // After `cluster restore`, the power state is the user's choice, so respect it. Otherwise the VM may be stopped
    // only because its host was lost.
    const wasStopped = vm?.power === 'stopped' && awaitsBackup(vm);
    const start = this.#flags.start !== false && !wasStopped;
    this.note(backup, 'planned');
    if (vm === undefined) this.missing.push(backup);
    // `--to` applies only to a VM without a host.
    else if (!dryRun) await this.begin(backup, { inPlace: true, start, ...(to && vm.assignment === null && { to }) });
  }

  /** Restores VMs that do not exist. Without `mayStart`, they stay stopped. */
  async restore(backups: readonly BackupView[], mayStart: boolean): Promise<void> {
    const context = this.#context;
    const toRestore: VmToRestore[] = [];
    const projects = new Set([DEFAULT_PROJECT, ...(await context.call('listProjects')).items.map(({ name }) => name)]);
    for (const backup of backups) {
      await this.attempt(backup, async () => {
        const query = { backup: backup.id, target: backup.target };
        const { spec } = await context.call('getBackupManifest', { query });
        const name = projectOf(backup.vm);
        if (!projects.has(name)) {
          await context.call('createProject', { body: { name } });
          projects.add(name);
          context.warn([`project ${name} was created, without its quotas, approvals and members`]);
        }
        toRestore.push({ backup, spec });
      });
    }
    for (const { backup } of inRestoreOrder(toRestore)) {
      await this.begin(backup, mayStart ? this.#flags : { ...this.#flags, start: false });
    }
  }

  /** Starts the job for one VM. */
  async begin(backup: BackupView, flags: Flags): Promise<void> {
    const context = this.#context;
    await this.waitUntilJobsLeft(JOBS_MAX - 1);
    await this.attempt(backup, async () => {
      const body = { backup: backup.id, target: backup.target, inPlace: flags.inPlace, ...newVmFields(flags) };
      const { job, notes } = await context.call('restoreBackup', { body });
      context.warn(notes.map((text) => `${backup.vm}: ${text}`));
      this.note(backup, 'restoring', { notes });
      this.track(backup, job);
    });
  }
}

/** The backups of the chosen cluster. Throws when there are none, or when a newer one may be missing. */
async function backupsOf(context: Context, { target, cluster, force }: Flags): Promise<BackupView[]> {
  const { items, problems } = await context.call('listBackups', { query: { target } });
  if (problems.length > 0 && !force) {
    const advice = 'Choose a target with --target, or restore the listed backups with --force';
    throw new N3xError(ERROR_CODES.driver, `the list of backups is not complete: ${problems.join('; ')}. ${advice}`);
  }
  context.warn(problems.map((text) => `a VM or a newer backup may be missing: ${text}`));
  if (items.length > 0) return backupsOfClusters(items, cluster);
  throw new N3xError(ERROR_CODES.notFound, await whyNoBackups(context, target));
}

/**
 * Explains why there are no backups. A mistyped address creates a new, empty repository, which must not look like lost
 * backups or a missing permission.
 */
async function whyNoBackups(context: Context, target: string | undefined): Promise<string> {
  if (!(await context.call('whoami')).grants.some(({ role }) => role === 'admin')) {
    return 'there are no backups that you may see: backups of other clusters are for admins';
  }
  const where = target === undefined ? 'no target has backups' : `target ${target} has no backups`;
  return `${where}: check the repository in \`n3xctl backup target list\`, because a wrong path gives a new, empty one`;
}

/** Refuses a mistyped host or pool once, before any project is created, and also in a dry run. */
async function checkHostAndPool(context: Context, { to, pool }: Flags): Promise<void> {
  if (to === undefined && pool === undefined) return;
  const { items } = await context.call('listPools');
  const check = (flag: string, given: string | undefined, known: readonly string[]): void => {
    if (given === undefined || known.includes(given)) return;
    const choices = [...new Set(known)].slice(0, 16).join(', ');
    throw new N3xError(ERROR_CODES.notFound, `${flag} ${given} was not found: choose from ${choices}`);
  };
  const hosts = items.map(({ host }) => host);
  const pools = items.filter(({ host }) => host === (to ?? host)).map(({ name }) => name);
  check('--to: host', to, hosts);
  check('--pool: pool', pool, pools);
}

/** Decides for each chosen VM whether to skip or restore it. Starts the jobs for VMs that already exist. */
async function planRun(
  context: Context,
  flags: Flags,
  all: readonly BackupView[],
  chosen: readonly LastBackup[],
): Promise<Run> {
  // List the jobs before the VMs, so that a restore that ends between the two requests is still waited for.
  const jobs = (await context.call('listBackupJobs')).items.filter(({ endedAtMs }) => endedAtMs === undefined);
  const vms = new Map((await context.call('listVms')).items.map((vm) => [vm.name, vm]));
  const run = new Run(context, flags);
  const hasVolumes = [...vms.values()].some(({ volumes }) => volumes !== undefined);
  const hosts = hasVolumes ? await hostsOf(context) : [];
  for (const { backup: newest, isOld } of chosen) {
    const vm = vms.get(newest.vm);
    const backup = (vm && backupOfVm(vm, all)) ?? newest;
    const job = vm && jobs.find(({ creates, replaces }) => (creates ?? replaces)?.uid === vm.uid);
    const verdict = vm && dataVerdict(vm, all, hosts, job);
    if (verdict === 'there' && job !== undefined && !flags.dryRun) run.track(backup, job);
    else if (verdict === 'there') run.note(backup, 'exists');
    else if (vm === undefined && backup.vmDeleted && flags.maxAge !== 'any') run.note(backup, 'deleted');
    else if (isOld && verdict !== 'lost') run.note(backup, 'old');
    else if (verdict instanceof N3xError) await run.attempt(backup, () => Promise.reject(verdict));
    else await run.plan(backup, vm);
  }
  return run;
}

/**
 * Restores each chosen VM that lacks its data. `missing` are the backups of the VMs that did not exist. These start
 * only with `startsMissing`.
 */
export async function restoreChosen(
  context: Context,
  flags: Flags,
  all: readonly BackupView[],
  chosen: readonly LastBackup[],
  startsMissing: boolean,
): Promise<{ items: Restored[]; missing: BackupView[] }> {
  const run = await planRun(context, flags, all, chosen);
  const { missing } = run;
  if (!flags.dryRun && missing.length > 0) await run.restore(missing, startsMissing);
  await run.waitUntilJobsLeft(0);
  return { items: [...run.results.values()], missing };
}

/** Prints the failures, and throws their highest exit code. Does nothing without any. */
export function endWithFailures(
  context: Context,
  items: readonly Restored[],
  ...otherErrors: (N3xError | undefined)[]
): void {
  const failures = items.flatMap(({ vm, error }) => (error ? { ...error, message: `${vm}: ${error.message}` } : []));
  for (const error of otherErrors) if (error !== undefined) failures.push(reportOf(error));
  if (!context.structured) for (const { message } of failures) context.note(`n3xctl: ${message}`);
  if (failures.length > 0) throw new ExitWith(failures.reduce((highest, one) => Math.max(highest, one.exitCode), 0));
}

/** `backup restore --all`. Ends with the highest exit code of the failures. */
export async function restoreAll(context: Context, flags: Flags): Promise<void> {
  context.refuseStale();
  const { maxAge = '7d' } = flags;
  const maxAgeMs = maxAge === 'any' ? Number.POSITIVE_INFINITY : parseDuration('--max-age', maxAge);
  await checkHostAndPool(context, flags);
  const all = await backupsOf(context, flags);
  // Only an explicit `--project` limits the restore. The default project does not, since the user asked for all VMs.
  const { project } = context.options;
  const chosen = lastBackupPerVm(all, maxAgeMs, Date.now()).filter(
    ({ backup }) => project === undefined || project === projectOf(backup.vm),
  );
  if (chosen.length === 0)
    throw new N3xError(ERROR_CODES.notFound, `project ${project} has no backups in that cluster`);
  // A VM that the cluster lacks may have been deleted on purpose, or may run elsewhere.
  const { items, missing } = await restoreChosen(context, flags, all, chosen, false);
  const names = items
    .filter(({ result }) => !['failed', 'old', 'deleted', 'exists'].includes(result))
    .map(({ vm }) => vm);
  await context.show({ items }, { names, text: () => restoreSummary(items, context.paint, Date.now()) });
  if (flags.dryRun && missing.length > 0) {
    context.tell(
      'a dry run does not check whether the VMs fit: create their networks and secrets first, or add --strict',
    );
  }
  for (const { vm, id } of missing.flatMap((backup) => namesakes(all, backup, maxAgeMs))) {
    context.warn([
      `an earlier VM was also called ${vm}. If it was renamed, run \`n3xctl backup restore ${id.slice(0, 8)} --as NAME\``,
    ]);
  }
  const old = items.filter(({ result }) => result === 'old').length;
  if (old > 0) {
    const why = `their backups ended over ${maxAge} before the others, as after a deletion`;
    context.warn([`skipped ${old} of the VMs, because ${why}: --max-age any restores them too`]);
  }
  const deleted = items.filter(({ result }) => result === 'deleted').length;
  if (deleted > 0)
    context.warn([`skipped ${deleted} of the VMs, because they were deleted: --max-age any restores them too`]);
  const stopped = missing.map(({ vm }) => vm).filter((vm) => names.includes(vm));
  if (stopped.length > 0 && flags.start !== false) {
    const why = 'a backup does not say whether its VM was deleted later, so these VMs come back stopped';
    context.tell(`${why}. Start those that you want: n3xctl vm start ${stopped.join(' ')}`);
  }
  endWithFailures(context, items);
}
