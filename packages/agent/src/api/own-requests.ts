/**
 * Sends the requests of a follow (which keeps hosts and collections at a Git branch) through this host's own API. They
 * thus get the same checks and refusals as any other request.
 */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { duplexPair } from 'node:stream';
import { ROUTES } from '@n3x/core/api/routes';
import { changeResponseSchema, TIMEOUT_HEADER } from '@n3x/core/api/schemas';
import type { OwnRequest } from '../follow/context.ts';
import { documentOf } from './calls/forward.ts';
import type { ApiServer } from './server.ts';

/**
 * Time limit in ms for the answer, which waits for the Raft log. The follow repeats a request that may not have
 * arrived.
 */
const REQUEST_TIMEOUT_MS = 30_000;

/** Sends a request through `accept`. Resolves with whether it has changed anything. Rejects with its error. */
export async function sendOwnRequest(
  accept: ApiServer['accept'],
  request: OwnRequest,
  signal: AbortSignal,
): Promise<boolean> {
  const { operation, name = '', body, follow, commit, isDryRun } = request;
  const { method, path } = ROUTES[operation];
  const [clientEnd, serverEnd] = duplexPair();
  // The request runs with the follow's own key. The stamp names the Git commit, and the version of the follow (`seen`)
  // that the request was made for.
  accept(serverEnd, {
    via: 'socket',
    follow: { key: follow.key.id, stamp: { commit, follow: { name: follow.name, seen: follow.modifiedIndex } } },
  });
  serverEnd.once('close', () => clientEnd.push(null));
  try {
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      const outgoing = httpRequest({
        createConnection: () => clientEnd,
        method,
        // A commit with harms has waited for its approval. Its steps are not judged singly, because a later one may
        // make up for an earlier one, as when a schedule and its VMs get a new label.
        path: `${path.replace(':name', name)}?accept=all${isDryRun ? '&dryRun=true' : ''}`,
        headers: { host: 'n3x', 'content-type': 'application/json', [TIMEOUT_HEADER]: String(REQUEST_TIMEOUT_MS) },
        signal,
      });
      outgoing.once('response', resolve).on('error', reject).end(JSON.stringify(body));
    });
    return changeResponseSchema.parse(await documentOf(answer)).changed;
  } finally {
    clientEnd.destroy();
    serverEnd.destroy();
  }
}
