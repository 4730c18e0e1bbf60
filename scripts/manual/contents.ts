/** Reads the table of contents of the manual. */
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
}

function entryOf(item: readonly Token[]): Omit<Entry, 'part' | 'group'> | undefined {
  const [line] = item;
  const [link, ...rest] = line !== undefined && 'tokens' in line ? (line.tokens ?? []) : [];
  if (link?.type !== 'link') return undefined;
  const [path] = targetOf(CONTENTS, link.href);
  return { path, title: plain([link]), topics: plain(rest).replace(/^: /, '') };
}

/** The pages that begin the list items of the table of contents, in order. */
export function entriesOf(contents: string): Entry[] {
  let part = '';
  let group = '';
  return blocksOf(contents).flatMap((block) => {
    if (block.type === 'heading' && block.depth === 2) {
      part = block.text;
      group = '';
    }
    if (block.type === 'heading' && block.depth === 3) group = block.text;
    if (block.type !== 'list') return [];
    return block.items.flatMap(({ tokens }) => {
      const entry = entryOf(tokens);
      return entry === undefined ? [] : [{ ...entry, part, group }];
    });
  });
}
