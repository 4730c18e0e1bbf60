/** The tabs of a page. Each tab has its own URL. */
import { h } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { useParameter } from '../live/address.ts';
import type { View } from './elements.ts';

/** A tab, with the n3xctl command that shows the same information. */
export interface Tab<T> {
  readonly title: string;
  /** The tab's name in the URL. The default is its title in lower case. */
  readonly name?: string;
  readonly command: string;
  /** A hidden tab appears in the bar only while it is selected. */
  readonly hidden?: boolean;
  draw(object: T): View;
}

const nameOf = <T>({ name, title }: Tab<T>): string => name ?? title.toLowerCase();

/** The tab bar. On a phone it is one scrolling line, so it scrolls the selected tab into view. */
function Bar({ chosen, links }: { chosen: string; links: View }): View {
  useLayoutEffect(() => {
    const link = document.querySelector<HTMLElement>('.tabs [aria-current=page]');
    link?.parentElement?.scrollTo(link.offsetLeft - innerWidth / 3, 0);
  }, [chosen]);
  return h('nav', { class: 'tabs', 'aria-label': 'Tabs' }, links);
}

/** The chosen tab, and the links to all of them. */
export function useTabs<T>(tabs: readonly [Tab<T>, ...Tab<T>[]]): [Tab<T>, View] {
  const [name] = useParameter('tab');
  const chosen = tabs.find((tab) => nameOf(tab) === name) ?? tabs[0];
  const links = tabs
    .filter((tab) => !tab.hidden || tab === chosen)
    .map((tab) =>
      h('a', { href: `${location.pathname}?tab=${nameOf(tab)}`, 'aria-current': tab === chosen && 'page' }, tab.title),
    );
  return [chosen, h(Bar, { chosen: nameOf(chosen), links })];
}
