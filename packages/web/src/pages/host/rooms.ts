/** Draws each host's memory as a bar with one block per VM. The CSS class of the bar is `room`. */
import type { VmBrief } from '@n3x/core/api/brief';
import type { HostView } from '@n3x/core/api/schemas';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { h } from 'preact';
import { badge, box, dim, type View } from '../../parts/elements.ts';
import { hostState, objectLink, PHASE_TONES } from '../../parts/objects.ts';
import { table } from '../../parts/table.ts';
import { formatNumber } from '../../parts/words.ts';

/** A host with more VMs than this gets one block per phase instead of one per VM. */
const BLOCKS_MAX = 24;
/** A block with a smaller share of the bar has no room for text, and is too small for a link. */
const LABELLED_SHARE_MIN = 0.09;

function memoryBar({ name, capacity, used }: HostView, vms: readonly VmBrief[]): View {
  const isBlockPerVm = vms.length <= BLOCKS_MAX;
  const blocks = [...Map.groupBy(vms, (vm) => (isBlockPerVm ? vm.name : vm.phase))].map(([key, group]) => {
    const phase = group[0]?.phase ?? 'stopped';
    const mib = group.reduce((sum, vm) => sum + vm.memoryMib, 0);
    const share = mib / Math.max(1, capacity.memoryMib, used.memoryMib);
    const text = isBlockPerVm ? key : `${group.length} ${phase}`;
    const title = `${text}${isBlockPerVm ? `, ${phase}` : ''}, ${roughSizeMib(mib)}`;
    const attributes = {
      key,
      title,
      'aria-label': title,
      class: PHASE_TONES[phase],
      style: { width: `${100 * share}%` },
    };
    const href = isBlockPerVm ? `/vms/${key}` : `/vms?q=host=${name}&state=${phase}`;
    return share < LABELLED_SHARE_MIN
      ? h('span', { ...attributes, role: 'img' })
      : h('a', { ...attributes, href }, text);
  });
  return box('room', blocks);
}

/** A row for each host. The width of a VM is its share of the host's memory. */
export function hostMemoryTable(hosts: readonly HostView[], vms: readonly VmBrief[]): View {
  const byHost = Map.groupBy(vms, (vm) => vm.hostName);
  return table({
    label: 'Hosts with their VMs',
    rows: hosts,
    id: (host) => host.id,
    columns: [
      { head: 'Host', cell: (host) => objectLink('host', host.name) },
      { head: 'State', cell: (host) => badge(...hostState(host)) },
      { head: 'VMs by memory', classes: 'prose', cell: (host) => memoryBar(host, byHost.get(host.name) ?? []) },
      { head: 'VMs', classes: 'number', cell: (host) => formatNumber(host.vms) },
      {
        head: 'Memory',
        classes: 'number',
        cell: ({ used, capacity }) => [roughSizeMib(used.memoryMib), dim(` of ${roughSizeMib(capacity.memoryMib)}`)],
      },
      { head: 'vCPU', classes: 'number', cell: ({ used, capacity }) => [used.vcpu, dim(` of ${capacity.vcpu}`)] },
    ],
  });
}
