/** Bundles the web page. As a program it prints the result, for an `n3xctl ui` whose built page is out of date. */
import { readdir, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const SOURCE = fileURLToPath(new URL('../packages/web/src', import.meta.url));

/** A JSON object with the text of each file of the page, by name. */
export async function bundlePage(): Promise<string> {
  const styles = (await readdir(SOURCE)).filter((name) => name.endsWith('.css'));
  const { outputFiles } = await build({
    absWorkingDir: SOURCE,
    entryPoints: ['main.ts', 'watch-worker.ts', ...styles],
    outdir: 'assets',
    write: false,
    bundle: true,
    splitting: true,
    format: 'esm',
    target: 'es2022',
    minify: true,
    // The Nix package has no tsconfig.json, and must get the same result.
    tsconfigRaw: {},
    logLevel: 'warning',
  });
  const files = Object.fromEntries(outputFiles.map(({ path, text }) => [basename(path), text]));
  return JSON.stringify({ ...files, 'index.html': await readFile(join(SOURCE, 'index.html'), 'utf8') });
}

if (import.meta.main) process.stdout.write(await bundlePage());
