/** Reads the table of contents of the manual. */
import { posix } from 'node:path';
import type { Token } from 'marked';
import { blocksOf, plain, targetOf } from './markdown.ts';

/** The table of contents. */
export const CONTENTS = 'docs/README.md';

/** One page of the manual. */
export interface Entry {
  readonly path: string;
  readonly title: string;
  readonly topics: string;
  readonly part: string;
  /** The heading within its part. May be empty. */
  readonly group: string;
  /** The page that lists it. */
  readonly parent: string;
}

function entryOf(parent: string, item: readonly Token[]): Omit<Entry, 'part' | 'group'> | undefined {
  const [line] = item;
  const [link, ...rest] = line !== undefined && 'tokens' in line ? (line.tokens ?? []) : [];
  if (link?.type !== 'link') return undefined;
  const [path] = targetOf(parent, link.href);
  return { path, parent, title: plain([link]), topics: plain(rest).replace(/^: /, '') };
}

/** The pages that begin the list items of `path`, in order. A listed `README.md` lists more pages, which follow it. */
export function entriesOf(read: (path: string) => string, path = CONTENTS): Entry[] {
  let part = '';
  let group = '';
  return blocksOf(read(path)).flatMap((block) => {
    if (block.type === 'heading' && block.depth === 2) {
      part = block.text;
      group = '';
    }
    if (block.type === 'heading' && block.depth === 3) group = block.text;
    if (block.type !== 'list') return [];
    return block.items.flatMap(({ tokens }) => {
      const entry = entryOf(path, tokens);
      if (entry === undefined) return [];
      const below = posix.basename(entry.path) === 'README.md' ? entriesOf(read, entry.path) : [];
      return [entry, ...below].map((one) => ({ ...one, part, group }));
    });
  });
}
