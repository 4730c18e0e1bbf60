/**
 * Looks up the details about follows that other nouns' verbs show. The lookups are best effort: a failure must not fail
 * the verb.
 */
import type { FollowView } from '@n3x/core/api/follow-routes';
import { N3xError } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { Deadline } from '../sdk/client/deadline.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { type Followed, hostPendingText, objectPendingText } from '../sdk/texts/follow-changes.ts';

/** Time limit in ms for each request. */
const REQUEST_TIMEOUT_MS = 3_000;

const staleReadOptions = () => ({
  deadline: new Deadline(REQUEST_TIMEOUT_MS),
  query: { consistency: 'stale' } as const,
});

/** Swallows API and connection errors. A user may lack the right to see follows. */
function ignoreApiError(error: unknown): undefined {
  if (error instanceof N3xError || error instanceof ConnectionError) return undefined;
  throw error;
}

/** The follows of the cluster. Empty if they cannot be read. */
export async function knownFollows(context: Context): Promise<readonly FollowView[]> {
  return (await context.call('listFollows', staleReadOptions()).catch(ignoreApiError))?.items ?? [];
}

/**
 * Finds the follow that manages a host or object, and returns its commit and status. Undefined if there is none, if it
 * cannot be read, or with `--quiet`.
 */
export async function followOf(
  context: Context,
  kind: 'host' | 'vm' | 'vmset',
  name: string,
): Promise<Followed | undefined> {
  if (context.quiet) return undefined;
  if (kind !== 'host') {
    // Users of a project see no follows, and each refusal would be audited.
    const answer = await context
      .call('can', { ...staleReadOptions(), query: { action: 'follow.list' } })
      .catch(ignoreApiError);
    if (answer?.allowed !== true) return undefined;
  }
  for (const one of await knownFollows(context)) {
    const follow = await context
      .call('getFollow', { ...staleReadOptions(), params: { name: one.name } })
      .catch(ignoreApiError);
    const host = follow?.hosts.find((own) => kind === 'host' && own.name === name);
    if (host) return { ...host, name: one.name, pending: hostPendingText(host) };
    const object = follow?.objects.find((own) => own.kind === kind && own.name === name);
    if (object)
      return { name: one.name, commit: object.commit, drift: object.drift, pending: objectPendingText(object) };
  }
  return undefined;
}
