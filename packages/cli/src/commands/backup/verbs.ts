/** The verbs that make, list and read backups. */

import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { backupTable, jobLine } from '../../output/backup-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { showList } from '../../verbs/listing.ts';
import { afterTakeOver } from '../../wait/transfer-wait.ts';
import { type Flags, newVmFields } from './flags.ts';
import { projectQuery, waitForJob } from './jobs.ts';
import { restoreAll } from './restore-all.ts';

/** Starts a job, waits for it unless `--no-wait` is given, and shows it. */
async function runJob(
  context: Context,
  flags: Flags,
  start: () => Promise<RouteResult<'createBackup'>>,
): Promise<void> {
  context.refuseStale();
  const { job: started, notes } = await start();
  context.warn(notes);
  const job = flags.wait === false ? started : await waitForJob(context, started);
  // What the job has produced: the short id of a backup, or the name of a restored VM.
  const resultName =
    job.type === 'backup'
      ? job.backup?.slice(0, 8)
      : job.type === 'restore'
        ? (job.creates ?? job.replaces)?.name
        : undefined;
  await context.show(
    { job, notes },
    { names: [(job.state === 'done' && resultName) || job.name], text: () => jobLine(job) },
  );
}

/** The request fields that select a backup. */
function backupSelection(context: Context, [backup = '']: readonly string[], { target }: Flags) {
  return { backup, project: context.project, target };
}

/** `backup create VM`. */
export function now(context: Context, [name = '']: readonly string[], flags: Flags): Promise<void> {
  const body = { target: flags.target, quiesce: flags.quiesce, full: flags.full };
  return runJob(context, flags, () =>
    afterTakeOver(context, () => context.call('createBackup', { params: { name }, body })),
  );
}

/** `backup list [VM]`. It shows what it has found, and fails if a target could not be read. */
export async function list(context: Context, [vm]: readonly string[], flags: Flags): Promise<void> {
  const query = {
    ...(vm === undefined ? projectQuery(context, flags) : { ...context.consistency, vm }),
    target: flags.target,
  };
  const answer = await context.call('listBackups', { query });
  await showList(context, answer, { name: ({ id }) => id.slice(0, 8), table: backupTable });
  if (answer.problems.length > 0)
    throw new N3xError(ERROR_CODES.driver, `the list is not complete: ${answer.problems.join('; ')}`);
  if (vm !== undefined && answer.items.length === 0)
    context.tell(`${vm} has no backup: "n3xctl backup list -A" shows all`);
  else if (!flags.allProjects && answer.items.length === 0)
    context.tell(`project ${context.project} has no backups: -A shows all projects`);
}

/** `backup restore BACKUP`, or `--all`. */
export function restore(context: Context, args: readonly string[], flags: Flags): Promise<void> {
  if (flags.all && (args.length > 0 || flags.as !== undefined)) {
    throw new UsageError('--all restores every VM under its own name, so it takes no backup and no --as');
  }
  if (flags.all && flags.inPlace)
    throw new UsageError('--all restores in place only where the data is lost: leave out --in-place, or name one VM');
  if (flags.all) return restoreAll(context, flags);
  if (args.length === 0) throw new UsageError('name a VM or a backup, or restore every VM with --all');
  if ((flags.cluster ?? flags.maxAge ?? flags.dryRun ?? flags.force) !== undefined) {
    throw new UsageError('--cluster, --max-age, --dry-run and --force go only with --all');
  }
  const as = flags.as === undefined ? undefined : vmNameIn(context.project, flags.as);
  const body = { ...backupSelection(context, args, flags), as, inPlace: flags.inPlace, ...newVmFields(flags) };
  return runJob(context, flags, () => afterTakeOver(context, () => context.call('restoreBackup', { body })));
}

/** `backup test BACKUP`. */
export function test(context: Context, args: readonly string[], flags: Flags): Promise<void> {
  const body = { ...backupSelection(context, args, flags), host: flags.to, pool: flags.pool };
  return runJob(context, flags, () => context.call('testBackup', { body }));
}

/**
 * Returns the request options for the target of `--target`, or for the only target. Without either, throws a usage
 * error with the given message.
 */
async function targetRequest(context: Context, { target }: Flags, usageMessage: string) {
  const deadline = context.requestDeadline();
  if (target !== undefined) return { deadline, params: { name: target } };
  const [only, ...others] = (await context.client.call('listBackupTargets', { deadline })).items;
  if (only === undefined || others.length > 0) throw new UsageError(usageMessage);
  return { deadline, params: { name: only.name } };
}

/** `backup verify [BACKUP]`. */
export function verify(context: Context, args: readonly string[], flags: Flags): Promise<void> {
  return runJob(context, flags, async () => {
    const { client } = context;
    if (args.length > 0)
      return await client.call('verifyBackup', {
        deadline: context.requestDeadline(),
        body: backupSelection(context, args, flags),
      });
    const request = await targetRequest(context, flags, 'name a VM, a backup, or a target with --target');
    return await client.call('verifyBackupTarget', request);
  });
}

export function prune(context: Context, _: readonly string[], flags: Flags): Promise<void> {
  return runJob(context, flags, async () =>
    context.call('pruneBackupTarget', await targetRequest(context, flags, 'name a target with --target')),
  );
}

/** `backup delete ID`. */
export async function remove(context: Context, args: readonly string[], flags: Flags): Promise<void> {
  const [id = ''] = args;
  // Like `vm delete`, it never asks a script.
  await agree(context, `Deleting backup ${id}.`, id, flags.yes === true || context.terminal.stdin.isTTY !== true);
  return runJob(context, flags, () => context.call('deleteBackup', { body: backupSelection(context, args, flags) }));
}
