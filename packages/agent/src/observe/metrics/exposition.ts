/** Writes the text of a scrape with prom-client. n3xd loads this file at the first scrape. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { AggregatorRegistry } from 'prom-client';
import type { Histogram } from './histogram.ts';
import { METRICS, type MetricName } from './table.ts';

/** Time in ms after which a scrape yields to the event loop. */
const SLICE_MS = 0.4;
/** Number of series between two polls of the clock. */
const PIECE_SERIES = 64;

/**
 * A value with the values of its labels, in the order of `METRICS` (`table.ts`). Without a value, the series is left
 * out.
 */
export type Series = readonly [value: number | Histogram | null | undefined, ...labels: string[]];

/** A metric with its series, or with its only value. */
export type Family = readonly [name: MetricName, series: readonly Series[] | Series[0]];

/** Metrics, with a null wherever long work may pause. The state may change after each item. */
export type Families = Iterable<Family | null>;

/** One line of the text, as prom-client takes it. */
interface Sample {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

function samplesOf(host: string, name: MetricName, [value, ...labelValues]: Series): Sample[] {
  if (value === undefined || value === null) return [];
  const labels: Record<string, string> = { host };
  for (const [at, key] of METRICS[name].labels.entries()) labels[key] = String(labelValues[at]);
  if (typeof value === 'number') return [{ metricName: name, labels, value }];
  let total = 0;
  const buckets = value.counts.map((count, at) => {
    total += count;
    return { metricName: `${name}_bucket`, labels: { ...labels, le: value.bounds[at] ?? '+Inf' }, value: total };
  });
  return [
    ...buckets,
    { metricName: `${name}_sum`, labels, value: value.sumSeconds },
    { metricName: `${name}_count`, labels, value: total },
  ];
}

function isList(given: Family[1]): given is readonly Series[] {
  return Array.isArray(given);
}

/** Yields the text of one metric in pieces. A metric without values yields no header. */
async function* piecesOf(host: string, [name, given]: Family): AsyncGenerator<string> {
  const { type, help } = METRICS[name];
  const series = isList(given) ? given : [[given] as const];
  let isFirst = true;
  for (let at = 0; at < series.length; at += PIECE_SERIES) {
    const values = series.slice(at, at + PIECE_SERIES).flatMap((one) => samplesOf(host, name, one));
    if (values.length === 0) continue;
    // This is how prom-client takes figures that were counted elsewhere.
    const text = await AggregatorRegistry.aggregate([[{ name, type, help, values, aggregator: 'first' }]]).metrics();
    // It begins each text with the lines HELP and TYPE, which a metric may have only once.
    yield isFirst ? text : text.replace(/^#.*\n#.*\n/, '');
    isFirst = false;
  }
}

/** The text of a scrape. It works in short slices, so that heartbeats are not delayed. */
export async function renderMetrics(host: string, families: Families): Promise<Buffer> {
  const pieces: Buffer[] = [];
  await nextTurn();
  let beganMs = performance.now();
  for (const family of families) {
    for await (const piece of family === null ? [''] : piecesOf(host, family)) {
      if (piece !== '') pieces.push(Buffer.from(piece));
      if (performance.now() - beganMs < SLICE_MS) continue;
      await nextTurn();
      beganMs = performance.now();
    }
  }
  return Buffer.concat(pieces);
}
