/**
 * Runs a program of a package: its bundle when there is one that is not older than the sources, else the
 * sources themselves. The bundle starts faster and takes half the memory; after an edit the sources count. Nothing is
 * edited where it was installed, so it is not looked for there.
 */
import { readdirSync, statSync } from 'node:fs';

/** Time of the last change of any source file under a directory, in ms; 0 where there is no such directory. */
function newest(directory) {
  let latest = 0;
  for (const entry of readdirSync(directory, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile() || !entry.name.endsWith('.ts') || entry.name.endsWith('.test.ts')) continue;
    latest = Math.max(latest, statSync(`${entry.parentPath}/${entry.name}`).mtimeMs);
  }
  return latest;
}

/** Whether somebody may have edited the sources: not in what was installed. */
function isCheckout() {
  return statSync(new URL('../../.git', import.meta.url), { throwIfNoEntry: false }) !== undefined;
}

/** The parts of `AsyncDisposableStack` that n3x uses. Node has that class since version 24. */
class CleanupStack {
  #steps = [];

  use(resource) {
    const dispose = resource?.[Symbol.asyncDispose] ?? resource?.[Symbol.dispose];
    if (dispose !== undefined) this.defer(() => dispose.call(resource));
    return resource;
  }

  defer(step) {
    this.#steps.push(step);
  }

  move() {
    const moved = new CleanupStack();
    moved.#steps = this.#steps.splice(0);
    return moved;
  }

  /** Runs all steps, the newest first, also if some fail. Rejects with the last failure. */
  async disposeAsync() {
    const failures = [];
    for (const step of this.#steps.splice(0).reverse()) {
      try {
        await step();
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures.at(-1);
  }

  [Symbol.asyncDispose]() {
    return this.disposeAsync();
  }
}

/** What the bundles need and Node 20 lacks; the rest of them is built for it. */
function catchUp() {
  globalThis.AsyncDisposableStack ??= CleanupStack;
  Promise.withResolvers ??= function withResolvers() {
    const parts = {};
    parts.promise = new this((resolve, reject) => Object.assign(parts, { resolve, reject }));
    return parts;
  };
  Map.groupBy ??= (items, keyOf) => {
    const groups = new Map();
    for (const [at, item] of [...items].entries()) {
      const key = keyOf(item, at);
      if (!groups.has(key)) groups.set(key, []);
      groups.get(key).push(item);
    }
    return groups;
  };
  Object.groupBy ??= (items, keyOf) => Object.setPrototypeOf(Object.fromEntries(Map.groupBy(items, keyOf)), null);
}

/**
 * `own` is the URL of the package's directory, `name` the program's. `N3X_SOURCES=1` asks for the sources, and `0` for a bundle
 * of any age. Ends the process with one line when this Node can run neither.
 */
export async function launch(own, name) {
  const bundle = new URL(`dist/${name}.mjs`, own);
  const built = statSync(bundle, { throwIfNoEntry: false })?.mtimeMs ?? Number.NEGATIVE_INFINITY;
  const sources = [new URL('src', own), new URL('src', import.meta.url), new URL('../serve/src', import.meta.url)];
  const wish = process.env['N3X_SOURCES'];
  const isNewest = () => wish === '0' || !isCheckout() || sources.every((url) => newest(url.pathname) <= built);
  const current = wish !== '1' && Number.isFinite(built) && isNewest();
  if (!current && !process.features.typescript) {
    const way = isCheckout() ? `"npm run setup" brings Node 24, "npx ${name}" uses it` : 'install Node 24';
    process.stderr.write(`${name}: cannot run from its sources under Node ${process.versions.node}: ${way}\n`);
    process.exit(2);
  }
  catchUp();
  await import(current ? bundle.href : new URL('src/main.ts', own).href);
}
