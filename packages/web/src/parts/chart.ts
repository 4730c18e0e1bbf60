/** A chart of averages and peaks over time. This module imports uPlot, so load it on demand. */
import type { Curve } from '@n3x/cli/sdk/texts/usage-curve';
import { h } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import Plot from 'uplot';
import type { View } from './elements.ts';

/** The shortest span of the time axis in ms. */
const SPAN_MIN_MS = 30_000;
const DAY_MS = 86_400_000;
const FONT = '11px Inter, system-ui, sans-serif';
/** Fill colours for the peaks of the first and the second line. They suit both themes. */
const PEAK_FILLS = ['#6b8fe838', '#e0a03c38'];

/** One or two lines with the same times. The value axis reaches from 0 to `full`, or further. */
export interface ChartProps {
  readonly curves: readonly Curve[];
  /** The periods without data, which are hatched. One without `toMs` lasts to the end of the chart. */
  readonly gaps: readonly { readonly fromMs: number; readonly toMs?: number }[];
  readonly full: number;
  format(value: number): string;
  /** Called with the time under the pointer. */
  point(atMs: number | undefined): void;
}

const clockText = (atMs: number, hasSeconds = false) => new Date(atMs).toTimeString().slice(0, hasSeconds ? 8 : 5);
const dayText = (atMs: number) => new Date(atMs).toLocaleDateString('en', { month: 'short', day: 'numeric' });

/** A time in the browser's zone, with its date unless that is today. */
export function momentText(atMs: number, hasSeconds = false): string {
  const day = dayText(atMs) === dayText(Date.now()) ? '' : `${dayText(atMs)}, `;
  return day.replaceAll(' ', '\u00a0') + clockText(atMs, hasSeconds);
}

/**
 * Labels a tick of the time axis, whose ticks are `tickMs` apart. A tick shows the date if the ticks are days apart, or
 * if it is at midnight.
 */
function tickText(atMs: number, tickMs: number): string {
  const isDay = tickMs >= DAY_MS || (tickMs >= 60_000 && clockText(atMs) === '00:00');
  return isDay ? dayText(atMs) : clockText(atMs, tickMs < 60_000);
}

/**
 * Returns the top of the value axis: the smallest of `full` times 1, 1.5, 2, 3, 4, 6 and so on that is at least
 * `highest`.
 */
function axisTop(full: number, highest: number): number {
  const power = 2 ** Math.max(0, Math.floor(Math.log2(highest / full)));
  return full * power * ([1, 1.5].find((factor) => full * power * factor >= highest) ?? 2);
}

/** Returns the indexes of the values that lie between two gaps. They have no line, so they are drawn as dots. */
function isolatedPoints({ data }: Plot, series: number): number[] {
  const has = (at: number) => typeof data[series]?.[at] === 'number';
  return [...data[0]].flatMap((_, at) => (has(at) && !has(at - 1) && !has(at + 1) ? at : []));
}

/** Covers the periods in `gaps` with diagonal lines. */
function hatch(plot: Plot, gaps: ChartProps['gaps'], colour: string): void {
  const { ctx, bbox } = plot;
  const right = bbox.left + bbox.width;
  ctx.save();
  ctx.beginPath();
  for (const { fromMs, toMs } of gaps) {
    const left = plot.valToPos(fromMs, 'x', true);
    ctx.rect(left, bbox.top, (toMs === undefined ? right : plot.valToPos(toMs, 'x', true)) - left, bbox.height);
  }
  ctx.clip();
  ctx.beginPath();
  for (let x = bbox.left - bbox.height; x < right; x += 7 * devicePixelRatio) {
    ctx.moveTo(x, bbox.top + bbox.height);
    ctx.lineTo(x + bbox.height, bbox.top);
  }
  ctx.strokeStyle = colour;
  ctx.lineWidth = devicePixelRatio;
  ctx.stroke();
  ctx.restore();
}

/** Builds uPlot's options. `props` is a ref, so that the callbacks always see the latest props. */
function optionsOf(
  frame: HTMLElement,
  props: { readonly current: ChartProps },
): Omit<Plot.Options, 'width' | 'height'> {
  // A canvas cannot read the colours of the theme, so chart.css puts them into properties of the frame.
  const colour = (name: 'color' | 'outlineColor' | 'caretColor' | 'borderTopColor' | 'borderLeftColor') => () =>
    getComputedStyle(frame)[name];
  const grid = { stroke: colour('borderTopColor'), width: 1 };
  const axis = { font: FONT, stroke: colour('caretColor'), grid, ticks: { show: false }, gap: 4 };
  const { curves } = props.current;
  return {
    ms: 1,
    padding: [8, 18, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    axes: [
      { ...axis, size: 20, space: 56, values: (_plot, all, _axis, _room, ms) => all.map((one) => tickText(one, ms)) },
      {
        ...axis,
        size: 52,
        splits: (_plot, _axis, _min, max) => [0, max / 2, max],
        values: (_plot, all) => all.map(props.current.format),
      },
    ],
    scales: {
      x: {
        range: ({ data: [x] }) => {
          const firstMs = x[0] ?? Date.now();
          return [firstMs, Math.max(x[x.length - 1] ?? 0, firstMs + SPAN_MIN_MS)];
        },
      },
      y: { range: (_plot, _min, max) => [0, axisTop(props.current.full, max || 0)] },
    },
    /** The series follow the order of the data: the times, the peaks of each curve, then the averages of each curve. */
    series: [
      {},
      ...curves.map((_, at) => ({ width: 0, fill: PEAK_FILLS[at] ?? '', points: { show: false } })),
      ...curves.map((_, at) => {
        const stroke = colour(at === 0 ? 'color' : 'outlineColor');
        return { stroke, width: 1.5, points: { show: false, filter: isolatedPoints, size: 4, fill: stroke } };
      }),
    ],
    hooks: {
      drawAxes: [(plot) => hatch(plot, props.current.gaps, colour('borderLeftColor')())],
      setCursor: [({ cursor, data }) => props.current.point(data[0][cursor.idx ?? -1])],
    },
  };
}

/** Draws the chart. It is hidden from screen readers, because the numbers beside it give the same information. */
export function Chart(chartProps: ChartProps): View {
  const ref = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot>(undefined);
  const props = useRef(chartProps);
  props.current = chartProps;
  useLayoutEffect(() => {
    const frame = ref.current;
    if (frame === null) return undefined;
    const size = () => ({ width: frame.clientWidth, height: frame.clientHeight });
    const newPlot = new Plot({ ...size(), ...optionsOf(frame, props) }, undefined, frame);
    plot.current = newPlot;
    const resizeObserver = new ResizeObserver(() => newPlot.setSize(size()));
    resizeObserver.observe(frame);
    return () => {
      resizeObserver.disconnect();
      newPlot.destroy();
    };
  }, []);
  const { curves, full } = chartProps;
  const [first = []] = curves;
  useLayoutEffect(
    () =>
      plot.current?.setData([
        first.map(({ atMs }) => atMs),
        ...curves.map((curve) => curve.map(({ peak }) => peak)),
        ...curves.map((curve) => curve.map(({ average }) => average)),
      ]),
    [JSON.stringify([curves, full, document.documentElement.dataset['theme']])],
  );
  return h('div', { class: 'chart', ref, 'aria-hidden': true });
}
