/** How n3xd and n3xctl start under a Node that is older than the one they are written for. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';

const ROOT = resolve(import.meta.dirname, '..', '..');
const run = promisify(execFile);

t.test('without a bundle an old Node is told in one line what to do', async (t) => {
  for (const [folder, program] of [
    ['agent', 'n3xd'],
    ['cli', 'n3xctl'],
  ] as const) {
    const script = join(ROOT, 'packages', folder, 'bin', `${program}.mjs`);
    const env = { ...process.env, N3X_SOURCES: '1', NODE_OPTIONS: '' };
    const failed = await run(process.execPath, ['--no-strip-types', script, 'version'], { env }).then(
      () => t.fail('it must not start'),
      (error: unknown) => error,
    );
    t.match(failed, { code: 2, stderr: new RegExp(`^${program}: cannot run .* under Node \\S+: .*Node 24.*\n$`) });
  }
});

/** Launches a program as a bundle, after the statements `first`. Returns its output. */
async function launched(t: Test, first: string, program: string): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-launch-'));
  t.teardown(() => rm(directory, { recursive: true, force: true }));
  await mkdir(join(directory, 'dist'));
  await mkdir(join(directory, 'src'));
  await writeFile(join(directory, 'dist/x.mjs'), program);
  const launch = new URL(`file://${ROOT}/packages/core/launch.mjs`);
  const script = `${first}; const { launch } = await import('${launch}'); await launch(new URL('file://${directory}/'), 'x');`;
  return (await run(process.execPath, ['--input-type=module', '--eval', script])).stdout;
}

t.test('a bundle finds what an old Node lacks', async (t) => {
  // The type checker allows ES2024, of which Node 20 lacks these.
  const program = `const { promise, resolve } = Promise.withResolvers();
    resolve([[...Map.groupBy(new Set([1, 2, 3]), (n) => n % 2)], Object.groupBy('ab', (_, at) => at)]);
    console.log(JSON.stringify(await promise));`;
  const output = await launched(t, 'delete Promise.withResolvers; delete Map.groupBy; delete Object.groupBy', program);
  t.equal(output, '[[[1,[1,3]],[0,[2]]],{"0":["a"],"1":["b"]}]\n');
});

t.test("the substitute for AsyncDisposableStack cleans up as Node's own does", async (t) => {
  const program = `const emptied = new AsyncDisposableStack();
    emptied.defer(() => console.log('moved'));
    const moved = emptied.move();
    await emptied.disposeAsync();
    try {
      await using stack = new AsyncDisposableStack();
      stack.use(undefined);
      stack.use({ name: 'sync', [Symbol.dispose]() { console.log(this.name); } });
      stack.defer(() => Promise.reject(new Error('failed')));
      stack.use({ name: 'async', async [Symbol.asyncDispose]() { await null; console.log(this.name); } });
    } catch (error) {
      console.log(error.message);
    }
    await moved.disposeAsync();
    await moved.disposeAsync();`;
  for (const first of ['', 'delete globalThis.AsyncDisposableStack'])
    t.equal(await launched(t, first, program), 'async\nsync\nfailed\nmoved\n');
});
