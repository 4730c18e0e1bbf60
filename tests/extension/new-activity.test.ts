/** Adds a made-up activity to a copy of the table, which compiles only with its column and its row. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';

const ROOT = join(import.meta.dirname, '../..');
const TABLE = await readFile(join(ROOT, 'packages/core/src/machine/activity/table.ts'), 'utf8');
const ROW = /^( +\w+: +\[.*)\],$/gm;

const withName = (text: string) => text.replace('\n] as const;', "\n'polishing',\n] as const;");
const withColumn = (text: string) => text.replace(ROW, '$1, _],');
const withRow = (text: string) => text.replace(/^ +start:(.*)$/m, '$&\npolishing:$1');

t.test('a new activity needs one row and one column', async (t) => {
  const options = { strict: true, noEmit: true, types: [], lib: ['es2022'], skipLibCheck: true };
  const cwd = t.testdir({
    'tsconfig.json': JSON.stringify({ compilerOptions: options }),
    'whole.ts': withRow(withColumn(withName(TABLE))),
    'no-column.ts': withRow(withName(TABLE)),
    'no-row.ts': withColumn(withName(TABLE)),
  });
  const { stdout } = await promisify(execFile)(join(ROOT, 'node_modules/.bin/tsc'), ['-p', '.'], { cwd }).catch(
    (error: { stdout: string }) => error,
  );
  const errorsIn = (file: string) => stdout.split('\n').filter((line) => line.startsWith(`${file}.ts(`));
  t.same(errorsIn('whole'), []);
  t.equal(errorsIn('no-column').length, [...TABLE.matchAll(ROW)].length + 1, 'each row lacks its cell');
  t.equal(errorsIn('no-row').length, 1);
  t.match(errorsIn('no-row')[0], /Property 'polishing' is missing/);
});
