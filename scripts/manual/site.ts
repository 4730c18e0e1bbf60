/** Builds the manual as a static site, which also works from `file://`. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { PAGES_FILE, type Page } from '../../packages/cli/src/sdk/manual/search.ts';
import { CONTENTS, type Entry, entriesOf } from './contents.ts';
import { documentOf } from './layout.ts';
import { fileOf, render } from './markdown.ts';

/** Everything that the site is made from. `scripts/with-setup.sh` looks at the times of the same files. */
const INPUTS = [
  'docs',
  'CHANGELOG.md',
  'package.json',
  'scripts/manual',
  'packages/web/src',
  'packages/cli/src/sdk/manual',
];
const HOME: Entry = { path: CONTENTS, title: 'Contents', topics: '', part: '', group: '' };

function digestOf(root: string): string {
  const hash = createHash('sha256');
  const add = (path: string, isFile: boolean): void => {
    if (isFile) return void hash.update(`${path}\0`).update(readFileSync(join(root, path)));
    for (const one of readdirSync(join(root, path), { withFileTypes: true })) add(`${path}/${one.name}`, one.isFile());
  };
  for (const path of INPUTS) add(path, path.includes('.'));
  return hash.digest('hex');
}

/** The pages and pictures of the site, by name. `read` gets a path from the root of the repository. */
export function siteOf(read: (path: string) => Buffer, version: string): Map<string, Uint8Array | string> {
  const entries = [HOME, ...entriesOf(read(CONTENTS).toString())];
  const paths = new Set(entries.map(({ path }) => path));
  const files = new Map<string, Uint8Array | string>();
  const pages = entries.map((entry): Page => {
    const { path, title, part, topics } = entry;
    const page = render(path, read(path).toString(), paths);
    files.set(fileOf(path), documentOf(entries, entry, page, version));
    for (const picture of page.pictures) files.set(fileOf(picture), read(picture));
    return { path, file: fileOf(path), title, part, topics, sections: page.sections };
  });
  return files.set(PAGES_FILE.name, PAGES_FILE.prefix + JSON.stringify(pages));
}

/** Writes `packages/cli/dist/manual` in the repository at `root`, unless that was built from the same files. */
export async function buildManual(root: string): Promise<void> {
  const site = join(root, 'packages/cli/dist/manual');
  const stamp = join(site, '.digest');
  const digest = digestOf(root);
  if (!existsSync(stamp) || readFileSync(stamp, 'utf8') !== digest) {
    const read = (path: string) => readFileSync(join(root, path));
    const files = siteOf(read, JSON.parse(read('package.json').toString()).version);
    rmSync(site, { recursive: true, force: true });
    for (const [name, content] of files) {
      mkdirSync(dirname(join(site, name)), { recursive: true });
      writeFileSync(join(site, name), content);
    }
    await build({
      absWorkingDir: join(root, 'packages/web/src'),
      entryPoints: ['manual.ts', 'styles/manual.css'],
      entryNames: '[name]',
      outdir: site,
      bundle: true,
      // A page from `file://` may not load modules.
      format: 'iife',
      target: 'es2022',
      minify: true,
      tsconfigRaw: {},
      logLevel: 'warning',
    });
  }
  // Always, because the setup compares its time.
  writeFileSync(stamp, digest);
}
