/** The menu, with the search and the choice of the theme. */
import { h } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { caller } from '../live/caller.ts';
import { useCell } from '../live/cell.ts';
import { cluster } from '../live/cluster.ts';
import { vms } from '../live/vms.ts';
import { box, button, type View } from '../parts/elements.ts';
import { hostState, isTroubled } from '../parts/objects.ts';
import { formatNumber } from '../parts/words.ts';
import { openFinder } from './finder.ts';
import { openHelp } from './keys.ts';
import { mayOpen, SECTIONS, type Section } from './sections.ts';
import { useUnusedPaths } from './unused.ts';

const THEMES = ['auto', 'dark', 'light'];

function Theme(): View {
  const [theme, setTheme] = useState(localStorage.getItem('n3x-theme') ?? 'auto');
  useLayoutEffect(() => {
    document.documentElement.dataset['theme'] = theme;
    localStorage.setItem('n3x-theme', theme);
  }, [theme]);
  return button(`Theme: ${theme}`, () => setTheme(THEMES[THEMES.indexOf(theme) + 1] ?? 'auto'));
}

/** The menu. It counts the VMs and hosts that need attention. */
export function Menu({ current }: { current: Section | undefined }): View {
  const status = useCell(cluster).data;
  const name = status?.cluster.name ?? caller?.cluster.name;
  const problemCounts: Record<string, number | undefined> = {
    '/vms': useCell(vms).data?.filter(isTroubled).length,
    '/hosts': status?.hosts.filter((host) => hostState(host)[0] === 'bad').length,
  };
  const unused = useUnusedPaths();
  const listed = SECTIONS.filter((one) => mayOpen(one) && (one === current || !unused.includes(one.path)));
  useLayoutEffect(() => {
    // On a phone the menu is one line that scrolls.
    const chosen = document.querySelector<HTMLElement>('.menu [aria-current=page]');
    chosen?.parentElement?.scrollTo(chosen.offsetLeft - innerWidth / 3, 0);
  }, [current]);
  const entry = (section: Section) => {
    const { path, title, icon, apart } = section;
    const amount = problemCounts[path] ?? 0;
    return h(
      'a',
      { href: path, class: apart && 'apart', 'aria-current': section === current && 'page' },
      h('svg', { viewBox: '0 0 16 16', 'aria-hidden': true }, h('path', { d: icon })),
      title,
      amount > 0 &&
        h('span', { class: 'badge warn', role: 'img', 'aria-label': `${amount} with problems` }, formatNumber(amount)),
    );
  };
  return h(
    'header',
    { class: 'side' },
    button('Skip to the content', () => document.querySelector('main')?.focus(), 'skip'),
    box('brand', h('span', { class: 'logo' }, 'n3x'), name !== 'n3x' && name),
    button(['Go to…', h('kbd', { class: 'roomy', 'aria-hidden': true }, ':')], openFinder, 'finder'),
    h('nav', { class: 'menu', 'aria-label': 'Pages' }, listed.map(entry)),
    box(
      'preferences',
      h(Theme, null),
      button('Keys', openHelp, 'roomy'),
      h('a', { class: 'button', href: '/manual/', target: '_blank' }, 'Manual'),
    ),
  );
}
