/** What keeps the bundles small and quick to start. */

import { execFileSync, spawnSync } from 'node:child_process';
import { globSync, mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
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

/** The chunks that n3xctl runs for a command line, and whether V8 has refused their compiled code. */
function chunksOf(line: string): { source: string; isRefused: boolean | null }[] {
  const spy = `import vm from 'node:vm';
    import { writeFileSync } from 'node:fs';
    const chunks = [];
    vm.Script = class extends vm.Script {
      constructor(source, options) {
        super(source, options);
        chunks.push({ source, isRefused: this.cachedDataRejected ?? null });
      }
    };
    process.on('exit', () => writeFileSync(process.env.CHUNKS, JSON.stringify(chunks)));`;
  using directory = mkdtempDisposableSync(join(tmpdir(), 'n3x-chunks-'));
  const env = { N3X_SOCKET: '/dev/null', CHUNKS: join(directory.path, 'chunks.json') };
  const program = join(ROOT, 'packages/cli/dist/n3xctl.mjs');
  spawnSync(
    process.execPath,
    ['--import', `data:text/javascript,${encodeURIComponent(spy)}`, program, ...line.split(' ')],
    { env },
  );
  return JSON.parse(readFileSync(env.CHUNKS, 'utf8'));
}

t.test('n3xctl comes with compiled code that this Node takes', async (t) => {
  t.same(
    new Set(chunksOf('network create lan --ipv4 10.0.0.0/24').map(({ isRefused }) => isRefused)),
    new Set([false]),
  );
});

t.test('short commands of n3xctl read no large library, and all that every command needs is one chunk', async (t) => {
  const bundle = readFileSync(join(ROOT, 'packages/cli/dist/n3xctl.cjs'), 'latin1');
  const marks = ['grpc-accept-encoding', 'X509CrlGenerator', 'gnu-long-link-path', '$ZodType', 'YAMLParseError'];
  t.same(
    marks.filter((mark) => bundle.includes(mark)),
    marks,
  );
  for (const line of ['vm list', '__complete -- vm show web']) {
    const read = chunksOf(line)
      .map(({ source }) => source)
      .join('');
    t.same(
      marks.filter((mark) => read.includes(mark)),
      [],
      line,
    );
  }
  t.equal(chunksOf('--version').filter(({ source }) => source.length > 4_096).length, 1);
});

t.test('each chunk of n3xctl can be loaded', async (t) => {
  const dist = join(ROOT, 'packages/cli/dist');
  // The loader itself, with all chunks in place of the one that runs a command.
  const loader = readFileSync(join(dist, 'n3xctl.mjs'), 'utf8')
    .replaceAll('import.meta.dirname', JSON.stringify(dist))
    .replace(
      "load('./main.mjs');",
      "console.log(Object.keys(places).filter((name) => name !== './main.mjs' && load(name)).length);",
    );
  t.ok(Number(execFileSync(process.execPath, ['--input-type=module', '--eval', loader], { encoding: 'utf8' })) > 100);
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
