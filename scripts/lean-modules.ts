/** Changes modules for the bundles, so that a daemon does not spend memory or time on code that it does not need. */

import { readFile } from 'node:fs/promises';
import { basename } from 'node:path';
import type { Plugin } from 'esbuild';

const COMPARISON = /([\w.]+(?:\(\))?)\.localeCompare\(([\w.]+(?:\(\))?)\)/g;

/**
 * Compares protocols and addresses by code units. Comparing by locale loads ICU's collation, which takes 3 to 10 MiB.
 */
export function compareByCodeUnits(source: string): string {
  return source.replace(COMPARISON, '($1 < $2 ? -1 : $1 > $2 ? 1 : 0)');
}

/**
 * An import or `require` of a Node module reads all its exports, and some exports of `node:http` load a second HTTP
 * client.
 */
const builtin = (name: string) => `(process.getBuiltinModule ?? require)(${JSON.stringify(name)})`;

/**
 * Modules that are expensive to load and rarely used: they are loaded at their first use instead of their import. Two
 * compile WebAssembly, which takes about 7 MiB. The third compiles patterns of all emoji, which takes about 50 ms.
 */
const LOADED_LATE: Readonly<Record<string, string>> = {
  'string-width': 'export default (text) => load().default(text);',
  '@chainsafe/as-sha256': 'export const digest = (data) => load().digest(data);',
  '@chainsafe/as-chacha20poly1305': `
    let made;
    const cipher = () => (made ??= new (load().ChaCha20Poly1305)(load().newInstance()));
    export const newInstance = () => undefined;
    export class ChaCha20Poly1305 {
      seal(...parts) { return cipher().seal(...parts); }
      open(...parts) { return cipher().open(...parts); }
    }`,
};

/** Schemas never change. So zod can return the same one for each of n3x's many `z.string()` and their like. */
const SHARED_SCHEMAS = `
  const PLAIN = {};
  const share = (make, made = new WeakMap()) => (key) => made.get(key) ?? made.set(key, make(key)).get(key);
  const sharePlain = (make, shared = share(() => make())) => (params) => params === undefined ? shared(PLAIN) : make(params);
  [string, number, int, boolean] = [string, number, int, boolean].map((make) => sharePlain(make));
  [optional, nullable] = [optional, nullable].map((make) => share(make));`;

/** Hot expressions of msgpackr, by file. Bytes and values stay the same. */
const MSGPACKR: Readonly<Record<string, readonly (readonly [find: string, replace: string])[]>> = {
  // The state has so many kinds of strings and objects that V8 would look these methods up for each character and key.
  'pack.js': [
    ['c1 = value.charCodeAt(i)', 'c1 = String.prototype.charCodeAt.call(value, i)'],
    [
      "typeof object.hasOwnProperty !== 'function' || object.hasOwnProperty(key)",
      'Object.prototype.hasOwnProperty.call(object, key)',
    ],
  ],
  // Larger messages skip the cache of keys in favour of the native string reader, even where there is none.
  'unpack.js': [
    [
      'else if (!(srcStringEnd == 0 && srcEnd < 180))',
      'else if (isNativeAccelerationEnabled && !(srcStringEnd == 0 && srcEnd < 180))',
    ],
  ],
};

/** The plugin for esbuild. */
export const lean: Plugin = {
  name: 'lean',
  setup({ onLoad, onResolve }) {
    onResolve({ filter: /^(node:)?http$/ }, () => ({ path: 'node:http', namespace: 'builtin' }));
    onResolve({ filter: /^(@chainsafe\/as-.*|string-width)$/ }, ({ path, kind, resolveDir }) =>
      kind === 'import-statement' && path in LOADED_LATE
        ? { path, namespace: 'late', pluginData: resolveDir }
        : undefined,
    );
    onLoad({ filter: /.*/, namespace: 'late' }, ({ path, pluginData }) => ({
      contents: `const load = () => require(${JSON.stringify(path)});${LOADED_LATE[path]}`,
      resolveDir: pluginData,
    }));
    onLoad({ filter: /.*/, namespace: 'builtin' }, ({ path }) => ({ contents: `module.exports = ${builtin(path)};` }));
    onLoad({ filter: /[\\/]@libp2p[\\/][^.]*\.js$/ }, async ({ path }) => ({
      contents: compareByCodeUnits(await readFile(path, 'utf8')),
    }));
    onLoad({ filter: /[\\/]zod[\\/]v4[\\/]classic[\\/]schemas\.js$/ }, async ({ path }) => ({
      contents: (await readFile(path, 'utf8')) + SHARED_SCHEMAS,
    }));
    onLoad({ filter: /[\\/]msgpackr[\\/](un)?pack\.js$/ }, async ({ path }) => {
      let contents = await readFile(path, 'utf8');
      for (const [find, replace] of MSGPACKR[basename(path)] ?? []) {
        if (!contents.includes(find)) throw new Error(`${path} has no "${find}": update scripts/lean-modules.ts`);
        contents = contents.replaceAll(find, replace);
      }
      return { contents };
    });
    // Error messages in about forty languages. n3x writes its own, and uses at most the English ones.
    onLoad({ filter: /[\\/]zod[\\/]v4[\\/]locales[\\/]index\.js$/ }, () => ({
      contents: "export { default as en } from './en.js';",
    }));
  },
};
