/** The usage panel of a VM or a host: the current values, and charts over the chosen time span. */
import { curveOf, gapsOf, summaryOf } from '@n3x/cli/sdk/texts/usage-curve';
import type { Point, Series } from '@n3x/core/api/usage-history-routes';
import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { useParameter } from '../../live/address.ts';
import { type Reading, watch } from '../../live/reading.ts';
import { Chart, momentText } from '../../parts/chart.ts';
import { box, choice, dim, type View } from '../../parts/elements.ts';
import { type Resource, SUBJECTS, type Values } from './subjects.ts';

const LIVE_POLL_MS = 2000;
const LIVE_SPAN_MS = 300_000;
/** A longer pause between two live samples is a gap, as when the tab was hidden. */
const LIVE_GAP_MS = 15_000;
const HISTORY_POLL_MS = 30_000;

/** The time spans: their name in the URL, their label, and their length in seconds. The first needs no history. */
const SPANS = [
  ['live', 'Live', 0],
  ['', 'Hour', 3600],
  ['day', 'Day', 86_400],
  ['week', 'Week', 7 * 86_400],
  ['month', 'Month', 30 * 86_400],
] as const;

/** Whose usage to show. */
export interface UsageProps {
  readonly kind: keyof typeof SUBJECTS;
  readonly name: string;
  /** Set for a VM without a process, which has only a history. */
  readonly isOff?: boolean;
}

/** Polls `load` while the page is visible, and passes it its previous result. A new `key` starts over. */
function usePolled<T>(
  key: string,
  load: ((signal: AbortSignal, last: T | undefined) => Promise<T>) | null,
  intervalMs: number,
): Reading<T> {
  const [state, setState] = useState<{ key: string; reading: Reading<T> }>();
  useEffect(() => {
    if (load === null) return undefined;
    let last: T | undefined;
    const show = (reading: Reading<T>) => {
      last = reading.data;
      setState({ key, reading });
    };
    const { refresh, stop } = watch((signal) => load(signal, last), [], show);
    const timer = setInterval(refresh, intervalMs);
    return () => {
      clearInterval(timer);
      stop();
    };
  }, [key]);
  return state?.key === key ? state.reading : {};
}

/**
 * Appends a sample and drops the points that are too old. After a long pause, it first adds an empty point, which the
 * chart draws as a gap.
 */
function withLiveSample(points: readonly Point[], values: Values): Point[] {
  const atMs = Date.now();
  const lastMs = points.at(-1)?.atMs ?? atMs;
  const gap = atMs - lastMs > LIVE_GAP_MS ? [{ atMs: lastMs + LIVE_POLL_MS, samples: 0, average: {}, peak: {} }] : [];
  const sample = { atMs, samples: Object.keys(values).length > 0 ? 1 : 0, average: values, peak: values };
  return [...points.filter((one) => one.atMs < atMs && one.atMs > atMs - LIVE_SPAN_MS), ...gap, sample];
}

interface CardProps {
  readonly resource: Resource;
  readonly series: Series;
  /** The current values. */
  readonly present: Values;
  /** The time under the mouse pointer, which all charts share. */
  readonly pointedMs: number | undefined;
  /** Sets `pointedMs`. */
  point(atMs: number | undefined): void;
}

/**
 * Renders one chart with its numbers. They are the values under the pointer, or else the current values and the summary
 * of the whole span.
 */
function resourceCard({ resource, series, present, pointedMs, point }: CardProps): View {
  const { title, lines, full, remark, lead, format } = resource;
  const pointed = series.points.find(({ atMs }) => atMs === pointedMs);
  const curves = lines.map(([metric]) => curveOf(series.points, metric));
  const figures = lines.map(([metric, name], at) => {
    const value = (pointed?.average ?? present)[metric];
    const peak = pointed?.peak[metric];
    const summary = summaryOf(curves[at] ?? []);
    const spanText =
      summary &&
      `average ${format(summary.average)}, peak ${format(summary.peak)}${summary.peak > 0 ? ` at ${momentText(summary.peakAtMs)}` : ''}`;
    const pointText = peak === undefined ? undefined : `peak ${format(peak)}`;
    return box(
      `line line-${at}`,
      box(
        '',
        h('b', null, value === undefined ? 'n/a' : format(value)),
        ' ',
        name && h('i', null),
        dim(name ?? remark),
      ),
      dim((pointed ? pointText : spanText) ?? 'not measured'),
    );
  });
  return h(
    'div',
    { class: 'card', key: title },
    dim(title, pointed && ` at ${momentText(pointed.atMs, series.stepSeconds < 60)}`),
    box(
      'lines',
      lead &&
        box(
          'line',
          box('', h('b', null, format(lead[0])), ' ', dim(lead[1])),
          dim('used now, as reported by the guest'),
        ),
      figures,
    ),
    h(Chart, { curves, gaps: gapsOf(series), full, format, point }),
  );
}

function legend({ stepSeconds }: Series): string {
  const step = stepSeconds < 3600 ? `${stepSeconds / 60} min` : `${stepSeconds / 3600} h`;
  return stepSeconds < 60
    ? 'Measured while this page is open.'
    : `Lines are averages of ${step}, pale areas are peaks, and hatched times have no figures.`;
}

/** A chart for each resource, and a choice of the span. */
export function UsagePanel({ kind, name, isOff = false }: UsageProps): View {
  const subject = SUBJECTS[kind];
  const [requestedSpan, setSpan] = useParameter('usage');
  const [pointedMs, point] = useState<number | undefined>(undefined);
  const spans = SPANS.filter(([, , seconds]) => seconds > 0 || !isOff);
  const [span, label, seconds] = spans.find(([value]) => value === requestedSpan) ?? SPANS[1];
  const live = usePolled<Point[]>(
    `${kind}/${name}/${isOff}`,
    isOff ? null : async (signal, last = []) => withLiveSample(last, await subject.measure(name, signal)),
    LIVE_POLL_MS,
  );
  const history = usePolled(
    `${kind}/${name}/${seconds}`,
    seconds === 0 ? null : (signal) => subject.read(name, seconds, signal),
    HISTORY_POLL_MS,
  );
  const series = seconds === 0 ? live.data && { stepSeconds: LIVE_POLL_MS / 1000, points: live.data } : history.data;
  // The current values are those of the last live sample, unless the last poll failed.
  const present = (live.problem === undefined && live.data?.at(-1)?.average) || {};
  const problems = [
    live.problem && `The present usage is unknown: ${live.problem.message}`,
    history.problem && `The history is unknown: ${history.problem.message}`,
    ...(history.data?.problems ?? []).map((problem) => `The history is incomplete: ${problem}`),
  ];
  const isLoading = series === undefined && (seconds === 0 ? live : history).problem === undefined;
  const isOffWithoutSamples = isOff && series?.points.every(({ samples }) => samples === 0);
  const resources = [...subject.resources({ ...history.data?.sizes, ...present }), ...(history.data?.pools ?? [])];
  const commonProps = { series: series ?? { stepSeconds: 60, points: [] }, present, pointedMs, point };
  const cards = resources.map((resource) => resourceCard({ resource, ...commonProps, ...resource.own }));
  return h(
    'section',
    { class: 'usage', 'aria-label': 'Usage', 'aria-busy': isLoading },
    h(
      'header',
      null,
      h('h2', null, 'Usage'),
      series && dim(isOffWithoutSamples ? `No figures in the last ${label.toLowerCase()}.` : legend(series)),
      choice(
        'Span of the charts',
        spans.map(([value, text]) => [value, text]),
        span,
        setSpan,
      ),
    ),
    problems.map((problem) => problem && h('p', null, dim(problem))),
    // While a span loads, empty charts hold the layout, unless the VM is off.
    (series ? !isOffWithoutSamples : !isOff) && box('figures', cards),
  );
}
