/** The text of a module with the method and path of every operation, for clients that load no schemas. */
import { ROUTES } from './routes.ts';

/** The module's text. */
export function operationPaths(): string {
  const lines = Object.entries(ROUTES).map(
    ([id, { method, path }]) => `  ${id}: { method: '${method}', path: '${path}' },\n`,
  );
  return `/** Method and path of every operation of the API; parameters are written \`:name\`. Written by \`npm run generate\`. */
export const OPERATIONS = {
${lines.join('')}} as const;
`;
}
