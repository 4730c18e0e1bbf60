/** Every command in the manual of a release still parses. `make-manual.ts` collects them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parsersOf, refusalOf } from './parsers.ts';

const parsers = await parsersOf(join(import.meta.dirname, '../..'));

/** Adds a test for each program. */
export function testManual(release: string): void {
  const lines = readFileSync(join(import.meta.dirname, release, 'manual.txt'), 'utf8').split('\n');
  for (const program of Object.keys(parsers)) {
    t.test(program, async (t) => {
      const own = lines.filter((line) => line.startsWith(`${program} `));
      const refused: string[] = [];
      for (const line of own) {
        const refusal = await refusalOf(parsers, line);
        if (refusal !== undefined) refused.push(`${line}: ${refusal.message}`);
      }
      t.same(refused, [], `its ${own.length} lines parse`);
      t.match(await refusalOf(parsers, `${own.at(-1)} --nonsense`), { code: 'commander.unknownOption' });
    });
  }
}
