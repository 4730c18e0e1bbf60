/**
 * Writes `packages/cli/src/sdk/operations/operation-paths.ts` from the routes of the API, so that n3xctl finds a path without loading
 * their schemas. It is a part of `npm run generate`.
 */
import { writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { operationPaths } from '@n3x/core/api/operation-paths';

writeFileSync(resolve(import.meta.dirname, '../packages/cli/src/sdk/operations/operation-paths.ts'), operationPaths());
