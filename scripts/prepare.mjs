/**
 * The steps of npm's package: `prepare.mjs prepare|prepack|postpack`. The package has the bundles and the few npm packages
 * that they load, in the versions of the lockfile. So its installation downloads nothing and runs no script.
 */
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = dirname(dirname(fileURLToPath(import.meta.url)));
const MANIFEST = join(ROOT, 'package.json');
/** Every program of the package finds its packages here. */
const SHIPPED = join(ROOT, 'packages/node_modules');
/** The clone's own manifest, while npm packs. */
const SAVED = join(ROOT, 'package.json.orig');
/** n3xd's bundle loads the first two. The simulator runs from its sources, and needs the others. */
const LOADED = ['level', '@cedar-policy/cedar-wasm', 'commander', 'msgpackr', 'smol-toml', 'zod'];
/** Types, source maps, C++, and builds for browsers and for systems without n3xd. */
const UNUSED = /\.(map|[cm]?ts)$|^(node_modules|deps|prebuilds\/(?!linux).*)$/;

const read = (path) => JSON.parse(fs.readFileSync(path, 'utf8'));

/** Installs the packages of the lockfile, unless the setup has done that. */
function install() {
  if (fs.existsSync(join(ROOT, 'node_modules/.pnpm'))) return;
  const env = { ...process.env, CI: 'true', npm_config_global: 'false', npm_config_location: 'project' };
  const args = ['-y', 'pnpm@12', 'install', '--frozen-lockfile', '--ignore-scripts'];
  execFileSync('npx', args, { cwd: ROOT, env, stdio: ['ignore', 2, 2] });
}

const bundle = () => import('./build.ts');

/** Copies the package that `user` gets under this name, and all that it depends on. */
function ship(name, user) {
  const folders = createRequire(user).resolve.paths(`${name}/`);
  const source = fs.realpathSync(folders.map((folder) => join(folder, name)).find(fs.existsSync));
  const { version, dependencies = {} } = read(join(source, 'package.json'));
  const target = join(SHIPPED, name);
  if (fs.existsSync(target)) {
    if (read(join(target, 'package.json')).version === version) return;
    throw new Error(`the lockfile has two versions of ${name}, and the package has room for one`);
  }
  fs.cpSync(source, target, { recursive: true, filter: (path) => !UNUSED.test(path.slice(source.length + 1)) });
  for (const next of Object.keys(dependencies)) ship(next, join(source, 'package.json'));
}

/** Makes this clone the package. */
async function pack() {
  restore();
  install();
  await bundle();
  for (const name of LOADED) ship(name, MANIFEST);
  // npm warns about a package with a `prepare` script, although it runs none from a tarball.
  // All else stays: after a failure npm runs no `postpack`, and the clone must still work.
  const manifest = read(MANIFEST);
  delete manifest.scripts.prepare;
  fs.renameSync(MANIFEST, SAVED);
  fs.writeFileSync(MANIFEST, `${JSON.stringify(manifest, null, 2)}\n`);
}

function restore() {
  fs.rmSync(SHIPPED, { recursive: true, force: true });
  if (fs.existsSync(SAVED)) fs.renameSync(SAVED, MANIFEST);
}

/**
 * For a Git URL, npm first runs `npm install` in a temporary clone, and passes `--global` on to it. That puts a link to the
 * clone where npm is about to unpack the package, which would be deleted with the clone.
 */
function replaceLinkToClone() {
  const { npm_config_global: isGlobal, npm_config_location: location, npm_config_global_prefix: prefix } = process.env;
  if ((isGlobal !== 'true' && location !== 'global') || prefix === undefined) return;
  const installed = join(prefix, 'lib/node_modules/n3x');
  if (!fs.existsSync(installed) || fs.realpathSync(installed) !== ROOT) return;
  fs.unlinkSync(installed);
  fs.mkdirSync(installed);
}

async function prepare() {
  // The setup of a clone creates the bundles itself, after its own checks.
  if (process.env['npm_config_user_agent']?.startsWith('pnpm')) return;
  if (!basename(ROOT).startsWith('git-clone')) return bundle();
  // npm prepares its temporary clone twice: within that `npm install`, and then to pack it. It runs no `prepack` there.
  if (process.env['_PACOTE_NO_PREPARE_'] !== undefined) return;
  await pack();
  replaceLinkToClone();
}

await { prepare, prepack: pack, postpack: restore }[process.argv[2]]();
