/** Finds the bundled files of the web page and of the manual. */
import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { extname, join, resolve } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';

/** The text of each file, by name. */
export type PageFiles = ReadonlyMap<string, string>;

/**
 * The root of the Git clone or of the installed package. This source file and the bundles of both programs all lie
 * three directories below it.
 */
export const ROOT = resolve(import.meta.dirname, '../../..');
/** The bundle of the page. */
export const BUILT = join(ROOT, 'packages/cli/dist/page.json');
/** The site of the manual. */
export const MANUAL = join(ROOT, 'packages/cli/dist/manual');

/** The built page, or the result of `bundle`. Rejects with `N3X_INTERNAL`. */
export async function readPage(bundle = () => readFile(BUILT, 'utf8')): Promise<PageFiles> {
  try {
    return new Map(Object.entries<string>(JSON.parse(await bundle())));
  } catch (cause) {
    const message = `cannot load the web UI from ${BUILT}: run "npm run setup" in a clone, or install n3x again`;
    throw new N3xError('N3X_INTERNAL', message, { cause });
  }
}

/** The paths of the manual's files, from the root of the site. */
export async function manualNames(): Promise<string[]> {
  const names = existsSync(MANUAL) ? await readdir(MANUAL, { recursive: true }) : [];
  return names.filter((name) => extname(name) !== '');
}

/** A file of the manual. Undefined if the site has no such file. */
export async function manualFile(name: string): Promise<Buffer | undefined> {
  return (await manualNames()).includes(name) ? readFile(join(MANUAL, name)) : undefined;
}
