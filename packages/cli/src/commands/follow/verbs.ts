/** Implements the `follow` verbs. */
import type { FollowDetail } from '@n3x/core/api/follow-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { windowText } from '@n3x/core/model/follow/window';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { commitText } from '../../output/follow-brief.ts';
import { followDetails, followLine, followTable } from '../../output/follow-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { approvalText, shortCommit } from '../../sdk/texts/follow-changes.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { showList } from '../../verbs/listing.ts';
import { followFailure, waitForFollow } from '../../wait/follow-wait.ts';
import { type FollowFlags, followChanges, followRequest } from './settings.ts';

type Args = readonly string[];
type ChangeAnswer = RouteResult<'pauseFollow'>;

interface Wait {
  readonly wait?: boolean;
}

/** The given name, or else that of the only follow. */
async function followName(context: Context, [given]: Args): Promise<string> {
  if (given !== undefined) return given;
  const { items } = await context.call('listFollows', { query: context.consistency });
  const [only, another] = items;
  if (another !== undefined)
    throw new UsageError(`name one of the follows: ${items.map(({ name }) => name).join(', ')}`);
  if (only !== undefined) return only.name;
  const hint = 'n3xctl follow create NAME --flake REF begins to follow one';
  throw new CommandFailure(ERROR_CODES.notFound, 'the cluster follows no branch', { hint });
}

/**
 * Prints the result of a change. With `wait`, also waits until the follow has finished or cannot continue, and prints
 * or throws that outcome.
 */
async function showChange(
  context: Context,
  name: string,
  answer: ChangeAnswer,
  outcomeText: string,
  wait = false,
): Promise<void> {
  const line = `follow ${name}: ${answer.changed ? outcomeText : 'unchanged'}\n`;
  if (!wait) return await context.show({ name, ...answer }, { names: [name], text: () => line });
  if (!context.structured && !context.quiet) context.write(line);
  const follow = await waitForFollow(context, name);
  const failure = followFailure(follow, Date.now());
  await context.show({ name, ...answer, follow }, { names: [name], text: () => (failure ? '' : followLine(follow)) });
  if (failure !== undefined) throw failure;
}

/** `follow create NAME`. */
export async function create(context: Context, [name = '']: Args, flags: FollowFlags & Wait): Promise<void> {
  context.refuseStale();
  const body = followRequest(flags, context.terminal);
  const answer = await context.call('createFollow', { params: { name }, body });
  const outcomeText = `created${body.window ? `, with the window ${windowText(body.window)}` : ''}`;
  await showChange(context, name, answer, outcomeText, flags.wait);
  if (answer.changed && !flags.wait)
    context.tell(`it deploys the head of the branch now: see "n3xctl follow show ${name}"`);
}

/** `follow set [FOLLOW]`. */
export async function set(context: Context, args: Args, { wait, ...flags }: FollowFlags & Wait): Promise<void> {
  context.refuseStale();
  if (Object.keys(flags).length === 0)
    throw new UsageError('say what to change, for example --window "Sun 03:00-05:00"');
  const name = await followName(context, args);
  // The request replaces the whole window. So if only one of `--window` and `--time-zone` is given, fetch the other
  // part.
  const needsStoredWindow = (flags.window === undefined) !== (flags.timeZone === undefined);
  const before = needsStoredWindow ? await context.call('getFollow', { params: { name } }) : undefined;
  const body = followChanges(flags, context.terminal, before?.settings.window);
  const outcomeText = `changed${body.window ? `, with the window ${windowText(body.window)}` : ''}`;
  await showChange(context, name, await context.call('setFollow', { params: { name }, body }), outcomeText, wait);
}

export async function list(context: Context): Promise<void> {
  const answer = await context.call('listFollows', { query: context.consistency });
  await showList(context, answer, { name: ({ name }) => name, table: followTable });
}

/** `follow show [FOLLOW]`. */
export async function show(context: Context, args: Args): Promise<void> {
  const name = await followName(context, args);
  const follow = await context.call('getFollow', { params: { name }, query: context.consistency });
  const text = () => followDetails(follow, context.paint, Date.now(), context.options.output === 'wide');
  await context.show(follow, { names: [name], text, mark: follow });
}

/** `follow pause [FOLLOW]`. */
export async function pause(context: Context, args: Args): Promise<void> {
  context.refuseStale();
  const name = await followName(context, args);
  await showChange(context, name, await context.call('pauseFollow', { params: { name } }), 'paused');
}

/** `follow resume [FOLLOW]`. */
export async function resume(context: Context, args: Args, { wait }: Wait): Promise<void> {
  context.refuseStale();
  const name = await followName(context, args);
  await showChange(context, name, await context.call('resumeFollow', { params: { name } }), 'resumed', wait);
}

/** The error when no commit waits for an approval, or another one than `wanted`. */
function nothingToApprove(
  { name, state, approval, waitsOn }: FollowDetail,
  wanted: string | undefined,
): CommandFailure {
  const why =
    waitsOn === 'window'
      ? `to skip the window, run "n3xctl follow set ${name} --window none"`
      : `its state is ${state}`;
  const message =
    approval === null
      ? `no commit of follow ${name} waits for an approval: ${why}`
      : `commit ${shortCommit(approval.commit)} waits for an approval, not ${wanted}: nothing was approved`;
  return new CommandFailure(ERROR_CODES.conflict, message, { hint: `see: n3xctl follow show ${name}` });
}

/** `follow approve [FOLLOW]`. The request names the commit that the user has seen, so a newer one is never approved. */
export async function approve(
  context: Context,
  args: Args,
  flags: Wait & { readonly commit?: string; readonly yes?: true },
): Promise<void> {
  context.refuseStale();
  const wanted = flags.commit?.toLowerCase();
  if (wanted !== undefined && !/^[0-9a-f]{7,40}$/.test(wanted))
    throw new UsageError(`--commit: "${flags.commit}" is not the id of a commit: write 7 to 40 of its hex digits`);
  const name = await followName(context, args);
  const follow = await context.call('getFollow', { params: { name } });
  const { approval, change, deployed, outcomes, index } = follow;
  // A script may repeat its approval. So accept a commit that is already being deployed, or has been.
  if (approval === null && wanted !== undefined && (change ?? deployed)?.commit.startsWith(wanted))
    return await showChange(context, name, { changed: false, index }, '', flags.wait);
  if (approval === null || !approval.commit.startsWith(wanted ?? '')) throw nothingToApprove(follow, wanted);
  const { commit } = approval;
  const commitInfo = [change, ...outcomes].find((one) => one?.commit === commit) ?? { commit, subject: '' };
  const warning = [
    `Commit ${commitText(commitInfo)}`,
    ...approvalText(follow).map((line) => `  ${printable(line)}`),
  ].join('\n');
  if (flags.yes && !context.structured && !context.quiet) context.note(warning);
  await agree(context, warning, name, flags.yes === true);
  const answer = await context.call('approveFollow', { params: { name }, body: { commit } });
  await showChange(context, name, answer, `commit ${shortCommit(commit)} is approved`, flags.wait);
}

/** `follow delete FOLLOW`. */
export async function remove(context: Context, [name = '']: Args): Promise<void> {
  context.refuseStale();
  const answer = await context.call('deleteFollow', { params: { name } });
  await showChange(context, name, answer, 'deleted; hosts and objects stay as they are');
}
