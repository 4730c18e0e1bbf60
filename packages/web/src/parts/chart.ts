/** A small chart of recent measurements. This module brings uPlot, so load it on demand. */
import { h } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import Plot from 'uplot';
import type { View } from './elements.ts';

/** The shortest span of the time axis in ms. */
const SPAN_MIN_MS = 30_000;

/** A line. The value axis reaches from 0 to `full`, or further. `point` gets the position under the pointer. */
export interface ChartProps {
  readonly times: number[];
  readonly values: (number | null)[];
  readonly full: number;
  point(position: number | undefined): void;
}

/** Draws the line. The figures beside it say the same in words. */
export function Chart({ times, values, full, point }: ChartProps): View {
  const ref = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot>();
  useLayoutEffect(() => {
    const frame = ref.current;
    if (frame === null) return undefined;
    const size = () => ({ width: frame.clientWidth, height: frame.clientHeight });
    const made = new Plot(
      {
        ...size(),
        padding: [3, 0, 2, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false, y: false } },
        axes: [{ show: false }, { show: false }],
        scales: {
          x: {
            time: false,
            range: ({ data: [x] }) => [x[0] ?? 0, Math.max(x[x.length - 1] ?? 0, (x[0] ?? 0) + SPAN_MIN_MS)],
          },
          y: { range: (_plot, _min, max) => [0, Math.max(full, max)] },
        },
        series: [
          {},
          { stroke: () => getComputedStyle(frame).color, fill: '#6b8fe826', width: 1.5, points: { show: false } },
        ],
        hooks: { setCursor: [({ cursor }) => point(cursor.idx ?? undefined)] },
      },
      [times, values],
      frame,
    );
    plot.current = made;
    const sizes = new ResizeObserver(() => made.setSize(size()));
    sizes.observe(frame);
    return () => {
      sizes.disconnect();
      made.destroy();
    };
  }, [full]);
  useLayoutEffect(() => plot.current?.setData([times, values]), [times.at(-1)]);
  return h('div', { class: 'chart', ref, 'aria-hidden': true });
}
