/**
 * Bundles n3xd and n3xctl, each into the `dist` folder of its package, and builds the manual. They also run without a bundle (see `launch.mjs`
 * of core), but a bundle starts faster and needs less memory.
 */

import { spawnSync } from 'node:child_process';
import { copyFile, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type BuildOptions, build, type Plugin } from 'esbuild';
import { buildManual } from './manual/site.ts';
import { bundlePage } from './page.ts';

const ROOT = new URL('../', import.meta.url);
/** Loaded from its installed location, because native code cannot be bundled. */
const EXTERNAL = ['level', 'bufferutil', 'utf-8-validate'];
/** CommonJS modules in the bundle may require Node's own modules. */
const BANNER =
  "import { createRequire as n3xRequire } from 'node:module';\nconst require = n3xRequire(import.meta.url);";
/** n3xd in several files, because it loads some of them late or never, which saves memory. */
const DAEMON: BuildOptions = {
  format: 'esm',
  splitting: true,
  outExtension: { '.js': '.mjs' },
  banner: { js: BANNER },
};
/** Libraries that few verbs of n3xctl use. Each gets a file of its own, because every start reads all of the main file. */
const LATE_LIBRARIES = /^(?:@grpc\/grpc-js|@peculiar\/x509|@scure\/base|protobufjs|reflect-metadata|tar-stream)$/;
const COMMON: BuildOptions = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  external: EXTERNAL,
  // Keep names, for stack traces, and lines short enough to locate them.
  minifyWhitespace: true,
  minifySyntax: true,
  lineLimit: 160,
  legalComments: 'linked',
  logLevel: 'warning',
};
const lateLibraries: Plugin = {
  name: 'late libraries',
  setup({ onResolve, onEnd, initialOptions: { outdir = '' } }) {
    const importers = new Map<string, string>();
    const fileOf = (name: string) => `${name.replace('@', '').replace('/', '-')}.cjs`;
    onResolve({ filter: LATE_LIBRARIES }, ({ path, resolveDir }) => {
      importers.set(path, resolveDir);
      return { path: `./${fileOf(path)}`, external: true };
    });
    onEnd(async () => {
      for (const [name, resolveDir] of importers) {
        const stdin = { contents: `module.exports = require('${name}');`, resolveDir };
        await build({ ...COMMON, stdin, format: 'cjs', outfile: join(outdir, fileOf(name)) });
      }
    });
  },
};
/** n3xctl in one file, which starts faster. `compiled.mjs` runs it as a function. */
const CLIENT: BuildOptions = {
  format: 'cjs',
  outExtension: { '.js': '.cjs' },
  banner: { js: '(function (require, __dirname) {' },
  footer: { js: '})' },
  define: { 'import.meta.dirname': '__dirname' },
  supported: { 'dynamic-import': false },
  plugins: [lateLibraries],
};

/** Code with only ASCII characters. */
function escaped(code: string): string {
  return code.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

for (const { folder, program, threads, options } of [
  {
    folder: 'agent',
    program: 'n3xd',
    threads: { 'user-data-thread': 'api/user-data/user-data-thread.ts' },
    options: DAEMON,
  },
  { folder: 'cli', program: 'n3xctl', threads: {}, options: CLIENT },
]) {
  const source = fileURLToPath(new URL(`packages/${folder}/src`, ROOT));
  const outdir = fileURLToPath(new URL(`packages/${folder}/dist`, ROOT));
  await mkdir(outdir, { recursive: true });
  // The manual is built only when it has changed.
  for (const name of await readdir(outdir)) if (name !== 'manual') await rm(join(outdir, name), { recursive: true });
  await build({
    entryPoints: Object.entries({ [program]: 'main.ts', ...threads }).map(([out, path]) => ({
      out,
      in: join(source, path),
    })),
    outdir,
    ...COMMON,
    ...options,
  });
  // V8 uses two bytes per character for a whole file if any character is beyond Latin-1. esbuild escapes such
  // characters, but not in regular expressions.
  for (const file of (await readdir(outdir)).filter((name) => /\.[cm]js$/.test(name))) {
    const path = join(outdir, file);
    await writeFile(path, escaped(await readFile(path, 'utf8')));
  }
  // Modules look for their scripts and Nix files in their own folder. In a bundle, that is the folder of the bundle.
  for (const script of (await readdir(source, { recursive: true })).filter((name) => /\.(?:sh|pl|nix)$/.test(name))) {
    await copyFile(join(source, script), join(outdir, basename(script)));
  }
}

await writeFile(new URL('packages/cli/dist/page.json', ROOT), await bundlePage());
await buildManual(fileURLToPath(ROOT));

const client = fileURLToPath(new URL('packages/cli/dist/n3xctl.mjs', ROOT));
await copyFile(new URL('packages/cli/src/compiled.mjs', ROOT), client);
// The command uses most of what the others use too. It fails, because nobody listens there.
spawnSync(process.execPath, [client, '--socket', '/dev/null', 'vm', 'create', 'compiled', '--memory', '1G'], {
  env: { ...process.env, N3X_COMPILE: '1' },
  stdio: 'ignore',
});
