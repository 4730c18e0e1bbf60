/** What the audit log records about a route. */
import type { Route } from '../api/route.ts';
import { ROUTES } from '../api/routes.ts';
import { OPERATIONS } from '../model/user/audit-operations.ts';

const BY_ID = new Map(Object.entries(OPERATIONS).map(([operation, { route }]) => [route, operation]));
const BY_ROUTE = new Map(Object.entries<Route>(ROUTES).map(([id, route]) => [route, BY_ID.get(id)]));

/** The field `operation` for the line of a request. It is absent if the action says it all. */
export function operationField(route: Route | undefined): { operation?: string } {
  const operation = route && BY_ROUTE.get(route);
  return operation === undefined ? {} : { operation };
}

/** Whether a route only shows what roles allow to see. Such a request has no line, unless its caller is turned away. */
export function isOrdinaryRead({ method, access, answer }: Route): boolean {
  return method === 'GET' && access.action !== 'reveal' && answer.type !== 'upgrade';
}
