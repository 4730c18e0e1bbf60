/** The search of the manual. n3xctl and the site both use it, so it needs nothing of Node. */
import MiniSearch from 'minisearch';

/** The text from one heading to the next. */
export interface Section {
  /** Empty for the beginning of a page. */
  readonly anchor: string;
  /** 1 for the title of the page. */
  readonly depth: number;
  readonly heading: string;
  /** Plain text, wrapped for a terminal. */
  readonly text: string;
  /** The other pages that it links to, as `docs/PAGE.md#ANCHOR`. */
  readonly links: readonly string[];
}

/** One page. The first page of the manual is its table of contents. */
export interface Page {
  /** Its Markdown file, from the root of the repository. */
  readonly path: string;
  /** Its HTML file, from the root of the site. */
  readonly file: string;
  readonly title: string;
  /** The part of the manual that it belongs to, such as "Guides". */
  readonly part: string;
  /** Its description in the table of contents. */
  readonly topics: string;
  readonly sections: readonly Section[];
}

/** The best section of a page. */
export interface Hit {
  readonly page: Page;
  readonly section: Section;
  /** A piece of the text. The items with an odd index are matches. */
  readonly excerpt: readonly string[];
}

/** The site's file with all pages. It is a script, because a page from `file://` may not fetch JSON. */
export const PAGES_FILE = { name: 'pages.js', prefix: 'globalThis.n3xManual=' } as const;

const HITS_MAX = 8;
/** In characters: how much text precedes the first match, and the length of an excerpt. */
const EXCERPT = { before: 40, length: 150 };
const WORD = /([\p{L}\p{N}]+)/u;
const STOP_WORDS = new Set(
  'a an and are can do does for from how i in is it my of on or the to what when where why with'.split(' '),
);
/** The weight of a match in each indexed field. */
const BOOST = { title: 4, topics: 3, heading: 3, text: 1 };
/** Score multiplier for a section whose heading contains the query as a phrase. */
const PHRASE_WEIGHT = 3;
/** Score multipliers by part of the manual. Most readers look for a guide. Other parts count 1. */
const PART_WEIGHTS: Readonly<Record<string, number>> = { Start: 1.5, Guides: 1.5 };

/** Reduces a word to its stem, so that "restore", "restores" and "restoring" match. Returns null for a stop word. */
function stem(word: string): string | null {
  const lower = word.toLowerCase();
  if (STOP_WORDS.has(lower)) return null;
  // Handle the irregular "taken", drop a plural s, drop the ending ing, ed or e, and turn a final y into i.
  return lower
    .replace(/^taken$/, 'take')
    .replace(/(?<=.[^s])s$/, '')
    .replace(/(?<=...)(ing|ed|e)$/, '')
    .replace(/(?<=..)y$/, 'i');
}

const wordsOf = (text: string): string[] => text.match(new RegExp(WORD, 'gu')) ?? [];

/** The stems of a text, each between spaces. */
function phraseOf(text: string): string {
  return ` ${wordsOf(text)
    .flatMap((word) => stem(word) ?? [])
    .join(' ')} `;
}

/** Cuts an excerpt around the first match, and splits it so that the items with an odd index are the matches. */
function excerptOf(text: string, terms: readonly string[]): string[] {
  const line = text.replaceAll('`', '').replace(/\s+/g, ' ');
  const isMatch = (word: string) => terms.includes(stem(word) ?? '');
  const first = [...line.matchAll(new RegExp(WORD, 'gu'))].find(([word]) => isMatch(word))?.index ?? 0;
  const start = line.lastIndexOf(' ', Math.max(first - EXCERPT.before, 0)) + 1;
  const end = line.indexOf(' ', start + EXCERPT.length);
  const shown = `${start > 0 ? '…' : ''}${end < 0 ? line.slice(start) : `${line.slice(start, end)}…`}`;
  const pieces = [''];
  for (const piece of shown.split(WORD)) {
    if (isMatch(piece)) pieces.push(piece, '');
    else pieces[pieces.length - 1] += piece;
  }
  return pieces;
}

/** Indexes all pages but the table of contents. The function that it returns finds pages, the best first. */
export function createSearch(pages: readonly Page[]): (query: string) => Hit[] {
  const entries = pages.slice(1).flatMap((page) => page.sections.map((section) => ({ page, section })));
  const headings = entries.map(({ section }) => phraseOf(section.heading));
  const index = new MiniSearch({
    fields: Object.keys(BOOST),
    tokenize: wordsOf,
    processTerm: stem,
    searchOptions: {
      boost: BOOST,
      // The last word may be incomplete.
      prefix: (term, at, terms) => at === terms.length - 1 && term.length > 2,
    },
  });
  index.addAll(
    entries.map(({ page: { title, topics }, section: { depth, heading, text } }, id) =>
      depth === 1 ? { id, title, topics, text } : { id, heading, text },
    ),
  );
  return (query) => {
    const phrase = phraseOf(query);
    const boostDocument = (id: number): number => {
      const isInHeading = headings[id]?.includes(phrase) === true;
      return (PART_WEIGHTS[entries[id]?.page.part ?? ''] ?? 1) * (isInHeading ? PHRASE_WEIGHT : 1);
    };
    // A flag in the query must appear in the section literally, with its dashes.
    const flags = query.match(/(?<!\S)--[\w-]+/g) ?? [];
    const filter = ({ id }: { id: number }) => flags.every((flag) => entries[id]?.section.text.includes(flag));
    // A section need not have every word. Otherwise a long table that has them all would hide the guide that lacks one.
    let results = index.search(query, { boostDocument, filter });
    if (results.length === 0) results = index.search(query, { boostDocument, filter, fuzzy: 0.2 });
    const hits: Hit[] = [];
    for (const { id, terms } of results) {
      const entry = entries[id];
      if (entry === undefined || hits.some(({ page }) => page === entry.page)) continue;
      // A section is empty if another heading follows immediately. The excerpt then comes from the next section.
      const text = entry.section.text || (entries[id + 1]?.section.text ?? '');
      if (hits.push({ ...entry, excerpt: excerptOf(text, terms) }) === HITS_MAX) break;
    }
    return hits;
  };
}

/** The title of a page, with the heading of its section. */
export function titleOf({ page, section }: Omit<Hit, 'excerpt'>): string {
  return section.depth === 1 ? page.title : `${page.title} › ${section.heading}`;
}

/** A file with an anchor, which may be empty. */
export function withAnchor(file: string, anchor: string): string {
  return anchor === '' ? file : `${file}#${anchor}`;
}
