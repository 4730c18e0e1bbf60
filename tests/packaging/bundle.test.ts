/** What keeps the bundles small and quick to start. */

import { execFileSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Script } from 'node:vm';
import t from 'tap';

const ROOT = resolve(import.meta.dirname, '..', '..');

t.test('V8 can keep every file of a bundle at one byte a character', async (t) => {
  const files = globSync('packages/{agent,cli}/dist/*.{cjs,mjs}', { cwd: ROOT });
  t.ok(files.length > 2);
  for (const file of files)
    t.ok(
      readFileSync(join(ROOT, file)).every((byte) => byte < 128),
      file,
    );
});

t.test('n3xctl comes with compiled code that this Node takes', async (t) => {
  const path = (name: string) => join(ROOT, 'packages/cli/dist', name);
  const cachedData = readFileSync(path('n3xctl.v8'));
  const script = new Script(readFileSync(path('n3xctl.cjs'), 'latin1'), { cachedData });
  t.equal(script.cachedDataRejected, false);
});

t.test('n3xctl has its large libraries in files of their own', async (t) => {
  const dist = join(ROOT, 'packages/cli/dist');
  for (const [mark, file] of Object.entries({
    'grpc-accept-encoding': 'grpc-grpc-js.cjs',
    X509CrlGenerator: 'peculiar-x509.cjs',
    'gnu-long-link-path': 'tar-stream.cjs',
  })) {
    const having = globSync('*.cjs', { cwd: dist }).filter((name) => readFileSync(join(dist, name)).includes(mark));
    t.same(having, [file]);
  }
});

t.test('n3xd starts without the server of the web page', async (t) => {
  const dist = join(ROOT, 'packages/agent/dist');
  const read = (name: string) => readFileSync(join(dist, name), 'utf8');
  const [own = '', ...others] = globSync('*.mjs', { cwd: dist }).filter((name) =>
    /Sec-WebSocket-Accept|frame-ancestors/.test(read(name)),
  );
  t.match(own, /^web-page-/, 'the file of a late import');
  t.same(others, []);
});

t.test('the Nix package finds esbuild, its binary and marked in the lockfile', async (t) => {
  const expression = `
    let lock = import ${ROOT}/nix/pnpm-lock.nix (builtins.readFile ${ROOT}/pnpm-lock.yaml);
    in (import ${ROOT}/nix/node-modules.nix {
      lock = import ${ROOT}/nix/bundler.nix lock;
      importers = [ "scripts" ];
      platform = { cpu = "arm64"; os = "linux"; libc = "glibc"; };
      fetch = { name, ... }: name;
    }).closure`;
  const args = ['--eval', '--strict', '--json', '--expr', expression];
  const closure = JSON.parse(
    execFileSync('nix-instantiate', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }),
  );
  t.match(closure, [/^esbuild@/, /^marked@/, /^@esbuild\/linux-arm64@/]);
  t.equal(closure.length, 3);
});
