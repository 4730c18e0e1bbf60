/** The text of a module with the method, path and slow work of every operation, for clients that load no schemas. */
import type { Route } from './route.ts';
import { ROUTES } from './routes.ts';

/** The module's text. */
export function operationPaths(): string {
  const routes = Object.entries<Route>(ROUTES);
  const paths = routes.map(([id, { method, path }]) => `  ${id}: { method: '${method}', path: '${path}' },\n`);
  const slowWork = routes.flatMap(([id, { slow }]) =>
    slow === undefined ? [] : `  ${id}: { seconds: ${slow.seconds}, doing: '${slow.doing}' },\n`,
  );
  return `/** Method and path of every operation of the API; parameters are written \`:name\`. Written by \`npm run generate\`. */
export const OPERATIONS = {
${paths.join('')}} as const;

/** The operations that may take long, with their default time limits. */
export const SLOW_OPERATIONS = {
${slowWork.join('')}} as const;
`;
}
