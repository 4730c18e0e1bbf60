/** Defines the charts of a VM and of a host (the "subjects"), and the requests that supply their data. */
import type { Series } from '@n3x/core/api/usage-history-routes';
import type { Metric } from '@n3x/core/model/usage-history';
import { call } from '../../api/client.ts';
import { bytes, count } from '../../parts/words.ts';

/** Values by metric. A metric that is not measured is absent. */
export type Values = Readonly<Record<string, number>>;

/** One chart. */
export interface Resource {
  readonly title: string;
  /** Its lines, each with a name if there are several. */
  readonly lines: readonly (readonly [Metric, string?])[];
  /** The value that the top of the axis shows at least, such as the capacity. */
  readonly full: number;
  /** Text after the value of a line that has no name, such as `of 4 vCPUs`. */
  readonly remark?: string | undefined;
  /** A current value that is shown first and has no line in the chart, with its remark. */
  readonly lead?: readonly [value: number, remark: string] | undefined;
  /** The chart's own data. Set for a pool, whose metrics are not among those of its host. */
  readonly own?: { readonly series: Series; readonly present: Values };
  format(value: number): string;
}

/** The usage history of a subject. `sizes` are the metrics that give its capacity, such as its vCPUs. */
export interface UsageHistory extends Series {
  readonly sizes: Values;
  /** One chart for each pool of a host. Empty for a VM. */
  readonly pools: readonly Resource[];
  /** Why the history is incomplete. */
  readonly problems: readonly string[];
}

interface Subject {
  /** The present values. None while a VM has no process. */
  measure(name: string, signal: AbortSignal): Promise<Values>;
  /** Reads the history of the last `seconds`. */
  read(name: string, seconds: number, signal: AbortSignal): Promise<UsageHistory>;
  /** Defines the charts, scaled to these capacities. */
  resources(sizes: Values): Resource[];
}

/** The value axis of a rate reaches at least this many bytes per second. */
const RATE_AXIS_MIN = 65_536;
/** A pool's values count as current for this many seconds. */
const RECENT_SECONDS = 180;
const perSecond = (value: number): string => `${bytes(value)}/s`;

/** The newest measured values of a series. */
const latest = (series: Series | undefined): Values =>
  series?.points.findLast(({ samples }) => samples > 0)?.average ?? {};

function cpuChart(cpus: number | undefined, noun: string): Resource {
  const full = cpus || 1;
  const remark = cpus ? `of ${count(Math.round(cpus), noun)}` : undefined;
  return { title: 'CPU', lines: [['busyCpus']], full, remark, format: (busy) => `${Math.round((100 * busy) / full)}%` };
}

/** Defines a chart of used bytes out of `size`. */
function bytesChart(title: string, metric: Metric, size: number | undefined): Resource {
  return {
    title,
    lines: [[metric]],
    full: size || 1,
    remark: size ? `of ${bytes(size)}` : undefined,
    format: bytes,
  };
}

const vm: Subject = {
  async measure(name, signal) {
    const { usage } = await call('getVmUsage', { params: { name } }, signal);
    if (usage === null) return {};
    const { perSecond: rates, memoryBytes, guestMemoryBytes = null, memoryMib, vcpu } = usage;
    const all = {
      vcpu,
      memoryMib,
      memoryBytes,
      guestMemoryBytes,
      busyCpus: rates.cpuSeconds,
      diskReadBytesPerSecond: rates.diskReadBytes,
      diskWrittenBytesPerSecond: rates.diskWrittenBytes,
      networkReceivedBytesPerSecond: rates.networkReceivedBytes,
      networkSentBytesPerSecond: rates.networkSentBytes,
    };
    return Object.fromEntries(Object.entries(all).flatMap(([key, value]) => (value === null ? [] : [[key, value]])));
  },
  async read(name, seconds, signal) {
    const past = await call('getVmUsageHistory', { params: { name }, query: { seconds } }, signal);
    return { ...past, sizes: { vcpu: past.vcpu, memoryMib: past.memoryMib }, pools: [] };
  },
  resources: ({ vcpu, memoryMib = 0, guestMemoryBytes }) => [
    cpuChart(vcpu, 'vCPU'),
    {
      ...bytesChart('Memory', 'memoryBytes', memoryMib * 2 ** 20),
      lines: [['memoryBytes', 'on its host']],
      lead: guestMemoryBytes === undefined ? undefined : [guestMemoryBytes, `of ${bytes(memoryMib * 2 ** 20)}`],
    },
    {
      title: 'Disk',
      lines: [
        ['diskReadBytesPerSecond', 'read'],
        ['diskWrittenBytesPerSecond', 'written'],
      ],
      full: RATE_AXIS_MIN,
      format: perSecond,
    },
    {
      title: 'Network',
      lines: [
        ['networkReceivedBytesPerSecond', 'in'],
        ['networkSentBytesPerSecond', 'out'],
      ],
      full: RATE_AXIS_MIN,
      format: perSecond,
    },
  ],
};

const host: Subject = {
  async measure(name, signal) {
    const { name: _, pools: __, ...values } = (await call('getHostUsage', { params: { name } }, signal)).host;
    return values;
  },
  async read(name, seconds, signal) {
    const readSpan = (span: number) =>
      call('getHostUsageHistory', { params: { name }, query: { seconds: span } }, signal);
    // The current value of a pool comes from a second, short span, because the average over a long step would hide that
    // the pool has just filled up.
    const [past, recent] = await Promise.all([readSpan(seconds), readSpan(RECENT_SECONDS)]);
    const pools = past.pools.map((series) => {
      const present = latest(recent.pools.find((one) => one.name === series.name));
      const size = present['sizeBytes'] ?? latest(series)['sizeBytes'];
      return { ...bytesChart(`Pool ${series.name}`, 'usedBytes', size), own: { series, present } };
    });
    return { ...past, sizes: latest(past), pools };
  },
  resources: ({ cpus, memoryTotalBytes }) => [
    cpuChart(cpus, 'CPU'),
    bytesChart('Memory', 'memoryBytes', memoryTotalBytes),
    { title: 'Load', lines: [['load']], full: cpus || 1, remark: 'over one minute', format: (load) => load.toFixed(1) },
  ],
};

/** The subjects by kind. */
export const SUBJECTS = { vm, host };
