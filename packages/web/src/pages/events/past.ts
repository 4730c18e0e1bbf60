/** The hosts and VMs as they were at an index, and how they differ from now. */
import type { VmBrief } from '@n3x/core/api/brief';
import type { HostView } from '@n3x/core/api/schemas';
import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { call, LOCAL } from '../../api/client.ts';
import { seesCluster } from '../../live/caller.ts';
import { useCell } from '../../live/cell.ts';
import { type Reading, watch } from '../../live/reading.ts';
import { listVmBriefs, vms } from '../../live/vms.ts';
import { card, dim, type View } from '../../parts/elements.ts';
import { objectLink, vmBadge } from '../../parts/objects.ts';
import { loaded } from '../../parts/page.ts';
import { table } from '../../parts/table.ts';
import { hostMemoryTable } from '../host/rooms.ts';

/** Debounce time in ms: the slider must rest this long before n3xd is asked. */
const DEBOUNCE_MS = 120;

/** The VMs and hosts at the log index `at`. */
interface Moment {
  readonly at: number;
  readonly vms: readonly VmBrief[];
  readonly hosts: readonly HostView[];
}

async function loadMoment(at: number, signal: AbortSignal): Promise<Moment> {
  await new Promise((resolve) => setTimeout(resolve, DEBOUNCE_MS));
  const [listed, hosts] = await Promise.all([
    listVmBriefs(signal, at),
    seesCluster() ? call('listHosts', { query: { ...LOCAL, at } }, signal) : { items: [] },
  ]);
  return { at, vms: listed.items, hosts: hosts.items };
}

/** Renders the VMs that were created or deleted since then, or that have another phase or host now. */
function changedVmsTable(past: readonly VmBrief[], present: readonly VmBrief[]): View {
  const byName = (all: readonly VmBrief[]) => new Map(all.map((vm) => [vm.name, vm]));
  const before = byName(past);
  const now = byName(present);
  const differs = (a?: VmBrief, b?: VmBrief) =>
    a?.uid !== b?.uid || a?.phase !== b?.phase || a?.hostName !== b?.hostName;
  const state = (vm?: VmBrief) => vm && [vmBadge(vm), vm.hostName && ` on ${vm.hostName}`];
  return table({
    label: 'VMs that have changed',
    id: (name) => name,
    rows: [...new Set([...before.keys(), ...now.keys()])].filter((name) => differs(before.get(name), now.get(name))),
    empty: h('p', null, 'Every VM had the same state and the same host as now.'),
    columns: [
      { head: 'VM', cell: (name) => (now.has(name) ? objectLink('vm', name) : name) },
      { head: 'Then', classes: 'named', cell: (name) => state(before.get(name)) ?? dim('did not exist') },
      { head: 'Now', classes: 'named', cell: (name) => state(now.get(name)) ?? dim('deleted') },
      { head: 'Reason then', classes: 'prose said', cell: (name) => before.get(name)?.message },
    ],
  });
}

/**
 * Shows the cluster at index `at`. The previous moment stays until the next one has loaded, so that the page does not
 * jump.
 */
export function Past({ at }: { at: number }): View {
  const [reading, setReading] = useState<Reading<Moment>>({});
  const { data: present = [] } = useCell(vms);
  useEffect(() => watch((signal) => loadMoment(at, signal), [], setReading).stop, [at]);
  return loaded(reading, (moment) =>
    h(
      'div',
      { class: 'stack', 'aria-busy': moment.at !== at },
      moment.hosts.length > 0 &&
        card('Hosts then', dim(`at index ${moment.at}`), hostMemoryTable(moment.hosts, moment.vms)),
      card('VMs that have changed since', null, changedVmsTable(moment.vms, present)),
    ),
  );
}
