/** Finds the bundled files of the web page and of the manual. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { basename, extname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { N3xError } from '@n3x/core/base/errors';

/** The text of each file, by name. */
export type PageFiles = ReadonlyMap<string, string>;

const HERE = import.meta.dirname;
const ROOT = resolve(HERE, basename(HERE) === 'dist' ? '../../..' : '../../../..');
const BUILT = join(ROOT, 'packages/cli/dist/page.json');
/** The site of the manual. */
export const MANUAL = join(ROOT, 'packages/cli/dist/manual');
/** Only a clone has it. */
const BUNDLER = join(ROOT, 'scripts/page.ts');
const BUNDLER_LIMITS = { maxBuffer: 16 * 1024 * 1024, timeout: 120_000 };

function isOutOfDate(): boolean {
  const builtMs = statSync(BUILT, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const sources = join(ROOT, 'packages/web/src');
  const names = readdirSync(sources, { recursive: true, encoding: 'utf8' });
  return names.some((name) => statSync(join(sources, name)).mtimeMs > builtMs);
}

async function bundleText(): Promise<string> {
  if (!process.features.typescript || !existsSync(BUNDLER) || !isOutOfDate()) return readFileSync(BUILT, 'utf8');
  return (await promisify(execFile)(process.execPath, [BUNDLER], BUNDLER_LIMITS)).stdout;
}

/** The built page. In a clone with newer sources it bundles those. Rejects with `N3X_INTERNAL`. */
export async function loadPage(): Promise<PageFiles> {
  try {
    return new Map(Object.entries<string>(JSON.parse(await bundleText())));
  } catch (cause) {
    const message = `cannot load the web page from ${BUILT}: run "npm run setup" in a clone, or install n3xctl again`;
    throw new N3xError('N3X_INTERNAL', message, { cause });
  }
}

/** A file of the manual, by its path from the root of the site. Undefined if the site has no such file. */
export async function manualFile(name: string): Promise<Buffer | undefined> {
  const names = existsSync(MANUAL) ? await readdir(MANUAL, { recursive: true }) : [];
  return extname(name) !== '' && names.includes(name) ? readFile(join(MANUAL, name)) : undefined;
}
