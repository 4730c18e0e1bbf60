import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { type AloneOptions, runAlone } from './alone.ts';

const TAP = "import t from 'tap';\n";
const PASSES = `${TAP}await t.test('two', async (t) => { t.pass(); t.pass(); });\n`;
const WAITS = 'setInterval(() => {}, 1_000);';

function run(t: Test, text: string, options: Partial<AloneOptions> = {}) {
  // Here, since the files import tap.
  const cwd = mkdtempSync(join(import.meta.dirname, '.alone-'));
  t.teardown(() => rmSync(cwd, { recursive: true, force: true }));
  writeFileSync(join(cwd, 'file.mjs'), text);
  return runAlone('file.mjs', { cwd, env: process.env, timeout: 300, ...options });
}

t.test('tests are counted', async (t) => {
  t.match(await run(t, PASSES), { name: 'file.mjs', passed: 1, failed: 0 });
  t.match(await run(t, `${PASSES}t.equal(1, 2);`), { passed: 1, failed: 1, text: /should be equal/ });
});

t.test('the processor time includes that of children', async (t) => {
  const busy = 'while (process.cpuUsage().user < 500_000);';
  const text = `import { execFileSync } from 'node:child_process';
    execFileSync(process.execPath, ['-e', '${busy}']);
    console.log('ok 1\\n1..1');`;
  const { failed, cpuMs } = await run(t, text);
  t.equal(failed, 0);
  t.ok(cpuMs !== null && cpuMs >= 500, `${cpuMs} ms`);
});

t.test('a property gets the seed of the run, and prints it when it fails', async (t) => {
  const text = `${TAP}import * as fc from 'fast-check';
    t.test('wrong', async () => fc.assert(fc.property(fc.nat(), () => false), { numRuns: 5 }));`;
  t.match(await run(t, text, { env: { ...process.env, N3X_SEED: '4711' } }), { failed: 1, text: /seed: 4711/ });
});

t.test('a file that proves nothing fails', async (t) => {
  for (const [what, text] of Object.entries({
    'no tests': '',
    'a skipped test': 'console.log("ok 1\\nok 2 # SKIP\\n1..2");',
    'an error': `${PASSES}throw new Error('broken');`,
    'an exit within a test': `${PASSES}t.test('exits', async () => process.exit(0));`,
    'an exit code': 'console.log("ok 1\\n1..1"); process.exitCode = 3;',
    'no plan': 'console.log("ok 1");',
    'too few results': 'console.log("1..2\\nok 1");',
    'half a diagnosis': 'console.log("ok 1\\n  ---\\n1..1");',
  })) {
    t.ok((await run(t, text)).failed > 0, what);
  }
});

t.test('a file that hangs is ended', async (t) => {
  t.match(await run(t, WAITS, { timeout: 0.2 }), { failed: 1, text: /not done after 0.2 s/ });
  const ownLimit = `process.send({ setTimeout: 100 }); ${WAITS}`;
  t.match(await run(t, ownLimit), { failed: 1, text: /not done after 0.1 s/ });
  t.match(await run(t, WAITS, { signal: AbortSignal.timeout(100) }), { failed: 1, text: /when the run ended/ });
});
