/** Implements the `project` verbs. */
import type { Context } from '../../invocation/context.ts';
import { approvalsText, projectDetails, projectLine, projectTable } from '../../output/project-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { type ApprovalFlags, parseApprovals } from '../../sdk/requests/approvals.ts';
import { parseNewProject, parseProjectSettings } from '../../sdk/requests/project-settings.ts';
import { readingVerbs } from '../../verbs/listing.ts';

/** `project list` and `project show NAME`. */
export const { list, show } = readingVerbs({
  kind: 'project',
  all: (client, read) => client.call('listProjects', read),
  one: (client, read) => client.call('getProject', read),
  table: projectTable,
  details: (project, _paint, nowMs) => projectDetails(project, nowMs),
});

/** `project create NAME [SETTING...]`. */
export async function create(context: Context, [name = '', ...texts]: readonly string[]): Promise<void> {
  context.refuseStale();
  const body = { name, ...parseNewProject(texts) };
  const answer = await context.call('createProject', { body });
  const text = () => projectLine(answer.project, answer.changed ? 'created' : 'unchanged');
  await context.show(answer, { names: [name], text });
  context.showNotes(answer);
}

/** `project set NAME SETTING...`. */
export async function set(
  context: Context,
  [name = '', ...texts]: readonly string[],
  flags: ApprovalFlags,
): Promise<void> {
  context.refuseStale();
  const approvals = parseApprovals(flags, context.pathBase);
  const hasApprovals = Object.keys(approvals).length > 0;
  if (texts.length === 0 && !hasApprovals)
    throw new UsageError("missing required argument 'setting': give KEY=VALUE, --source, --network or --image");
  const body = { ...parseProjectSettings(texts), ...approvals };
  const answer = await context.call('setProject', { params: { name }, body });
  const text = () =>
    projectLine(answer.project, answer.changed ? 'set' : 'unchanged') +
    (hasApprovals ? approvalsText(answer.project) : '');
  await context.show(answer, { names: [name], text });
  context.showNotes(answer);
}

/** `project delete NAME`. */
export async function remove(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('deleteProject', { params: { name } });
  await context.show({ name, ...answer }, { names: [name], text: () => `project ${name}: deleted\n` });
}
