/**
 * Runs a program of a package: its bundle when there is one that is not older than the sources, else the
 * sources themselves. The bundle starts faster and takes half the memory; after an edit the sources count. Nothing is
 * edited where it was installed, so it is not looked for there.
 */

// An import of node:fs would load all its streams and watchers. An old Node lacks this function, and must get to `requireNode`.
const { readdirSync, statSync } = process.getBuiltinModule?.('node:fs') ?? {};

/** Time of the last change of any source file under a directory, in ms; 0 where there is no such directory. */
function newest(directory) {
  let latest = 0;
  for (const entry of readdirSync(directory, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile() || !/\.(ts|cjs)$/.test(entry.name) || entry.name.endsWith('.test.ts')) continue;
    latest = Math.max(latest, statSync(`${entry.parentPath}/${entry.name}`).mtimeMs);
  }
  return latest;
}

/** Whether somebody may have edited the sources: not in what was installed. */
function isCheckout() {
  return statSync(new URL('../../.git', import.meta.url), { throwIfNoEntry: false }) !== undefined;
}

const NODE_MAJOR = 26;

/** Ends the process with one line under an older Node. */
export function requireNode(name) {
  const { node } = process.versions;
  if (Number.parseInt(node, 10) >= NODE_MAJOR) return;
  process.stderr.write(`${name}: cannot run under Node ${node}: install Node ${NODE_MAJOR} or later\n`);
  process.exit(2);
}

/**
 * `own` is the URL of the package's directory, `name` the program's. `N3X_SOURCES=1` asks for the sources, and `0` for a bundle
 * of any age.
 */
export async function launch(own, name) {
  const bundle = new URL(`dist/${name}.mjs`, own);
  const built = statSync(bundle, { throwIfNoEntry: false })?.mtimeMs ?? Number.NEGATIVE_INFINITY;
  const sources = [new URL('src', own), new URL('src', import.meta.url), new URL('../serve/src', import.meta.url)];
  const wish = process.env['N3X_SOURCES'];
  const isNewest = () => wish === '0' || !isCheckout() || sources.every((url) => newest(url.pathname) <= built);
  const current = wish !== '1' && Number.isFinite(built) && isNewest();
  await import(current ? bundle.href : new URL('src/main.ts', own).href);
}
