/** Remembers with which sources each item has passed. `npm test` has no nixpkgs, but it can compare those. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { allFiles, ROOT } from '../architecture/sources.ts';
import type { Item } from './item.ts';

const RECORD = join(import.meta.dirname, 'passed.json');

/** Hashes, by the names of their items. */
export type Fingerprints = Readonly<Record<string, string>>;

/** A hash of each item's sources, without their tests and manuals. Throws if a source does not exist. */
export function fingerprints(items: readonly Item[], root = ROOT, files = allFiles()): Fingerprints {
  const relevant = files.filter((path) => !/\.test\.ts$|\.md$/.test(path));
  const filesOf = (source: string): string[] => {
    const found = relevant.filter((path) => (source.endsWith('/') ? path.startsWith(source) : path === source));
    if (found.length === 0) throw new Error(`an item of the evaluation names ${source}, which does not exist`);
    return found;
  };
  return Object.fromEntries(
    items.map(({ name, sources, text = '' }) => {
      const paths = [...new Set(['flake.lock', ...sources].flatMap(filesOf))].sort();
      const all = JSON.stringify([text, paths.map((path) => [path, readFileSync(join(root, path), 'utf8')])]);
      return [name, createHash('sha256').update(all).digest('hex').slice(0, 16)];
    }),
  );
}

function recorded(record: string): Fingerprints {
  return existsSync(record) ? JSON.parse(readFileSync(record, 'utf8')) : {};
}

/** Names of the items that have not passed with their current sources. */
export function changed(current: Fingerprints, record = RECORD): string[] {
  const passed = recorded(record);
  return Object.keys(current).filter((name) => passed[name] !== current[name]);
}

/** Records the result of one item, and forgets items that no longer exist. */
export function remember(current: Fingerprints, name: string, hasPassed: boolean, record = RECORD): void {
  const passed = { ...recorded(record), [name]: hasPassed ? current[name] : undefined };
  const entries = Object.keys(current).map((item) => [item, passed[item]]);
  writeFileSync(record, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
}
