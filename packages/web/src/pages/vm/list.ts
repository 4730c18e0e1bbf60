/** The list of VMs. */

import type { VmBrief } from '@n3x/core/api/brief';
import { matcher } from '@n3x/core/base/word-search';
import { h } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { session } from '../../api/session.ts';
import { useParameter } from '../../live/address.ts';
import { useCell } from '../../live/cell.ts';
import { vms } from '../../live/vms.ts';
import { ctl } from '../../parts/command.ts';
import { box, button, choice, dim, search, type View } from '../../parts/elements.ts';
import { PHASE_TONES } from '../../parts/objects.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { type Column, table } from '../../parts/table.ts';
import { count, formatNumber } from '../../parts/words.ts';
import { formButton } from '../form-button.ts';
import { vmActions } from './actions.ts';
import { labelsText, useVmColumns } from './columns.ts';

/** The button that creates a VM. */
export const createButton = (): View =>
  formButton({
    label: 'Create VM',
    needs: 'vm.create',
    target: { anywhere: true },
    primary: true,
    form: (forms) => forms.createVm(),
  });

/** The placeholder for an empty list, which says how to create a first VM. */
export const noVms = (): View =>
  empty('No VMs yet', 'A VM comes from a disk image, an ISO or a flake.', ctl('vm create web --wait'));

/**
 * Turns one search word into a predicate. `key=value` must match a label, or the host, project or set, exactly. Any
 * other word matches a substring of the name, phase, host, message, addresses or labels.
 */
function predicateOf(word: string): (vm: VmBrief) => boolean {
  const [key = '', value] = word.split(/=(.*)/);
  const matches = matcher(word);
  if (value === undefined)
    return (vm) =>
      matches(`${vm.name} ${vm.phase} ${vm.hostName ?? ''} ${vm.addresses ?? ''} ${labelsText(vm)}`, vm.message);
  const field = key === 'host' ? 'hostName' : key === 'project' || key === 'set' ? key : undefined;
  return (vm) => (field === undefined ? vm.labels[key] : vm[field]) === value;
}

function FilterableList({ all }: { all: readonly VmBrief[] }): View {
  const [words, setWords] = useParameter('q');
  const [phase, setPhase] = useParameter('state');
  // A new VM with an old name has another uid, so it is not selected.
  const [uids, setUids] = useState<ReadonlySet<string>>(new Set());
  const found = useMemo(() => {
    const tests = words.split(/\s+/).filter(Boolean).map(predicateOf);
    return all.filter((vm) => tests.every((test) => test(vm)));
  }, [all, words]);
  const byPhase = useMemo(() => Map.groupBy(found, (vm): string => vm.phase), [found]);
  const rows = phase === '' ? found : (byPhase.get(phase) ?? []);
  // An action never reaches a VM that the filter hides.
  const selected = rows.filter(({ uid }) => uids.has(uid));
  const clear = () => setUids(new Set());
  const toggle = (uid: string) => {
    const next = new Set(uids);
    if (!next.delete(uid)) next.add(uid);
    setUids(next);
  };
  const isAllSelected = selected.length === rows.length;
  const checkboxColumn: Column<VmBrief> = {
    classes: 'check',
    head: h('input', {
      type: 'checkbox',
      'aria-label': 'Select all',
      checked: isAllSelected,
      indeterminate: !isAllSelected && selected.length > 0,
      onChange: () => setUids(new Set(isAllSelected ? [] : rows.map(({ uid }) => uid))),
    }),
    cell: ({ name, uid }) =>
      h('input', {
        type: 'checkbox',
        'aria-label': `Select ${name}`,
        checked: uids.has(uid),
        onChange: () => toggle(uid),
      }),
  };
  const columns = useVmColumns(all);
  // Offer "all", each phase that occurs, and the chosen phase, each with its number of VMs.
  const phaseOptions = ['', ...Object.keys(PHASE_TONES).filter((one) => byPhase.has(one) || one === phase)].map(
    (one) =>
      [one, [one || 'all', ' ', dim(formatNumber((one === '' ? found : byPhase.get(one))?.length ?? 0))]] as const,
  );
  return [
    box(
      'toolbar',
      search('Filter by name, host=n1 or a label', words, setWords),
      choice('State', phaseOptions, phase, setPhase),
    ),
    table({
      label: 'VMs',
      long: true,
      filter: `${phase} ${words}`,
      columns: session.readOnly ? columns : [checkboxColumn, ...columns],
      rows,
      id: (vm) => vm.name,
      empty: empty('No VM matches', 'Change the filter or the state.'),
    }),
    box(
      'toolbar foot',
      h(
        'span',
        { role: 'status', class: 'dim' },
        selected.length > 0 ? `${formatNumber(selected.length)} selected` : count(rows.length, 'VM'),
      ),
      vmActions(selected, clear),
      selected.length > 0 && button('Clear', clear),
    ),
  ];
}

export function VmsPage(): View {
  return page(
    { title: 'VMs', command: ctl('vm list --all-projects'), actions: createButton() },
    box(
      'card',
      loaded(useCell(vms), (all) => (all.length === 0 ? noVms() : h(FilterableList, { all }))),
    ),
  );
}
