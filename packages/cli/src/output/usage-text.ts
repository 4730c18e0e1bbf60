/** Usage of hosts and VMs as tables. */
import type { HostUsage, Usage, VmCounters, VmUsage } from '@n3x/core/api/usage-routes';
import type { USAGE_ORDERS } from '../sdk/requests/choices.ts';
import { formatBytes, formatMemory } from '../sdk/texts/memory.ts';
import { printable } from '../sdk/texts/printable.ts';
import { type Column, renderTable } from './table.ts';

/** An order of the rows. */
export type UsageOrder = (typeof USAGE_ORDERS)[number];

const fraction = (part: number, whole: number): number => (whole === 0 ? 0 : part / whole);
const VM_SORT_KEYS: Readonly<Record<UsageOrder, (vm: VmUsage) => number>> = {
  cpu: ({ perSecond }) => perSecond.cpuSeconds ?? 0,
  memory: ({ memoryBytes }) => memoryBytes,
  disk: ({ perSecond }) => (perSecond.diskReadBytes ?? 0) + (perSecond.diskWrittenBytes ?? 0),
  network: ({ perSecond }) => (perSecond.networkReceivedBytes ?? 0) + (perSecond.networkSentBytes ?? 0),
  name: () => 0,
};
const HOST_SORT_KEYS: Readonly<Partial<Record<UsageOrder, (host: HostUsage) => number>>> = {
  cpu: (host) => fraction(host.busyCpus, host.cpus),
  memory: (host) => fraction(host.memoryBytes, host.memoryTotalBytes),
};

/** The busiest first, and equal ones by name. */
export function sortedUsage(usage: Usage, order: UsageOrder, isReversed = false): Usage {
  const { compare } = new Intl.Collator('en', { numeric: true });
  const sorted = <T extends { name: string }>(rows: readonly T[], weight: (row: T) => number = () => 0): T[] =>
    rows.toSorted((a, b) => (weight(b) - weight(a) || compare(a.name, b.name)) * (isReversed ? -1 : 1));
  return {
    ...usage,
    items: sorted(usage.items, VM_SORT_KEYS[order]),
    hosts: sorted(usage.hosts, HOST_SORT_KEYS[order]),
  };
}

const percent = (value: number): string => `${Math.round(value * 100)}%`;

/** Creates a right-aligned numeric column. Its width does not change between updates. */
function numberColumn<T>(head: string, value: (row: T) => number | null, format: (value: number) => string): Column<T> {
  const width = Math.max(head.length, 5);
  const text = (found: number | null): string => (found === null ? '-' : format(found));
  return { head: head.padStart(width), cell: (row) => text(value(row)).padStart(width) };
}

const HOST_COLUMNS: readonly Column<HostUsage>[] = [
  { head: 'HOST', cell: (host) => printable(host.name) },
  numberColumn('CPU', (host) => fraction(host.busyCpus, host.cpus), percent),
  numberColumn('CORES', (host) => host.cpus, String),
  numberColumn(
    'LOAD',
    (host) => host.load,
    (load) => load.toFixed(1),
  ),
  numberColumn('MEMORY', (host) => host.memoryBytes, formatBytes),
  numberColumn('OF', (host) => host.memoryTotalBytes, formatBytes),
];

const TRAFFIC: readonly (readonly [string, keyof VmCounters])[] = [
  ['READ', 'diskReadBytes'],
  ['WRITE', 'diskWrittenBytes'],
  ['IN', 'networkReceivedBytes'],
  ['OUT', 'networkSentBytes'],
];
const VM_COLUMNS: readonly Column<VmUsage>[] = [
  { head: 'VM', cell: (vm) => printable(vm.name) },
  { head: 'HOST', cell: (vm) => printable(vm.host) },
  numberColumn('CPU', (vm) => vm.perSecond.cpuSeconds, percent),
  numberColumn('VCPU', (vm) => vm.vcpu, String),
  numberColumn('MEMORY', (vm) => vm.memoryBytes, formatBytes),
  numberColumn('SIZE', (vm) => vm.memoryMib, formatMemory),
  ...TRAFFIC.map(([head, counter]) => numberColumn<VmUsage>(`${head}/S`, (vm) => vm.perSecond[counter], formatBytes)),
  ...[
    numberColumn<VmUsage>(
      'CPU-TIME',
      (vm) => vm.total.cpuSeconds,
      (seconds) => `${Math.round(seconds)}s`,
    ),
    ...TRAFFIC.map(([head, counter]) => numberColumn<VmUsage>(head, (vm) => vm.total[counter], formatBytes)),
  ].map((column) => ({ ...column, wide: true })),
];

/** The table of the hosts, if there are any, and the table of the VMs. */
export function usageTables({ hosts, items }: Pick<Usage, 'hosts' | 'items'>, wide: boolean): string {
  return `${hosts.length === 0 ? '' : `${renderTable(HOST_COLUMNS, hosts, wide)}\n`}${renderTable(VM_COLUMNS, items, wide)}`;
}

/** One line for each host that has not reported its usage. */
export function unansweredLines({ unanswered }: Usage): string[] {
  return unanswered.map(({ host, message }) => printable(`no figures from ${host}: ${message}`));
}
