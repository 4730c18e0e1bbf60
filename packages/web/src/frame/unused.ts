/**
 * Finds which of the optional pages (follows, sets, locks and tokens) are unused. The menu hides them while they are
 * empty, but the search always finds them.
 */
import { call, LOCAL } from '../api/client.ts';
import { may, seesCluster } from '../live/caller.ts';
import { useCell } from '../live/cell.ts';
import { follows } from '../live/cluster.ts';
import { useRead, useWatched } from '../live/reading.ts';

/**
 * Whether an unused join token exists. It checks the permission first, because a refused request would add a line to
 * the audit log.
 */
async function hasOpenToken(signal: AbortSignal): Promise<boolean> {
  if (!(await may('token.list', {}))) return false;
  const { items } = await call('listTokens', { query: LOCAL }, signal);
  return items.some(({ state }) => state === 'open');
}

/** The paths of the optional pages that are empty now. Every cluster has spent tokens, so only open ones count. */
export function useUnusedPaths(): string[] {
  const isUsed = {
    '/follows': useCell(follows).data?.items.length,
    '/sets': useRead('listSets', { query: LOCAL }, ['vmset']).data?.items.length,
    '/locks': useRead('listLocks', seesCluster() ? { query: LOCAL } : null, ['lock']).data?.items.length,
    '/tokens': useWatched('tokens', seesCluster() ? hasOpenToken : null, ['token']).data,
  };
  return Object.entries(isUsed).flatMap(([path, used]) => (used ? [] : path));
}
