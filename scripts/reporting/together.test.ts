import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { FileResult } from './tap-reader.ts';
import { runTogether } from './together.ts';

const TAP = "import t from 'tap';\n";
const FILES = {
  'good.ts': `${TAP}t.jobs = 4; t.test('two', async (t) => { t.pass(); t.pass(); }); t.test('one', async (t) => { t.pass(); });`,
  'fails.ts': `${TAP}t.test('equal', async (t) => { t.pass(); t.equal(1, 2); });`,
  'throws.ts': `${TAP}t.test('before', async (t) => { t.pass(); });\nthrow new Error('cannot load');`,
  'exits.ts': `${TAP}await t.test('before', async (t) => { t.pass(); });\nprocess.exit(0);`,
  'tears.ts': `${TAP}t.teardown(() => {});`,
  'last.ts': `${TAP}await t.test('one', async (t) => { t.pass(); });`,
  'seed.ts': `${TAP}import * as fc from 'fast-check';\nt.equal(fc.readConfigureGlobal().seed, 4711);`,
  'empty.ts': '',
};

t.test('every file gives its own result, whatever became of the one before', async (t) => {
  // Here, since the files import tap.
  const directory = mkdtempSync(join(import.meta.dirname, '.together-'));
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  const files = Object.entries(FILES).map(([name, text]) => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  });
  for (const jobs of [1, 3]) {
    const results = new Map<string, FileResult>();
    await runTogether(files, {
      cwd: directory,
      env: { ...process.env, N3X_SEED: '4711' },
      jobs,
      timeout: 300,
      onFile: (result) => results.set(result.name.slice(directory.length + 1), result),
    });
    const counts = Object.fromEntries([...results].map(([name, { passed, failed }]) => [name, [passed, failed]]));
    t.match(counts, {
      'good.ts': [2, 0],
      'fails.ts': [0, 1],
      'throws.ts': [1, 1],
      'last.ts': [1, 0],
      'seed.ts': [1, 0],
      'empty.ts': [0, 1],
    });
    t.ok((counts['exits.ts']?.[1] ?? 0) > 0, 'a file that ends the process fails');
    t.type(results.get('good.ts')?.cpuMs, 'number');
    t.equal(results.size, files.length);
    t.match(results.get('tears.ts')?.text, /inside a test/);
    t.match(results.get('throws.ts')?.text, /cannot load/);
  }
});

t.test('a file that hangs is ended, and the next one gets its turn', async (t) => {
  const directory = t.testdir({ 'hangs.mjs': 'setInterval(() => {}, 1_000); await new Promise(() => {});' });
  const file = join(directory, 'hangs.mjs');
  const results: FileResult[] = [];
  const onFile = (result: FileResult) => void results.push(result);
  await runTogether([file, file], { cwd: directory, env: process.env, jobs: 1, timeout: 2, onFile });
  const ended = { name: file, failed: 1, text: /ended with SIGKILL/ };
  t.match(results, [ended, ended]);
});
