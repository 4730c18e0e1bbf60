/** `manual [WORDS]`: shows a page or a section of the manual, or searches it. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { N3xError } from '@n3x/core/base/errors';
import { nearest } from '@n3x/core/base/near-miss';
import { MANUAL, manualFile } from '@n3x/serve/built-files';
import type { Context } from '../../invocation/context.ts';
import { createSearch, PAGES_FILE, type Page, type Section, titleOf, withAnchor } from '../../sdk/manual/search.ts';
import { browserCommand, launch } from '../../ui/browser.ts';

export interface ManualFlags {
  readonly search?: true;
  readonly open: boolean;
}

/** Loads the manual's pages. Their file is a script for browsers: a fixed prefix, followed by JSON. */
async function loadPages(): Promise<readonly Page[]> {
  const script = await manualFile(PAGES_FILE.name);
  if (script !== undefined) return JSON.parse(script.toString().slice(PAGES_FILE.prefix.length));
  throw new N3xError('N3X_INTERNAL', `${MANUAL} is missing: run "npm run setup" in a clone, or install n3xctl again`);
}

const urlOf = (page: Page, anchor: string) => withAnchor(pathToFileURL(join(MANUAL, page.file)).href, anchor);

/**
 * Finds the first page whose path ends with `name`. If there is none, throws `N3X_NOT_FOUND` when
 * `isPath` says that `name` is clearly a path, and otherwise returns undefined.
 */
function pageNamed(pages: readonly Page[], name: string, isPath: boolean): Page | undefined {
  const end = `/${name.toLowerCase().replace(/\.md$/, '')}`;
  const isNamed = (path: string) => `/${path.toLowerCase()}`.replace(/\.md$/, '').endsWith(end);
  const page = pages.find(({ path }) => isNamed(path));
  if (page !== undefined || !isPath) return page;
  const paths = pages.map(({ path }) => path);
  const near = nearest(name, paths);
  const hint = near === undefined ? '"n3xctl manual" lists all pages' : `did you mean ${near}?`;
  throw new N3xError('N3X_NOT_FOUND', `the manual has no page ${JSON.stringify(name)}: ${hint}`);
}

/** A section with its subsections. Empty if there is no such anchor. */
function sectionsAt({ sections }: Page, anchor: string): readonly Section[] {
  // Without a match, the index is -1 and `first` is the last section, which the next line rejects.
  const [first, ...rest] = sections.slice(sections.findIndex((one) => one.anchor === anchor));
  if (first?.anchor !== anchor) return [];
  const end = rest.findIndex(({ depth }) => depth <= first.depth);
  return [first, ...(end < 0 ? rest : rest.slice(0, end))];
}

function sectionText({ depth, heading, text, links }: Section): string {
  const more = links.map((link) => `See: n3xctl manual ${link}`).join('\n');
  return [`${'#'.repeat(depth)} ${heading}`, text, more].filter((part) => part !== '').join('\n\n');
}

/** Shows the text in the pager if it does not fit on the terminal. Returns whether it did. */
function tryPager({ terminal: { stdout, env } }: Context, text: string): boolean {
  if (stdout.rows === undefined || text.split('\n').length < stdout.rows || env.PAGER === '') return false;
  const pager = spawnSync('/bin/sh', ['-c', `exec ${env.PAGER ?? 'less'} 2>/dev/null`], {
    input: text,
    env,
    stdio: ['pipe', 'inherit', 'inherit'],
  });
  return pager.status === 0 || pager.signal !== null;
}

async function search(context: Context, pages: readonly Page[], query: string): Promise<void> {
  const items = createSearch(pages)(query).map((hit) => ({
    title: titleOf(hit),
    path: withAnchor(hit.page.path, hit.section.anchor),
    url: urlOf(hit.page, hit.section.anchor),
    excerpt: hit.excerpt.join(''),
  }));
  if (items.length === 0) {
    const message = `the manual has nothing about ${JSON.stringify(query)}: "n3xctl manual" lists all pages`;
    throw new N3xError('N3X_NOT_FOUND', message);
  }
  const entries = items.map(
    ({ title, path, excerpt }) => `${title}\n  n3xctl manual ${path}\n  ${context.paint('faint', excerpt)}\n`,
  );
  await context.show({ items }, { names: items.map(({ path }) => path), text: () => entries.join('\n') });
}

/** Opens a page in the browser if possible. Otherwise pages or prints it, or its section at `anchor`. */
async function show(context: Context, page: Page, anchor: string, mayOpen: boolean): Promise<void> {
  const { env, stdout } = context.terminal;
  const sections = sectionsAt(page, anchor);
  if (sections.length === 0) {
    // An older n3xd may name a heading that has changed since.
    context.tell(`${page.path} has no section ${JSON.stringify(anchor)}: this is the whole page`);
    return show(context, page, '', mayOpen);
  }
  const path = withAnchor(page.path, anchor);
  const url = urlOf(page, anchor);
  const text = `${sections.map(sectionText).join('\n\n')}\n\nIn a browser: ${url}\n`;
  const isInteractive = stdout.isTTY === true && !context.structured && !context.quiet;
  // xdg-open and open drop the anchor of a file's URL, so a section stays in the terminal.
  const browser = isInteractive && mayOpen && anchor === '' ? browserCommand(env) : undefined;
  if (browser !== undefined) {
    launch(browser, url, env, () => context.write(text));
    return context.write(`Opening ${url} in your browser. With --no-open, the page is printed here.\n`);
  }
  if (isInteractive && tryPager(context, text)) return;
  await context.show({ title: page.title, path, url, text }, { names: [path], text: () => text });
}

/** `manual [WORDS]`. Throws `N3X_NOT_FOUND` for the path of an unknown page, and for a search without results. */
export async function manual(context: Context, words: readonly string[], flags: ManualFlags): Promise<void> {
  const pages = await loadPages();
  const query = words.join(' ').trim();
  // A path that was copied from a message may include the punctuation around it.
  const [name = '', anchor = ''] = (query.replace(/^\(|[).,:;]+$/g, '') || 'docs/README.md').split('#');
  const mayBePage = flags.search !== true && !/\s/.test(query);
  const page = mayBePage ? pageNamed(pages, name, /^docs\/|\.md$/.test(name)) : undefined;
  if (page === undefined) return search(context, pages, query);
  return show(context, page, anchor.toLowerCase(), flags.open);
}
