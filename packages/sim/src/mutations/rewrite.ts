/**
 * Planted bugs as edits of the source text, like a programmer's mistakes. The thread of a search applies them in memory
 * to the modules that it loads. The files do not change, and no other thread is affected.
 */
import { globSync, readFileSync } from 'node:fs';
import { registerHooks, stripTypeScriptTypes } from 'node:module';
import { fileURLToPath } from 'node:url';

/** One edit of the core's sources. */
export interface Rewrite {
  /** The text to replace. It must occur exactly once: in the core, or in `file`. */
  readonly find: string;
  readonly replace: string;
  /** Path below `packages/core/src`, without `.ts`. Only for a text that other files contain too. */
  readonly file?: string;
}

const SOURCES = new URL('../../../core/src/', import.meta.url);
const TESTS = /\.test\.ts$|\/test-[^/]+\.ts$/;

let known: ReadonlyMap<string, string> | undefined;

/** The core's source texts, by path. A thread reads them once. */
function sources(): ReadonlyMap<string, string> {
  if (known !== undefined) return known;
  const cwd = fileURLToPath(SOURCES);
  const paths = globSync('**/*.ts', { cwd }).filter((path) => !TESTS.test(path));
  known = new Map(paths.map((path) => [path, readFileSync(cwd + path, 'utf8')]));
  return known;
}

/** Number of occurrences of `part` in `text`. */
function count(text: string, part: string): number {
  return text.split(part).length - 1;
}

/** The edited files with their new texts, by path. Throws when the place of an edit is missing or ambiguous. */
export function rewritten(rewrites: readonly Rewrite[]): ReadonlyMap<string, string> {
  const originals = rewrites.length === 0 ? new Map<string, string>() : sources();
  const edited = new Map<string, string>();
  for (const { find, replace, file } of rewrites) {
    const places = [...originals]
      .filter(([path]) => file === undefined || path === `${file}.ts`)
      .flatMap(([path, text]): string[] => new Array(count(text, find)).fill(path));
    const [path] = places;
    if (path === undefined || places.length > 1) {
      const where = places.length === 0 ? '' : `: ${[...new Set(places)].join(', ')}`;
      throw new Error(`a planted bug needs exactly one matching place, not ${places.length}${where}: ${find}`);
    }
    // Do not use a pattern, since the replacement may contain a `$`.
    edited.set(path, (edited.get(path) ?? originals.get(path) ?? '').split(find).join(replace));
  }
  return edited;
}

/**
 * Applies these edits to all modules loaded later, only in this thread. Call it before the first import of the core.
 * Returns a function that lists the edited files that were not loaded yet.
 */
export function plant(rewrites: readonly Rewrite[]): () => readonly string[] {
  const texts = new Map([...rewritten(rewrites)].map(([path, text]) => [new URL(path, SOURCES).href, text]));
  const missing = new Set(texts.keys());
  registerHooks({
    load: (url, context, next) => {
      const loaded = next(url, context);
      const source = texts.get(url);
      if (source === undefined) return loaded;
      missing.delete(url);
      // If types are already stripped, the edited text needs that too.
      return { ...loaded, source: loaded.format === 'module' ? stripTypeScriptTypes(source) : source };
    },
  });
  return () => [...missing];
}
