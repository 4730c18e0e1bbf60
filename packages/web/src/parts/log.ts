/** Shows a log as it grows. */

import { ControlFilter } from '@n3x/core/base/control-filter';
import { matcher } from '@n3x/core/base/word-search';
import { h } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { chunksOf, problemOf } from '../api/request.ts';
import { useCell } from '../live/cell.ts';
import { visible, watchGeneration } from '../live/connection.ts';
import type { Reading } from '../live/reading.ts';
import { box, search, type View } from './elements.ts';
import { loaded } from './page.ts';

/** The query that fetches the last lines of a log, and follows it. */
export const TAIL = { lines: 1000, follow: true } as const;
const CHARACTERS_MAX = 200_000;
/** Pause in ms after each chunk, so that a guest cannot keep the browser busy. */
const PAUSE_MS = 50;
/**
 * Matches the colour codes and carriage returns that remain after `ControlFilter` has removed the other terminal
 * control sequences.
 */
const COLOURS = /(?![\n\t])\p{Cc}(\[[0-?]*m)?/gu;

/**
 * Streams the log that `open` requests, while the browser tab is visible. `source` is any text that identifies the log:
 * the stream starts again when it changes. `controls` go into the toolbar.
 */
export function Log({
  source,
  open,
  controls,
}: {
  source: string;
  open(signal: AbortSignal): Promise<Response>;
  controls?: View;
}): View {
  const [reading, setReading] = useState<Reading<string>>({});
  const [filter, setFilter] = useState('');
  const isTabVisible = useCell(visible);
  const ref = useRef<HTMLPreElement>(null);
  const atEnd = useRef(true);
  useEffect(() => setReading({}), [source]);
  useEffect(() => {
    if (!isTabVisible) return undefined;
    const aborter = new AbortController();
    const read = async () => {
      const response = await open(aborter.signal);
      const controlFilter = new ControlFilter();
      const decoder = new TextDecoder();
      let data = '';
      setReading((last) => ({ data: last.data ?? '' }));
      for await (const chunk of chunksOf(response)) {
        const text = decoder.decode(controlFilter.push(chunk), { stream: true }).replaceAll(COLOURS, '');
        data = (data + text).slice(-CHARACTERS_MAX);
        setReading({ data });
        await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
      }
    };
    read().catch((error) => aborter.signal.aborted || setReading(({ data }) => ({ data, problem: problemOf(error) })));
    return () => aborter.abort();
  }, [source, isTabVisible, useCell(watchGeneration)]);
  useLayoutEffect(() => {
    if (atEnd.current) ref.current?.scrollTo(0, ref.current.scrollHeight);
  });
  const matches = matcher(filter);
  const onScroll = () => {
    const { scrollHeight = 0, scrollTop = 0, clientHeight = 0 } = ref.current ?? {};
    atEnd.current = scrollHeight - scrollTop - clientHeight < 24;
  };
  return [
    box('toolbar', controls, search('Filter lines', filter, setFilter)),
    loaded(reading, (text) =>
      h(
        'pre',
        { class: 'screen', ref, onScroll, tabIndex: 0, role: 'log', 'aria-live': 'off', 'aria-label': 'Log' },
        text === ''
          ? 'The log is empty.'
          : text
              .split('\n')
              .filter((line) => matches(line))
              .join('\n') || 'No line matches.',
      ),
    ),
  ];
}
