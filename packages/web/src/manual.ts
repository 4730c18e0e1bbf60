/** The script of the manual's site: the search and the choice of the theme. Its pages can be read without it. */
import { createSearch, type Hit, PAGES_FILE, type Page, titleOf, withAnchor } from '@n3x/cli/sdk/manual/search';

/** All pages of the manual. The script that {@link loadSearch} loads sets this global. */
declare const n3xManual: readonly Page[];

const THEMES = ['auto', 'dark', 'light'];
/** This script is in the root of the site. */
const ROOT = document.querySelector('script')?.src;
const { dataset } = document.documentElement;
// Set the theme before the first paint. The choice is shared with the web UI.
dataset['theme'] = localStorage.getItem('n3x-theme') ?? 'auto';

function find<K extends keyof HTMLElementTagNameMap>(tag: K, within = 'header'): HTMLElementTagNameMap[K] {
  const found = document.querySelector(within)?.querySelector(tag);
  if (!found) throw new Error(`the page has no ${tag} in ${within}`);
  return found;
}

function element<K extends keyof HTMLElementTagNameMap>(tag: K, ...children: (Node | string)[]) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

/** Renders a search hit as a list item. The odd items of its excerpt are the matched words. */
function itemOf(hit: Hit): HTMLElement {
  const excerpt = hit.excerpt.map((text, index) => (index % 2 === 1 ? element('mark', text) : text));
  const title = element('strong', titleOf(hit));
  const link = element('a', element('small', hit.page.part), title, element('span', ...excerpt));
  link.href = new URL(withAnchor(hit.page.file, hit.section.anchor), ROOT).href;
  return element('li', link);
}

/** Loads the manual's pages, and builds the search. Resolves with undefined if the file cannot be loaded. */
function loadSearch(): Promise<ReturnType<typeof createSearch> | undefined> {
  return new Promise((resolve) => {
    const script = element('script');
    script.src = new URL(PAGES_FILE.name, ROOT).href;
    script.onload = () => resolve(createSearch(n3xManual));
    script.onerror = () => resolve(undefined);
    document.head.append(script);
  });
}

/**
 * Shows the search form and handles its keys: `/` focuses it, the arrows move through the hits, Enter opens the first.
 */
function setUpSearch(): void {
  const form = find('form');
  const input = find('input');
  const resultsBox = find('div');
  const status = find('p');
  const list = find('ol');
  let loaded: ReturnType<typeof loadSearch> | undefined;
  const update = async (): Promise<void> => {
    loaded ??= loadSearch();
    const search = await loaded;
    const hits = search?.(input.value) ?? [];
    resultsBox.hidden = input.value.trim() === '';
    list.replaceChildren(...hits.map(itemOf));
    const found = hits.length === 0 ? 'No pages' : 'Best pages';
    status.textContent = search ? `${found} for “${input.value.trim()}”` : 'The search cannot load its index.';
  };
  form.hidden = false;
  for (const event of ['focus', 'input']) input.addEventListener(event, update);
  form.addEventListener('submit', async (event) => {
    event.preventDefault();
    await update();
    list.querySelector('a')?.click();
  });
  form.addEventListener('keydown', (event) => {
    const focusable = [input, ...list.querySelectorAll('a')];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step === undefined) return;
    event.preventDefault();
    focusable[focusable.findIndex((one) => one.matches(':focus')) + step]?.focus();
  });
  addEventListener('keydown', (event) => {
    if (event.key === 'Escape') resultsBox.hidden = true;
    if (event.key !== '/' || event.target === input) return;
    event.preventDefault();
    input.focus();
  });
  addEventListener('click', ({ target }) => {
    if (target !== input) resultsBox.hidden = true;
  });
}

/** Shows the button that cycles through the themes. */
function setUpThemeButton(): void {
  const button = find('button');
  const choose = (theme = 'auto'): void => {
    dataset['theme'] = theme;
    button.textContent = `Theme: ${theme}`;
    localStorage.setItem('n3x-theme', theme);
  };
  choose(dataset['theme']);
  button.hidden = false;
  button.addEventListener('click', () => choose(THEMES[THEMES.indexOf(dataset['theme'] ?? '') + 1]));
}

addEventListener('DOMContentLoaded', () => {
  setUpSearch();
  setUpThemeButton();
  const current = document.querySelector<HTMLElement>('.contents [aria-current]');
  current?.parentElement?.scrollTo(0, current.offsetTop - innerHeight / 2);
});
