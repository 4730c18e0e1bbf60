/** What a VM or a host uses. The page measures while it is visible, and nobody stores the figures. */
import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { call } from '../api/client.ts';
import { follow, type Reading } from '../live/reading.ts';
import type { ChartProps } from '../parts/chart.ts';
import { box, dim, type View } from '../parts/elements.ts';
import { onDemand } from '../parts/on-demand.ts';
import { bytes, count } from '../parts/words.ts';

const INTERVAL_MS = 2000;
const SAMPLES_MAX = 150;
/** A smaller rate in bytes per second does not fill its chart. */
const RATE_FULL = 65_536;

const Chart = onDemand<ChartProps>('chart', async () => (await import('../parts/chart.ts')).Chart);

interface Gauge {
  readonly value: number | null;
  readonly full: number;
  readonly text: string;
  readonly remark: string;
}

type Gauges = Readonly<Record<string, Gauge>>;
type Sample = { readonly atMs: number; readonly gauges: Gauges };

const UNKNOWN: Gauge = { value: null, full: 1, text: '–', remark: 'not measured' };

function cpu(value: number | null, full: number, noun: string): Gauge {
  return value === null
    ? UNKNOWN
    : { value, full, text: `${Math.round((100 * value) / full)}%`, remark: `of ${count(full, noun)}` };
}

function rate(inward: number | null, outward: number | null, words: readonly [string, string]): Gauge {
  if (inward === null || outward === null) return UNKNOWN;
  const value = inward + outward;
  return {
    value,
    full: RATE_FULL,
    text: `${bytes(value)}/s`,
    remark: `${bytes(inward)} ${words[0]}, ${bytes(outward)} ${words[1]}`,
  };
}

async function measureVm(name: string, signal: AbortSignal): Promise<Gauges> {
  const { usage } = await call('getVmUsage', { params: { name } }, signal);
  if (usage === null) return {};
  const { perSecond, memoryBytes, memoryMib, vcpu } = usage;
  return {
    CPU: cpu(perSecond.cpuSeconds, vcpu, 'vCPU'),
    Memory: { value: memoryBytes, full: memoryMib * 2 ** 20, text: bytes(memoryBytes), remark: 'with its hypervisor' },
    Disk: rate(perSecond.diskReadBytes, perSecond.diskWrittenBytes, ['read', 'written']),
    Network: rate(perSecond.networkReceivedBytes, perSecond.networkSentBytes, ['in', 'out']),
  };
}

async function measureHost(name: string, signal: AbortSignal): Promise<Gauges> {
  const { busyCpus, cpus, load, memoryBytes, memoryTotalBytes } = (
    await call('getHostUsage', { params: { name } }, signal)
  ).host;
  return {
    CPU: cpu(busyCpus, cpus, 'CPU'),
    Memory: {
      value: memoryBytes,
      full: memoryTotalBytes,
      text: bytes(memoryBytes),
      remark: `of ${bytes(memoryTotalBytes)}`,
    },
    Load: { value: load, full: cpus, text: load.toFixed(1), remark: 'over one minute' },
  };
}

const KINDS = {
  vm: { measure: measureVm, titles: ['CPU', 'Memory', 'Disk', 'Network'] },
  host: { measure: measureHost, titles: ['CPU', 'Memory', 'Load'] },
};

/** A chart for each resource. */
export function Usage({ kind, name }: { kind: keyof typeof KINDS; name: string }): View {
  const [{ data: samples = [], problem }, setReading] = useState<Reading<readonly Sample[]>>({});
  const [pointed, point] = useState<number | undefined>(undefined);
  useEffect(() => {
    let kept: readonly Sample[] = [];
    const sample = async (signal: AbortSignal) => {
      kept = [...kept, { gauges: await KINDS[kind].measure(name, signal), atMs: Date.now() }].slice(-SAMPLES_MAX);
      return kept;
    };
    const { refresh, stop } = follow(sample, [], setReading);
    const timer = setInterval(refresh, INTERVAL_MS);
    return () => {
      clearInterval(timer);
      stop();
    };
  }, [kind, name]);
  if (problem !== undefined) return box('card', h('p', null, dim(`The usage is unknown: ${problem.message}`)));
  const shown = samples.at(pointed ?? -1);
  const times = samples.map(({ atMs }) => atMs);
  const when = pointed !== undefined && shown && ` at ${new Date(shown.atMs).toLocaleTimeString()}`;
  return h(
    'div',
    { class: 'figures usage', 'aria-busy': shown === undefined },
    KINDS[kind].titles.map((title) => {
      const { text, remark } = shown?.gauges[title] ?? UNKNOWN;
      const { full } = samples.at(-1)?.gauges[title] ?? UNKNOWN;
      const values = samples.map(({ gauges }) => gauges[title]?.value ?? null);
      return box(
        'card',
        dim(title, when),
        box('', h('b', null, text), ' ', shown && dim(remark)),
        h(Chart, { times, values, full, point }),
      );
    }),
  );
}
