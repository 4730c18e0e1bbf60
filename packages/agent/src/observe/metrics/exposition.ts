/** Writes the text format of Prometheus, version 0.0.4 (prometheus.io/docs/instrumenting/exposition_formats). */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Histogram } from './histogram.ts';
import { METRICS, type MetricName } from './table.ts';

/** Time in ms after which a scrape yields to the event loop. */
const SLICE_MS = 0.4;
/** Characters between two polls of the clock. */
const PIECE_LENGTH = 4096;

/**
 * A value with the values of its labels, in the order of `METRICS` (`table.ts`). Without a value, the series is left
 * out.
 */
export type Series = readonly [value: number | Histogram | null | undefined, ...labels: string[]];

/** A metric with its series, or with its only value. */
export type Family = readonly [name: MetricName, series: readonly Series[] | Series[0]];

/** Metrics, with a null wherever long work may pause. The state may change after each item. */
export type Families = Iterable<Family | null>;

const SPECIAL = /[\\"\n]/;

function escaped(text: string): string {
  return SPECIAL.test(text) ? text.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n') : text;
}

function histogramLines(name: string, labels: string, { bounds, counts, sumSeconds }: Histogram): string {
  let text = '';
  let count = 0;
  for (let at = 0; at < counts.length; at++) {
    count += counts[at] ?? 0;
    text += `${name}_bucket{${labels},le="${bounds[at] ?? '+Inf'}"} ${count}\n`;
  }
  return `${text}${name}_sum{${labels}} ${sumSeconds}\n${name}_count{${labels}} ${count}\n`;
}

function isList(given: Family[1]): given is readonly Series[] {
  return Array.isArray(given);
}

/**
 * Yields the text of one metric, in pieces of about {@link PIECE_LENGTH} characters. A metric without values yields no
 * header.
 */
function* piecesOf(hostLabel: string, [name, given]: Family): Generator<string> {
  const { type, help, labels: keys } = METRICS[name];
  const labelPrefixes = keys.map((key) => `,${key}="`);
  let header = `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
  let text = '';
  for (const series of isList(given) ? given : [[given] as const]) {
    const value = series[0];
    if (value === undefined || value === null) continue;
    let labels = hostLabel;
    for (let at = 0; at < keys.length; at++) labels += `${labelPrefixes[at]}${escaped(String(series[at + 1]))}"`;
    const shown = value === Number.POSITIVE_INFINITY ? '+Inf' : value;
    text +=
      header + (typeof shown === 'object' ? histogramLines(name, labels, shown) : `${name}{${labels}} ${shown}\n`);
    header = '';
    if (text.length < PIECE_LENGTH) continue;
    yield text;
    text = '';
  }
  yield text;
}

/** The text of a scrape. It works in short slices, so that heartbeats are not delayed. */
export async function renderMetrics(host: string, families: Families): Promise<Buffer> {
  const hostLabel = `host="${escaped(host)}"`;
  const pieces: Buffer[] = [];
  await nextTurn();
  let beganMs = performance.now();
  for (const family of families) {
    for (const piece of family === null ? [''] : piecesOf(hostLabel, family)) {
      if (piece !== '') pieces.push(Buffer.from(piece));
      if (performance.now() - beganMs < SLICE_MS) continue;
      await nextTurn();
      beganMs = performance.now();
    }
  }
  return Buffer.concat(pieces);
}
