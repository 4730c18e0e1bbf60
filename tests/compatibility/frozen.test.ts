/** A released command format has its fixtures. Without them, nothing would notice a later change of that format. */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import t from 'tap';
import type { ReleasedSchemas } from './outline.ts';

const FIXTURES = ['schemas.json.gz', 'log', 'used.tgz', 'programs.tgz', 'verbs.jsonl', 'manual.txt'];

/** The format of the last release. A build without the section "Unreleased" is a release itself. */
function releasedFormat(changelog: string, newest: number): number {
  const [, first = '', ...older] = changelog.split(/^## /m);
  if (!first.startsWith('Unreleased')) return newest;
  return Math.max(...[...older.join('').matchAll(/command\sformat\s(\d+)/g)].map(([, format]) => Number(format)));
}

function missingFixtures(format: number): string[] {
  const found = globSync('*/schemas.json.gz', { cwd: import.meta.dirname })
    .map((path) => join(import.meta.dirname, path))
    .find((path) => {
      const schemas: ReleasedSchemas = JSON.parse(gunzipSync(readFileSync(path)).toString());
      return schemas.format === format;
    });
  return FIXTURES.filter((name) => found === undefined || !existsSync(join(dirname(found), name)));
}

t.test('the format of the last release is frozen', async (t) => {
  const changelog = readFileSync(new URL('../../CHANGELOG.md', import.meta.url), 'utf8');
  const format = releasedFormat(changelog, COMMAND_FORMATS[1]);
  t.strictSame(missingFixtures(format), [], `format ${format} needs fixtures: see the releases in CONTRIBUTING.md`);
});

t.test('a release needs the fixtures of its format, even if the changelog does not name the format', async (t) => {
  t.equal(releasedFormat('## Unreleased\ncommand format 99\n## 1.0.0\ncommand format 98', 99), 98);
  t.equal(releasedFormat('## 1.1.0\n## 1.0.0\ncommand format 98', 99), 99);
  t.strictSame(missingFixtures(99), FIXTURES);
});
