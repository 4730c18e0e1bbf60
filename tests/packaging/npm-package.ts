/** npm's package, made from a copy of this checkout, because packing replaces the bundles that other tests run. */
import { execFile } from 'node:child_process';
import { existsSync, globSync } from 'node:fs';
import { cp, symlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

const ROOT = resolve(import.meta.dirname, '..', '..');
const run = promisify(execFile);
/** Folders that the package is not made from, and what a setup or a build has left. */
const LEFT_OUT = /^\/(\.[^/]*|tests)$|\/(node_modules|dist)$/;

/** The environment of a user's shell: without the settings that `npm test` adds. */
export function usersEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_/.test(name)));
}

/** Copies the sources into a new folder of `parent`, and returns its path. */
export async function copySources(parent: string): Promise<string> {
  const copy = join(parent, 'n3x');
  await cp(ROOT, copy, { recursive: true, filter: (path) => !LEFT_OUT.test(path.slice(ROOT.length)) });
  return copy;
}

/** Runs `npm pack`, without a network. Returns the path of the tarball in `parent`, and of the sources. */
export async function pack(parent: string): Promise<{ tarball: string; sources: string }> {
  const sources = await copySources(parent);
  for (const modules of globSync(['node_modules', 'packages/*/node_modules'], { cwd: ROOT })) {
    await symlink(join(ROOT, modules), join(sources, modules));
  }
  const options = { cwd: sources, env: usersEnvironment() };
  const { stdout } = await run('npm', ['pack', '--silent', '--pack-destination', parent], options);
  const tarball = join(parent, stdout.trim());
  if (!existsSync(tarball)) throw new Error(`npm pack printed more than the name of its file: ${stdout}`);
  return { tarball, sources };
}
