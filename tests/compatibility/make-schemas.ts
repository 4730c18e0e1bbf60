/**
 * Writes `schemas.json.gz` into the folder of a released commit: what its commands accept.
 *
 *     node tests/compatibility/make-schemas.ts 66b8f75
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { type ReleasedSchemas, storedOutline } from './outline.ts';
import { commitArgument, sourcesOf } from './sources.ts';

const commit = commitArgument();
const build: typeof import('@n3x/core/machine/command') = await import(
  join(sourcesOf(commit), 'packages/core/src/machine/command.ts')
);
const schemas: ReleasedSchemas = {
  format: build.COMMAND_FORMATS[1],
  commands: storedOutline(build.commandSchema),
  envelope: storedOutline(build.proposalSchema.omit({ command: true })),
};
writeFileSync(join(import.meta.dirname, commit, 'schemas.json.gz'), gzipSync(JSON.stringify(schemas), { level: 9 }));
console.log(`wrote ${commit}/schemas.json.gz`);
