/** One search over pages, hosts, VMs, rollouts and follows. */
import { matcher } from '@n3x/core/base/word-search';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { go } from '../live/address.ts';
import { useCell } from '../live/cell.ts';
import { cluster, follows, rollouts } from '../live/cluster.ts';
import { vms } from '../live/vms.ts';
import { closeDialog, openDialog } from '../parts/dialog.ts';
import { dim, type View } from '../parts/elements.ts';
import { mayOpen, SECTIONS } from './sections.ts';

const RESULTS_MAX = 10;
/** Words that lead to a tab, as in `logs web`. */
const TABS: Readonly<Record<string, readonly string[]>> = {
  vm: ['hardware', 'console', 'screen', 'logs', 'snapshots', 'backups', 'placement', 'builds'],
  host: ['doctor', 'leftovers'],
};

function Finder(): View {
  const [text, setText] = useState('');
  const [position, setPosition] = useState(0);
  const words = text.toLowerCase().trim().split(/\s+/);
  const tabWords = words.includes('vnc') ? ['screen'] : words;
  // Makes the results for one kind of object. If a search of several words names a tab, the results lead to that tab.
  const objects = (kind: string, all: readonly { name: string }[] = []) => {
    const tab = words.length > 1 ? TABS[kind]?.find((one) => tabWords.includes(one)) : undefined;
    return all.map(({ name }) => ({
      title: name,
      kind: `${kind} ${tab ?? ''}`,
      path: `/${kind}s/${name}${tab ? `?tab=${tab}` : ''}`,
    }));
  };
  const matches = matcher(text);
  const exactMatchScore = ({ title }: { title: string }) => Number(words.includes(title.toLowerCase()));
  const results = [
    ...SECTIONS.filter(mayOpen).map(({ title, path }) => ({ title, kind: 'page', path })),
    ...objects('host', useCell(cluster).data?.hosts),
    ...objects('vm', useCell(vms).data),
    ...objects('rollout', useCell(rollouts).data?.items),
    ...objects('follow', useCell(follows).data?.items),
  ]
    .filter(({ title, path }) => matches(`${title} ${path}`))
    .sort((a, b) => exactMatchScore(b) - exactMatchScore(a))
    .slice(0, RESULTS_MAX);
  const open = (path: string) => {
    closeDialog();
    go(path);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const chosen = results[position];
    if (event.key === 'Enter' && chosen) open(chosen.path);
    else if (event.key === 'Escape') closeDialog();
    else if (event.key === 'ArrowDown') setPosition(Math.min(results.length - 1, position + 1));
    else if (event.key === 'ArrowUp') setPosition(Math.max(0, position - 1));
    else return;
    event.preventDefault();
  };
  const onInput = ({ currentTarget }: { currentTarget: HTMLInputElement }) => {
    setText(currentTarget.value);
    setPosition(0);
  };
  const found = results.length > 0;
  return [
    h('input', {
      type: 'search',
      role: 'combobox',
      'aria-label': 'Go to',
      'aria-expanded': found,
      'aria-controls': 'results',
      'aria-activedescendant': found ? `result-${position}` : undefined,
      placeholder: 'A page, a host, a VM, or "logs web"',
      onInput,
      onKeyDown,
    }),
    found
      ? h(
          'ul',
          { id: 'results', role: 'listbox', 'aria-label': 'Results' },
          results.map(({ title, kind, path }, at) =>
            h(
              'li',
              { id: `result-${at}`, role: 'option', 'aria-selected': at === position, onClick: () => open(path) },
              title,
              dim(kind),
            ),
          ),
        )
      : h('p', { role: 'status', class: 'dim' }, 'Nothing has this name.'),
  ];
}

/** Opens the search. */
export const openFinder = (): void => openDialog('Go to', h(Finder, null));
