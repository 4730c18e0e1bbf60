/**
 * Writes `programs.tgz` into the folder of a released commit. It has n3xd and n3xctl of that commit, each with its npm
 * packages, so that tests can run them without a network and without Git's history:
 *
 *     node tests/compatibility/make-programs.ts 5c191af5
 *
 * This needs the commit in the history, and a network for the packages of its lockfile.
 */
import { execFileSync } from 'node:child_process';
import { copyFileSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { build } from 'esbuild';
import { commitArgument } from './sources.ts';

/** Loaded from the packages of today's checkout, because native code cannot be bundled. */
const EXTERNAL = ['level'];
const BANNER =
  "import { createRequire as n3xRequire } from 'node:module';\nconst require = n3xRequire(import.meta.url);";
/** So that the same programs give the same archive. */
const REPRODUCIBLE = ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', '--mode=u=rwX,go=rX', '--mtime=@0'];

const commit = commitArgument();
const scratch = mkdtempSync(join(tmpdir(), 'n3x-programs-'));
const source = join(scratch, 'source');
const out = join(scratch, 'out');

/** Licences of the packages with a module in the bundle. */
function licences(modules: readonly string[]): string {
  const folders = new Set(modules.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []));
  const texts = [...folders].sort().map((folder) => {
    const path = join(source, folder);
    const { name, version, license } = JSON.parse(readFileSync(join(path, 'package.json'), 'utf8')) as Partial<
      Record<string, string>
    >;
    const files = globSync('{LICEN[SC]E,licen[sc]e}*', { cwd: path }).sort();
    const text = files.map((file) => readFileSync(join(path, file), 'utf8').trim()).join('\n\n');
    return `${name} ${version} (${license})\n\n${text}\n`;
  });
  return texts.join(`\n${'-'.repeat(80)}\n`);
}

try {
  const archive = execFileSync('git', ['archive', '--prefix=source/', commit], { maxBuffer: 2 ** 30 });
  execFileSync('tar', ['-xC', scratch], { input: archive });
  execFileSync('sh', ['scripts/with-setup.sh', 'true'], { cwd: source, stdio: 'inherit' });
  const { metafile } = await build({
    absWorkingDir: source,
    entryPoints: { n3xd: 'packages/agent/src/main.ts', n3xctl: 'packages/cli/src/main.ts' },
    outdir: out,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    external: EXTERNAL,
    banner: { js: BANNER },
    minify: true,
    keepNames: true,
    legalComments: 'none',
    metafile: true,
    logLevel: 'warning',
  });
  // Modules look for their scripts and Nix files in their own folder.
  for (const script of globSync('packages/{agent,cli}/src/**/*.{sh,pl,nix}', { cwd: source })) {
    copyFileSync(join(source, script), join(out, basename(script)));
  }
  copyFileSync(join(source, 'LICENSE'), join(out, 'LICENSE'));
  writeFileSync(join(out, 'LICENSES.packages'), licences(Object.keys(metafile.inputs)));
  const target = join(import.meta.dirname, commit, 'programs.tgz');
  const tar = execFileSync('tar', [...REPRODUCIBLE, '-cC', out, '.'], { maxBuffer: 2 ** 30 });
  writeFileSync(target, execFileSync('gzip', ['-9n'], { input: tar, maxBuffer: 2 ** 30 }));
  console.log(`wrote ${basename(dirname(target))}/programs.tgz`);
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
