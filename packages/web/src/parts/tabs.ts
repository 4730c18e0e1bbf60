/** The tabs of a page. Each one has its own address. */
import { h } from 'preact';
import { useParameter } from '../live/address.ts';
import type { View } from './elements.ts';

/** A tab, with the command that shows the same. */
export interface Tab<T> {
  readonly title: string;
  /** Its name in the address. By default that is its title in lower case. */
  readonly name?: string;
  readonly command: string;
  /** Whether it gets a link only while it is chosen. */
  readonly hidden?: boolean;
  draw(object: T): View;
}

const nameOf = <T>({ name, title }: Tab<T>): string => name ?? title.toLowerCase();

/** The chosen tab, and the links to all of them. */
export function useTabs<T>(tabs: readonly [Tab<T>, ...Tab<T>[]]): [Tab<T>, View] {
  const [name] = useParameter('tab');
  const chosen = tabs.find((tab) => nameOf(tab) === name) ?? tabs[0];
  const links = tabs
    .filter((tab) => !tab.hidden || tab === chosen)
    .map((tab) =>
      h('a', { href: `${location.pathname}?tab=${nameOf(tab)}`, 'aria-current': tab === chosen && 'page' }, tab.title),
    );
  return [chosen, h('nav', { class: 'tabs', 'aria-label': 'Tabs' }, links)];
}
