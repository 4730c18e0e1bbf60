/** The parameter `accept`, with which a request names the harms that its user accepts. */
import type { Route } from '@n3x/core/api/route';
import { N3xError } from '@n3x/core/base/errors';

/**
 * Takes `accept` out of the query of a changing request. Throws `N3X_INVALID`. An unknown code passes, because another
 * release may have it.
 */
export function splitAccepted(route: Route, query: unknown): [readonly string[], unknown] {
  if (!route.changes || typeof query !== 'object' || query === null || !('accept' in query)) return [[], query];
  const { accept, ...rest } = query;
  if (typeof accept !== 'string' || !/^[A-Za-z]{1,64}(?:,[A-Za-z]{1,64}){0,63}$/.test(accept))
    throw new N3xError('N3X_INVALID', 'accept: must be codes of consequences with commas between them, or "all"');
  return [accept.split(','), rest];
}
