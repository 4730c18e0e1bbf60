/** What the bundles leave out, since a daemon would keep memory for it. */

import { execFileSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { Script } from 'node:vm';
import * as openApi from '@n3x/agent/api/openapi';
import { NOISE_CRYPTO } from '@n3x/agent/transport/cipher';
import * as codec from '@n3x/core/machine/state/record-codec';
import { build } from 'esbuild';
import fc from 'fast-check';
import t from 'tap';
import { compareByCodeUnits, lean } from '../../scripts/lean-modules.ts';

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

t.test('an n3xd that has nothing to do compiles no WebAssembly', async (t) => {
  const watcher = `data:text/javascript,WebAssembly.Module = class { constructor() { throw new Error('compiled') } }`;
  const program = join(ROOT, 'packages/agent/dist/n3xd.mjs');
  t.match(execFileSync(process.execPath, ['--import', watcher, program, '--version'], { encoding: 'utf8' }), /^\d/);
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

/** The exports of a module of n3xd, as a bundle has them. */
async function bundled<Module>(path: string, instance = ''): Promise<Module> {
  const source = join(ROOT, 'packages/agent/src', path);
  const { outputFiles } = await build({
    entryPoints: [source],
    bundle: true,
    write: false,
    platform: 'node',
    format: 'esm',
    plugins: [lean],
    banner: { js: `import { createRequire } from 'node:module'; const require = createRequire('${source}');` },
  });
  return await import(
    `data:text/javascript;base64,${Buffer.from(outputFiles[0]?.contents ?? []).toString('base64')}#${instance}`
  );
}

t.test('shared schemas describe the same API', async (t) => {
  const shared = await bundled<typeof openApi>('api/openapi.ts');
  t.equal(JSON.stringify(await shared.openApiDocument('1')), JSON.stringify(await openApi.openApiDocument('1')));
});

for (const outcome of ['works', 'fails']) {
  t.test(`the cipher loads WebAssembly only for a busy connection, and once if that ${outcome}`, async (t) => {
    const small = await bundled<typeof import('@n3x/agent/transport/cipher')>('transport/cipher.ts', outcome);
    const rest = [Buffer.alloc(12, 2), Buffer.alloc(0), Buffer.alloc(32, 3)] as const;
    const plain = Buffer.alloc(40, 1);
    const sealed = NOISE_CRYPTO.chaCha20Poly1305Encrypt(plain, ...rest).subarray();
    const engine = Reflect.get(globalThis, 'WebAssembly');
    let nowMs = 0;
    let loads = 0;
    const construct = (target: typeof Object, parts: unknown[]): object => {
      loads++;
      if (outcome === 'fails') throw new RangeError('out of memory');
      return Reflect.construct(target, parts);
    };
    const { Instance } = engine;
    const { now } = performance;
    engine.Instance = new Proxy(Instance, { construct });
    performance.now = () => nowMs;
    t.teardown(() => {
      engine.Instance = Instance;
      performance.now = now;
    });
    const send = (everyMs: number): boolean =>
      Array.from({ length: 1_000 }).every(() => {
        nowMs += everyMs;
        return Buffer.from(sealed).equals(small.NOISE_CRYPTO.chaCha20Poly1305Encrypt(plain, ...rest).subarray());
      });
    t.same([send(40), loads], [true, 0]);
    t.same([send(1), loads > 0], [true, true]);
    loads = 0;
    t.same([send(1), loads], [true, 0]);
    t.ok(plain.equals(small.NOISE_CRYPTO.chaCha20Poly1305Decrypt(sealed, ...rest).subarray()));
  });
}

t.test("the changed msgpackr writes and reads the library's bytes", async (t) => {
  const changed = await bundled<typeof codec>('../../core/src/machine/state/record-codec.ts');
  // These keys share a place in its cache, or are names of methods.
  const keys = fc.oneof(fc.stringMatching(/^ab[aé]{0,20}$/), fc.constantFrom('hasOwnProperty', 'constructor', ''));
  const values = fc.dictionary(keys, fc.jsonValue({ stringUnit: 'binary' }), { maxKeys: 30 });
  const isSame = (value: unknown): boolean => {
    const bytes = codec.encodeValue(value);
    return (
      Buffer.compare(changed.encodeValue(value), bytes) === 0 &&
      isDeepStrictEqual(changed.decodeValue(bytes), codec.decodeValue(bytes))
    );
  };
  t.doesNotThrow(() => fc.assert(fc.property(values, isSame), { numRuns: 2_000 }));
});

t.test('comparisons by locale become comparisons by code units', async (t) => {
  const source = 'list.sort((a, b) => a.id.toString().localeCompare(b.id.toString()))';
  t.equal(
    compareByCodeUnits(source),
    'list.sort((a, b) => (a.id.toString() < b.id.toString() ? -1 : a.id.toString() > b.id.toString() ? 1 : 0))',
  );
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
