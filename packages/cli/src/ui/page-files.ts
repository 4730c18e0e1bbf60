/** Loads the files of the web UI. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BUILT, type PageFiles, ROOT, readPage } from '@n3x/serve/built-files';

/** The script that bundles the web UI. It exists only in a Git clone of n3x. */
const BUNDLER = join(ROOT, 'scripts/page.ts');
const BUNDLER_LIMITS = { maxBuffer: 16 * 1024 * 1024, timeout: 120_000 };

/** Whether a source file of the web UI is newer than the built page. */
function isOutOfDate(): boolean {
  const builtMs = statSync(BUILT, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const sources = join(ROOT, 'packages/web/src');
  const names = readdirSync(sources, { recursive: true, encoding: 'utf8' });
  return names.some((name) => statSync(join(sources, name)).mtimeMs > builtMs);
}

/**
 * Loads the built page. In a Git clone whose sources are newer, it bundles them instead. Rejects with `N3X_INTERNAL`.
 */
export function loadPage(): Promise<PageFiles> {
  if (!process.features.typescript || !existsSync(BUNDLER) || !isOutOfDate()) return readPage();
  return readPage(async () => (await promisify(execFile)(process.execPath, [BUNDLER], BUNDLER_LIMITS)).stdout);
}
