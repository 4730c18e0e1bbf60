/**
 * Bundles n3xd and n3xctl, each into the `dist` folder of its package, and builds the manual. They also run without a bundle (see `launch.mjs`
 * of core), but a bundle starts faster and needs less memory.
 */

import { spawnSync } from 'node:child_process';
import { copyFile, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type BuildOptions, build, type Plugin, transform } from 'esbuild';
import { buildManual } from './manual/site.ts';
import { bundlePage } from './page.ts';

const ROOT = new URL('../', import.meta.url);
/** Loaded from its installed location, because native code cannot be bundled. */
const EXTERNAL = ['level', 'bufferutil', 'utf-8-validate'];
/** CommonJS modules in the bundle may require Node's own modules. */
const BANNER =
  "import { createRequire as n3xRequire } from 'node:module';\nconst require = n3xRequire(import.meta.url);";
const OUTPUT = {
  platform: 'node',
  target: 'node26',
  // Keep names, for stack traces, and lines short enough to locate them.
  minifyWhitespace: true,
  minifySyntax: true,
  lineLimit: 160,
  logLevel: 'warning',
} as const;
/** Both programs are split into chunks, because they load much of their code late or never. */
const CHUNKS: BuildOptions = {
  ...OUTPUT,
  bundle: true,
  external: EXTERNAL,
  format: 'esm',
  splitting: true,
  outExtension: { '.js': '.mjs' },
};
/** V8 compiles these command lines in advance. They use most of what the others use too, and end at a socket where nobody listens. */
const USUAL_LINES = ['vm list', 'vm create compiled --memory 1G', '__complete -- vm show web', '--help'];

/**
 * Code with only ASCII characters. V8 uses two bytes per character for a whole file if any character is beyond Latin-1. esbuild
 * escapes such characters, but not in regular expressions.
 */
function escaped(code: string): string {
  return code.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** n3xd has a file for each chunk. */
async function bundleDaemon(source: string, outdir: string): Promise<void> {
  const { outputFiles } = await build({
    ...CHUNKS,
    entryPoints: {
      n3xd: join(source, 'main.ts'),
      'user-data-thread': join(source, 'api/user-data/user-data-thread.ts'),
    },
    outdir,
    banner: { js: BANNER },
    legalComments: 'linked',
    write: false,
  });
  for (const { path, text } of outputFiles) await writeFile(path, path.endsWith('.mjs') ? escaped(text) : text);
}

/**
 * Keeps all that `start` imports in one chunk, because every command loads it. esbuild makes a chunk of the modules that the same
 * late imports reach. So each of those imports `start` too.
 */
function startInOneChunk(start: string): Plugin {
  return {
    name: 'start in one chunk',
    setup({ onResolve, onLoad, resolve }) {
      onResolve({ filter: /^(?:\.|@n3x\/)/ }, async ({ path, kind, resolveDir }) => {
        if (kind !== 'dynamic-import') return undefined;
        const found = await resolve(path, { kind: 'import-statement', resolveDir });
        return { errors: found.errors, namespace: 'late', path: relative(dirname(start), found.path) };
      });
      onLoad({ filter: /./, namespace: 'late' }, ({ path }) => ({
        contents: `import './${basename(start)}'; export * from './${path}';`,
        resolveDir: dirname(start),
      }));
    },
  };
}

/** n3xctl has its chunks as functions in one file, from which `compiled.mjs` takes those that a command needs. */
async function bundleClient(source: string, outdir: string): Promise<void> {
  const { outputFiles } = await build({
    ...CHUNKS,
    entryPoints: [join(source, 'main.ts')],
    outdir,
    define: { 'import.meta.dirname': '__dirname' },
    plugins: [startInOneChunk(join(source, 'program.ts'))],
    legalComments: 'external',
    write: false,
  });
  const chunks = outputFiles.filter(({ path }) => path.endsWith('.mjs'));
  const functions = await Promise.all(
    chunks.map(async ({ path, text }) => {
      const { code } = await transform(text, { ...OUTPUT, format: 'cjs', supported: { 'dynamic-import': false } });
      return { name: `./${basename(path)}`, text: `(function (module, require, __dirname) {${escaped(code)}});\n` };
    }),
  );
  const places: Record<string, number[]> = {};
  let start = 0;
  let line = 0;
  for (const { name, text } of functions) {
    places[name] = [line, start, text.length];
    start += text.length;
    line += text.split('\n').length - 1;
  }
  const notices = new Set(outputFiles.filter((file) => !chunks.includes(file)).map(({ text }) => text));
  await writeFile(join(outdir, 'n3xctl.cjs'), functions.map(({ text }) => text).join(''));
  await writeFile(join(outdir, 'n3xctl.cjs.LEGAL.txt'), [...notices].join('\n'));
  await writeFile(join(outdir, 'n3xctl.json'), JSON.stringify(places));
  await writeFile(join(outdir, 'n3xctl.v8'), '');
  const program = join(outdir, 'n3xctl.mjs');
  await copyFile(join(source, 'compiled.mjs'), program);
  for (const words of USUAL_LINES) {
    const env = { N3X_COMPILE: '1', N3X_SOCKET: '/dev/null' };
    spawnSync(process.execPath, [program, ...words.split(' ')], { env, stdio: 'ignore' });
  }
}

for (const [folder, bundle] of Object.entries({ agent: bundleDaemon, cli: bundleClient })) {
  const source = fileURLToPath(new URL(`packages/${folder}/src`, ROOT));
  const outdir = fileURLToPath(new URL(`packages/${folder}/dist`, ROOT));
  await mkdir(outdir, { recursive: true });
  // The manual is built only when it has changed.
  for (const name of await readdir(outdir)) if (name !== 'manual') await rm(join(outdir, name), { recursive: true });
  await bundle(source, outdir);
  // Modules look for their scripts and Nix files in their own folder. In a bundle, that is the folder of the bundle.
  for (const script of (await readdir(source, { recursive: true })).filter((name) => /\.(?:sh|pl|nix)$/.test(name))) {
    await copyFile(join(source, script), join(outdir, basename(script)));
  }
}

await writeFile(new URL('packages/cli/dist/page.json', ROOT), await bundlePage());
await buildManual(fileURLToPath(ROOT));
