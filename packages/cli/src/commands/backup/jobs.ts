/** Backup jobs: waiting for one, listing them, and cancelling one. */

import type { JobView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { jobSubject, jobTable } from '../../output/backup-text.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { warningText } from '../../output/warning-text.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { progressText } from '../../sdk/texts/backup-summary.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { showList } from '../../verbs/listing.ts';
import { type WaitFlag, waitForHosts } from '../../wait/hosts-wait.ts';
import { pollWithProgress } from '../../wait/poll.ts';

/** Default time limit of a job, in ms. */
export const JOB_MS = 72 * 3_600_000;

/** Builds the query for a list: limited to the current project, unless `--all-projects` is given. */
export function projectQuery(context: Context, { allProjects }: { readonly allProjects?: true }) {
  return { ...context.consistency, ...(allProjects ? {} : { project: context.project }) };
}

/** Waits until a job has ended. Rejects with its reason when it has failed. */
export async function waitForJob(context: Context, started: JobView): Promise<JobView> {
  const { name } = started;
  let job = started;
  const check = async () => {
    job = await context.call('getBackupJob', { params: { name } });
    return job.endedAtMs === undefined ? undefined : true;
  };
  const waitStatus = () => ({ what: `${jobSubject(started)} (job ${name})`, show: 'n3xctl backup job list' });
  const line = () => `${jobSubject(job)}: ${printable(progressText(job))}`;
  await pollWithProgress(context, context.deadline(JOB_MS), waitStatus, check, { line });
  if (job.state === 'done') return job;
  throw new CommandFailure(ERROR_CODES.driver, `${jobSubject(job)} failed: ${job.message}`, { details: { job } });
}

export async function list(
  context: Context,
  _: readonly string[],
  flags: { readonly allProjects?: true },
): Promise<void> {
  const query = projectQuery(context, flags);
  const answer = await context.call('listBackupJobs', { query });
  await showList(context, answer, { name: ({ name }) => name, table: jobTable });
  context.warn(answer.warnings?.map(warningText) ?? []);
}

/** `backup cancel JOB`. */
export async function cancel(context: Context, [given = '']: readonly string[], { wait }: WaitFlag): Promise<void> {
  context.refuseStale();
  const name = vmNameIn(context.project, given);
  const request = { deadline: context.requestDeadline(), params: { name } };
  const job = wait ? await context.call('getBackupJob', request) : undefined;
  const answer = await context.call('cancelBackupJob', request);
  if (job !== undefined) await waitForHosts(context, { kind: 'backup', object: name }, [job.host]);
  const text = () => `job ${name}: ${answer.changed ? 'cancelled' : 'had ended already'}\n`;
  await context.show({ name, ...answer }, { names: [name], text });
}
