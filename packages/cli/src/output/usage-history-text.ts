/** The past usage of hosts, pools and VMs as tables. */
import type { HostUsageHistory, Point, Series, VmUsageHistory } from '@n3x/core/api/usage-history-routes';
import { firstFew } from '@n3x/core/base/first-few';
import type { Metric } from '@n3x/core/model/usage-history';
import { formatSpan, formatTime } from '../sdk/texts/age.ts';
import { formatBytes } from '../sdk/texts/memory.ts';
import { printable } from '../sdk/texts/printable.ts';
import { type Curve, curveOf, gapsOf, summaryOf } from '../sdk/texts/usage-curve.ts';
import { type Column, renderTable } from './table.ts';
import type { UsageOrder } from './usage-text.ts';

/** The history of a pool of one host. */
export type PoolHistory = HostUsageHistory['pools'][number] & { readonly host: string };

/** All that `top --since` has read. */
export interface Histories {
  readonly hosts: readonly Omit<HostUsageHistory, 'pools'>[];
  readonly pools: readonly PoolHistory[];
  readonly items: readonly VmUsageHistory[];
}

/** One measured quantity, such as CPU or memory, and how to show it. */
interface Resource {
  readonly head: string;
  readonly metric: Metric;
  /** If set, `metric` is shown as a fraction of this metric. */
  readonly per?: Metric;
  readonly format: (value: number) => string;
  /** The `--sort` value that sorts by this resource. */
  readonly order?: UsageOrder;
}

const percent = (value: number): string => `${Math.round(value * 100)}%`;
const HOST_RESOURCES: readonly Resource[] = [
  { head: 'CPU', metric: 'busyCpus', per: 'cpus', format: percent },
  { head: 'LOAD', metric: 'load', format: (load) => load.toFixed(1) },
  { head: 'MEMORY', metric: 'memoryBytes', format: formatBytes },
];
const POOL_RESOURCES: readonly Resource[] = [
  { head: 'USED', metric: 'usedBytes', format: formatBytes },
  { head: 'FULL', metric: 'usedBytes', per: 'sizeBytes', format: percent },
];
const VM_RESOURCES: readonly Resource[] = [
  { head: 'CPU', metric: 'busyCpus', format: percent, order: 'cpu' },
  { head: 'MEMORY', metric: 'memoryBytes', format: formatBytes, order: 'memory' },
  { head: 'READ/S', metric: 'diskReadBytesPerSecond', format: formatBytes, order: 'disk' },
  { head: 'WRITE/S', metric: 'diskWrittenBytesPerSecond', format: formatBytes, order: 'disk' },
  { head: 'IN/S', metric: 'networkReceivedBytesPerSecond', format: formatBytes, order: 'network' },
  { head: 'OUT/S', metric: 'networkSentBytesPerSecond', format: formatBytes, order: 'network' },
];
const BARS = '▁▂▃▄▅▆▇█';
const BARS_MAX = 31;

/** A host, pool or VM with its history. */
interface Subject {
  readonly name: string;
  readonly series: Series;
}

const minuteText = (atMs: number): string => formatTime(atMs).slice(5, 16).replace('T', ' ');
/** Returns the resources of a VM that `order` sorts by. Sorting by name uses the CPU. */
const resourcesOf = (order: UsageOrder) =>
  VM_RESOURCES.filter((one) => one.order === (order === 'name' ? 'cpu' : order));
const curve = ({ points }: Series, { metric, per }: Resource): Curve => curveOf(points, metric, per);

/** The VMs with the highest average first, and equal ones by name. */
export function sortedHistories(items: readonly VmUsageHistory[], order: UsageOrder): VmUsageHistory[] {
  const { compare } = new Intl.Collator('en', { numeric: true });
  const weighed = items.map((item) => {
    const averages = resourcesOf(order).map((resource) => summaryOf(curve(item, resource))?.average ?? 0);
    return { item, weight: order === 'name' ? 0 : averages.reduce((sum, one) => sum + one, 0) };
  });
  return weighed.sort((a, b) => b.weight - a.weight || compare(a.item.name, b.item.name)).map(({ item }) => item);
}

/** Draws the averages as a sparkline, scaled from 0 to the highest. A dot marks a gap. */
function sparkline(all: Curve): string {
  const pointsPerBar = Math.ceil(all.length / BARS_MAX);
  const means = Array.from(
    { length: Math.ceil(all.length / pointsPerBar) },
    (_, at) => summaryOf(all.slice(at * pointsPerBar, (at + 1) * pointsPerBar))?.average,
  );
  const highest = Math.max(Number.MIN_VALUE, ...means.map((mean) => mean ?? 0));
  return means.map((mean) => (mean === undefined ? '·' : BARS[Math.round((mean / highest) * 7)])).join('');
}

/** A row for each resource of each subject. */
function summaryTable(head: string, subjects: readonly Subject[], resources: readonly Resource[]): string {
  const rows = subjects.flatMap(({ name, series }) =>
    resources.map((resource) => {
      const all = curve(series, resource);
      return { name, resource, all, summary: summaryOf(all) };
    }),
  );
  const columns: Column<(typeof rows)[number]>[] = [
    { head, cell: ({ name }) => printable(name) },
    { head: 'WHAT', cell: ({ resource }) => resource.head },
    {
      head: 'AVERAGE',
      cell: ({ resource, summary }) => (summary ? resource.format(summary.average) : '-').padStart(7),
    },
    { head: ' PEAK', cell: ({ resource, summary }) => (summary ? resource.format(summary.peak) : '-').padStart(5) },
    { head: 'PEAK AT', cell: ({ summary }) => (summary && summary.peak > 0 ? minuteText(summary.peakAtMs) : '-') },
    { head: 'HISTORY', cell: ({ all, summary }) => (summary ? sparkline(all) : '-') },
  ];
  return renderTable(columns, rows, false);
}

/** A row for each step of each subject. */
function stepTable(head: string, subjects: readonly Subject[], resources: readonly Resource[]): string {
  const rows = subjects.flatMap(({ name, series }) => series.points.map((point) => ({ name, point })));
  const figureColumn = ({ metric, per, format }: Resource, part: 'average' | 'peak', title: string) => ({
    head: title.padStart(5),
    cell: ({ point }: { point: Point }) => {
      const value = curveOf([point], metric, per)[0]?.[part] ?? null;
      return (value === null ? '-' : format(value)).padStart(Math.max(5, title.length));
    },
  });
  const columns: Column<(typeof rows)[number]>[] = [
    { head, cell: ({ name }) => printable(name) },
    { head: 'TIME', cell: ({ point }) => minuteText(point.atMs) },
    ...resources.flatMap((one) => [figureColumn(one, 'average', one.head), figureColumn(one, 'peak', 'PEAK')]),
  ];
  return renderTable(columns, rows, false);
}

function gapLine({ name, series }: Subject): string[] {
  const gaps = gapsOf(series).map(({ fromMs, toMs }) => `${minuteText(fromMs)} to ${toMs ? minuteText(toMs) : 'now'}`);
  return gaps.length === 0 ? [] : [`no figures of ${printable(name)} from ${firstFew(gaps, 3)}\n`];
}

/**
 * Renders the tables. `wide` lists every time step. With `only`, each VM gets only the rows of the resource that it is
 * sorted by, and no line about gaps.
 */
export function historyTables({ hosts, pools, items }: Histories, wide: boolean, only?: UsageOrder): string {
  const groups = [
    ['HOST', hosts.map((series) => ({ name: series.name, series })), HOST_RESOURCES],
    ['POOL', pools.map((series) => ({ name: `${series.host}/${series.name}`, series })), POOL_RESOURCES],
    ['VM', items.map((series) => ({ name: series.name, series })), only ? resourcesOf(only) : VM_RESOURCES],
  ] as const;
  const shown = groups.filter(([, subjects]) => subjects.length > 0);
  const first = shown[0]?.[1][0]?.series;
  if (first === undefined) return '';
  const title = `from ${formatTime(first.points[0]?.atMs ?? 0)} to now, in steps of ${formatSpan(first.stepSeconds * 1000)}\n`;
  const tables = shown.map(([head, subjects, resources]) => {
    if (wide) return stepTable(head, subjects, resources);
    // List the gaps for hosts, for VMs unless `only` is set, and for pools unless their hosts are shown too.
    const listsGaps = head === 'VM' ? only === undefined : head === 'HOST' || hosts.length === 0;
    return summaryTable(head, subjects, resources) + (listsGaps ? subjects.flatMap(gapLine).join('') : '');
  });
  return [title, ...tables].join('\n');
}
