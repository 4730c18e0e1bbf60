/** Sends the requests of follows and deploys through this host's own API. */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { duplexPair } from 'node:stream';
import { ROUTES } from '@n3x/core/api/routes';
import { changeResponseSchema, TIMEOUT_HEADER } from '@n3x/core/api/schemas';
import type { Entrance } from '../access/entrance.ts';
import type { OwnRequest } from '../base/own-request.ts';
import { documentOf } from './calls/forward.ts';
import type { ApiServer } from './server.ts';

/**
 * Time limit in ms for the answer, which waits for the Raft log. The sender repeats a request that may not have
 * arrived.
 */
const REQUEST_TIMEOUT_MS = 30_000;

function entranceOf({ followed }: OwnRequest): Entrance {
  if (followed === undefined) return { via: 'socket' };
  const { follow, commit } = followed;
  // The stamp names the Git commit, and the version of the follow (`seen`) that the request was made for.
  const stamp = { commit, follow: { name: follow.name, seen: follow.modifiedIndex } };
  return { via: 'socket', follow: { key: follow.key.id, stamp } };
}

/** Sends a request through `accept`. Resolves with whether it has changed anything. Rejects with its error. */
export async function sendOwnRequest(
  accept: ApiServer['accept'],
  request: OwnRequest,
  signal: AbortSignal,
): Promise<boolean> {
  const { operation, name = '', body, acceptsHarms, isDryRun } = request;
  const query = new URLSearchParams({ ...(acceptsHarms && { accept: 'all' }), ...(isDryRun && { dryRun: 'true' }) });
  const { method, path } = ROUTES[operation];
  const [clientEnd, serverEnd] = duplexPair();
  accept(serverEnd, entranceOf(request));
  serverEnd.once('close', () => clientEnd.push(null));
  try {
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      const outgoing = httpRequest({
        createConnection: () => clientEnd,
        method,
        path: `${path.replace(':name', name)}${query.size === 0 ? '' : `?${query}`}`,
        headers: {
          host: 'n3x',
          ...(body && { 'content-type': 'application/json' }),
          [TIMEOUT_HEADER]: String(REQUEST_TIMEOUT_MS),
        },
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
