/** `cluster init`, `join`, `status`, `set` and `leave`. */

import type { RouteResult } from '@n3x/core/api/routes';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { parseToken } from '@n3x/core/join/token';
import type { Context } from '../../invocation/context.ts';
import { clusterText } from '../../output/cluster-text.ts';
import { CommandFailure, NO_QUORUM_ADVICE } from '../../output/error-report.ts';
import { situationFields } from '../../output/situation-text.ts';
import { renderFields } from '../../output/table.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseClusterSettings } from '../../sdk/requests/cluster-settings.ts';
import { knownFollows } from '../../verbs/follow-facts.ts';
import { waitUntilGone } from '../../wait/gone-wait.ts';

/** Longest token, in characters, that is read from standard input. */
const TOKEN_LENGTH_MAX = 2048;
/** Time limit in ms of a join. A host that brings its objects also renames its files. */
const JOIN_MS = 30_000;

async function showMembership(context: Context, verb: string, answer: RouteResult<'initCluster'>): Promise<void> {
  const text = () => `host ${answer.name} ${verb} cluster ${answer.clusterName} (${answer.clusterId})\n`;
  await context.show(answer, { names: [answer.clusterName], text });
}

export async function init(
  context: Context,
  _args: readonly string[],
  options: { readonly name: string },
): Promise<void> {
  context.refuseStale();
  // `pinned` keeps retries on the host that was reached first, since the request is about that host.
  const answer = await context.call('initCluster', { body: { name: options.name }, pinned: true });
  await showMembership(context, 'created', answer);
}

async function tokenFromInput(context: Context): Promise<string> {
  let text = '';
  for await (const chunk of context.terminal.stdin) {
    text += String(chunk).replaceAll(/\s/g, '');
    if (text.length > TOKEN_LENGTH_MAX) throw new UsageError('standard input is too long for a token');
  }
  if (text === '') throw new UsageError('standard input is empty: expected a token');
  return text;
}

/** A well-formed join token, from standard input for `-`. Throws `UsageError`. */
export async function readJoinToken(context: Context, given: string): Promise<string> {
  const token = given === '-' ? await tokenFromInput(context) : given.replaceAll(/\s/g, '');
  if (token === '') throw new UsageError('the token is empty');
  if (token.startsWith('n3xl')) throw new UsageError('this is an invitation for a user: use it with "n3xctl login"');
  const parsed = parseToken(token);
  if (!parsed.ok) throw new UsageError(parsed.message);
  return token;
}

/** `cluster join TOKEN`. A `-` reads the token from standard input, which keeps it out of process lists. */
export async function join(
  context: Context,
  args: readonly string[],
  options: { readonly abandon?: true } = {},
): Promise<void> {
  context.refuseStale();
  const token = await readJoinToken(context, args[0] ?? '');
  const body = options.abandon === true ? { token, abandon: true } : { token };
  const answer = await context.call('joinCluster', { body, deadline: context.deadline(JOIN_MS), pinned: true });
  await showMembership(context, 'joined', answer);
  context.showNotes(answer);
}

/** Time limit in ms for fetching the coverage. */
const COVERAGE_MS = 3_000;

/**
 * Fetches the coverage: a summary of what the loss of a host would cost. It never throws, so that `cluster status`
 * still works.
 */
async function coverageOf({ client }: Context): Promise<string> {
  try {
    const query = { consistency: 'stale' } as const;
    return (await client.call('getCoverage', { deadline: new Deadline(COVERAGE_MS), query })).summary;
  } catch (error) {
    return `unknown: ${describeError(error)}`;
  }
}

/** Time limit in ms for asking a host about itself, after the command's own time is up. */
const LOCAL_MS = 2_000;

/**
 * Rethrows the error. If the quorum is missing, adds the situation as the answering host sees it.
 */
async function explainNoQuorum(context: Context, error: unknown): Promise<never> {
  if (!(error instanceof N3xError) || error.code !== ERROR_CODES.noQuorum) throw error;
  const asked = context.call('listSituations', { deadline: new Deadline(LOCAL_MS), query: { consistency: 'stale' } });
  // Without an answer, the first error says enough.
  const { items } = await asked.catch(() => ({ items: [] }));
  if (items.length === 0) throw error;
  const told = renderFields(situationFields(items, (_, text) => text, Date.now()));
  const hint = `${NO_QUORUM_ADVICE}\n${told.trimEnd()}`;
  throw new CommandFailure(error.code, error.message, { hint, details: { ...error.details } });
}

export async function status(context: Context): Promise<void> {
  const answer = await context.client
    .call('getCluster', { deadline: context.requestDeadline(), query: context.consistency })
    .catch((error: unknown) => explainNoQuorum(context, error));
  await context.show(answer, {
    names: [answer.cluster.name],
    text: async () => {
      const coverage = answer.leader === null ? undefined : await coverageOf(context);
      const follows = answer.leader === null ? [] : await knownFollows(context);
      return clusterText(
        { ...answer, coverage, follows },
        context.paint,
        Date.now(),
        context.options.output === 'wide',
      );
    },
    mark: answer,
  });
}

/** `cluster set voters=N replace-after=DURATION strategy=STRATEGY`. */
export async function set(context: Context, args: readonly string[]): Promise<void> {
  context.refuseStale();
  const body = parseClusterSettings(args);
  const answer = await context.call('setCluster', { body });
  await context.show(answer, { names: [], text: () => `cluster: ${answer.changed ? 'set' : 'unchanged'}\n` });
}

/** `cluster leave [HOST]`. */
export async function leave(
  context: Context,
  args: readonly string[],
  { wait }: { readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const host = args[0];
  if (host === undefined && context.client.via === 'tls') {
    throw new UsageError('any host may answer a remote command: name the host to remove', 'n3xctl cluster leave HOST');
  }
  if (host === undefined && context.client.hostCount > 1) {
    throw new UsageError(
      'several n3xd run here: name the host to remove',
      'n3xctl cluster leave HOST, or choose an n3xd with --socket',
    );
  }
  // With `--wait`, the name of the host to wait for. Look it up now, while this host is still a member.
  const awaitedHost = wait && (host ?? (await context.call('getLocal')).name);
  const answer = await context.call('leaveCluster', {
    body: host === undefined ? {} : { host },
    pinned: host === undefined,
  });
  context.showNotes(answer);
  const isCancelled = answer.noteCodes?.includes('JoinCancelled') === true;
  if (awaitedHost && !isCancelled) await waitUntilGone(context, 'host', awaitedHost);
  const who = host === undefined ? 'this host' : `host ${host}`;
  const change = answer.changed ? 'leaves the cluster' : 'unchanged';
  const text = () => `${who}: ${isCancelled ? 'keeps its own cluster' : wait ? 'has left the cluster' : change}\n`;
  await context.show(
    { ...(host === undefined ? {} : { host }), ...answer },
    { names: host === undefined ? [] : [host], text },
  );
}
