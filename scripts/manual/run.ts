/** Builds only the manual. `scripts/build.ts` builds it too. */
import { join } from 'node:path';
import { buildManual } from './site.ts';

await buildManual(join(import.meta.dirname, '../..'));
