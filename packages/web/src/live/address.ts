/**
 * The URL of the page, and navigation. The URL also holds filters and tabs, so that a reload and the back button keep
 * them.
 */
import { Cell, useCell } from './cell.ts';

/** The current address. */
export const address = new Cell(new URL(location.href));

const update = () => address.set(new URL(location.href));

/** Goes to another page. */
export function go(path: string): void {
  history.pushState(null, '', path);
  update();
}

/**
 * Returns a query parameter of the URL, and a function that changes it. An absent parameter reads as the empty string.
 */
export function useParameter(name: string): [string, (value: string) => void] {
  const set = (value: string) => {
    const url = new URL(address.value);
    url.hash = '';
    if (value === '') url.searchParams.delete(name);
    else url.searchParams.set(name, value);
    address.set(url);
    history.replaceState(null, '', url);
  };
  return [useCell(address).searchParams.get(name) ?? '', set];
}

/** Follows links within the page without loading it again. */
export function handleLinks(): void {
  addEventListener('popstate', update);
  addEventListener('click', (event) => {
    const link = event.target instanceof Element ? event.target.closest('a:not([target])') : undefined;
    const path = link?.getAttribute('href');
    if (!path?.startsWith('/') || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    go(path);
  });
}
