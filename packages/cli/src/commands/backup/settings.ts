/** The verbs of `backup target` and `backup schedule`. */
import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import type { Context } from '../../invocation/context.ts';
import { scheduleTable, scheduleText, targetTable } from '../../output/backup-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import {
  type ScheduleChangeFlags,
  type ScheduleFlags,
  scheduleChanges,
  scheduleRequest,
} from '../../sdk/requests/schedule-request.ts';
import { formatTime } from '../../sdk/texts/age.ts';
import { showList } from '../../verbs/listing.ts';
import type { TargetFiles } from './flags.ts';
import { projectQuery } from './jobs.ts';
import { readValues, type ValueFlags } from './keys.ts';

type TargetFlags = Partial<TargetFiles> & ValueFlags & { readonly secrets?: boolean };

/** The fields of a request for a target's key and login. */
async function accessFields(context: Context, flags: TargetFlags) {
  const { keyFile, credentialsFile, caFile, sshKeyFile, knownHostsFile } = flags;
  return { keyFile, credentialsFile, caFile, sshKeyFile, knownHostsFile, values: await readValues(context, flags) };
}

/** `backup target create NAME REPOSITORY`. */
export async function addTarget(
  context: Context,
  [name = '', repository = '']: readonly string[],
  flags: TargetFlags,
): Promise<void> {
  context.refuseStale();
  const { secrets } = flags;
  const files = await accessFields(context, flags);
  const answer = await context.call('addBackupTarget', {
    params: { name },
    body: { repository, ...files, ...(secrets === false && { secrets }) },
  });
  const how = answer.isNewRepository ? 'added, with a new repository' : 'added, with the repository that was there';
  await context.show(
    { name, ...answer },
    { names: [name], text: () => `backup target ${name}: ${answer.changed ? how : 'unchanged'}\n` },
  );
  context.showNotes(answer);
}

/** `backup target set NAME`. */
export async function setTarget(context: Context, [name = '']: readonly string[], flags: TargetFlags): Promise<void> {
  context.refuseStale();
  const body = { ...(await accessFields(context, flags)), secrets: flags.secrets };
  if (Object.values(body).every((one) => one === undefined))
    throw new UsageError('say what to change, for example --credentials FILE');
  const answer = await context.call('setBackupTarget', { params: { name }, body });
  const text = () => `backup target ${name}: ${answer.changed ? 'changed' : 'unchanged'}\n`;
  await context.show({ name, ...answer }, { names: [name], text });
  context.showNotes(answer);
}

/** `backup target list`. */
export async function listTargets(context: Context): Promise<void> {
  const answer = await context.call('listBackupTargets', { query: context.consistency });
  await showList(context, answer, { name: ({ name }) => name, table: targetTable });
}

/** `backup target delete NAME`. */
export async function removeTarget(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('removeBackupTarget', { params: { name } });
  await context.show(
    { name, ...answer },
    { names: [name], text: () => `backup target ${name}: removed; its repository stays\n` },
  );
}

async function showChange(
  context: Context,
  answer: RouteResult<'addBackupSchedule'>,
  changeWord: string,
): Promise<void> {
  const { name, nextAtMs } = answer.schedule;
  const text = () =>
    `backup schedule ${name}: ${answer.changed ? changeWord : 'unchanged'}; it runs next at ${formatTime(nextAtMs)}\n`;
  await context.show(answer, { names: [name], text });
  context.showNotes(answer);
}

/** `backup schedule create NAME`. */
export async function addSchedule(
  context: Context,
  [given = '']: readonly string[],
  flags: ScheduleFlags,
): Promise<void> {
  context.refuseStale();
  const name = vmNameIn(context.project, given);
  const body = scheduleRequest(flags);
  await showChange(context, await context.call('addBackupSchedule', { params: { name }, body }), 'added');
}

/** `backup schedule set NAME`. */
export async function setSchedule(
  context: Context,
  [given = '']: readonly string[],
  flags: ScheduleChangeFlags,
): Promise<void> {
  context.refuseStale();
  const name = vmNameIn(context.project, given);
  const body = scheduleChanges(flags);
  if (Object.keys(body).length === 0) throw new UsageError('say what to change, for example --at 03:30');
  await showChange(context, await context.call('setBackupSchedule', { params: { name }, body }), 'changed');
}

/** `backup schedule list`. */
export async function listSchedules(
  context: Context,
  _: readonly string[],
  flags: { readonly allProjects?: true },
): Promise<void> {
  const query = projectQuery(context, flags);
  const answer = await context.call('listBackupSchedules', { query });
  await showList(context, answer, { name: ({ name }) => name, table: scheduleTable });
}

/** `backup schedule show NAME`. */
export async function showSchedule(context: Context, [given = '']: readonly string[]): Promise<void> {
  const name = vmNameIn(context.project, given);
  const query = { ...context.consistency, project: projectOf(name) };
  const answer = await context.call('listBackupSchedules', { query });
  const schedule = answer.items.find((one) => one.name === name);
  if (schedule === undefined) {
    const message = `backup schedule ${name} does not exist: \`n3xctl backup schedule list -A\` shows those that do`;
    throw new N3xError(ERROR_CODES.notFound, message);
  }
  await context.show(schedule, {
    names: [name],
    mark: answer,
    text: () => scheduleText(schedule, context.paint, Date.now()),
  });
}

/** `backup schedule delete NAME`. */
export async function removeSchedule(context: Context, [given = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const name = vmNameIn(context.project, given);
  const answer = await context.call('removeBackupSchedule', { params: { name } });
  await context.show(
    { name, ...answer },
    { names: [name], text: () => `backup schedule ${name}: removed; its backups stay\n` },
  );
}
