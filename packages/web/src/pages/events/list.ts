/** The events, with a slider that shows the cluster as it was after each of them. */
import { matcher } from '@n3x/core/base/word-search';
import type { ClusterEvent } from '@n3x/core/model/event';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { LOCAL } from '../../api/client.ts';
import { useParameter } from '../../live/address.ts';
import { useRead } from '../../live/reading.ts';
import { ctl } from '../../parts/command.ts';
import { badge, box, button, card, choice, dim, search, type View } from '../../parts/elements.ts';
import { loaded, page } from '../../parts/page.ts';
import { formatNumber } from '../../parts/words.ts';
import { Past } from './past.ts';
import { eventTable, SEVERITY_TONES } from './table.ts';

/** The maximum number of events that the cluster keeps. */
const EVENTS_MAX = 4096;
const PAGE_ROWS = 50;
/** Maximum number of coloured marks on the slider. With more steps, neighbours share the mark of their worst event. */
const MARKS_MAX = 200;

const MOMENT = new Intl.DateTimeFormat('en', {
  month: 'short',
  day: 'numeric',
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  hourCycle: 'h23',
});

/** The most severe event of each group. */
function worstOf(groups: ReadonlyMap<number, ClusterEvent[]>): [number, ClusterEvent][] {
  const rank = ({ severity }: ClusterEvent) => Object.keys(SEVERITY_TONES).indexOf(severity);
  return [...groups].map(([key, group]) => [key, group.reduce((a, b) => (rank(b) > rank(a) ? b : a))]);
}

/** The slider has a step for each index with events, and a last one for now. */
function slider(events: readonly ClusterEvent[], at: number | undefined, setAt: (at: string) => void): View {
  const steps = worstOf(Map.groupBy(events, ({ index }) => index))
    .sort(([a], [b]) => a - b)
    .map(([, event]) => event);
  const position = at === undefined ? steps.length : steps.findLastIndex(({ index }) => index <= at);
  const event = steps[position];
  // Without an event at this position, the slider is either at its end, or before the oldest event.
  const text = event
    ? `${MOMENT.format(event.recordedAtMs ?? event.atMs)} · ${event.about.kind} ${event.about.name}: ${event.reason}`
    : at === undefined
      ? 'Now'
      : `Index ${at}`;
  const slots = Math.min(MARKS_MAX, steps.length);
  const marks = worstOf(Map.groupBy(steps, (_, step) => Math.floor((step * slots) / steps.length))).map(
    ([slot, { severity }]) => h('i', { class: SEVERITY_TONES[severity], style: { left: `${(100 * slot) / slots}%` } }),
  );
  const onInput = ({ currentTarget }: { currentTarget: HTMLInputElement }) =>
    setAt(String(steps[currentTarget.valueAsNumber]?.index ?? ''));
  return box(
    'stack',
    box(
      'timeline',
      box('marks', marks),
      h('input', {
        type: 'range',
        min: 0,
        max: steps.length,
        value: position,
        'aria-label': 'Moment',
        'aria-valuetext': text,
        onInput,
      }),
    ),
    h('strong', null, text),
  );
}

/** The name that a user has given an object. Keys and tokens have only a random id. */
const nameOf = ({ kind, name }: ClusterEvent['about']) => (kind === 'key' || kind === 'token' ? '' : name);

/** Renders the event table with its filters, the newest event first. `time` draws the first cell of a row. */
function FilteredEvents({ events, time }: { events: readonly ClusterEvent[]; time(event: ClusterEvent): View }): View {
  const [words, setWords] = useParameter('q');
  const [only, setOnly] = useParameter('only');
  const [limit, setLimit] = useState(PAGE_ROWS);
  const matches = matcher(words);
  const found = events.filter(
    ({ severity, about, reason, message, by }) =>
      (only === '' || severity !== 'info') &&
      matches(nameOf(about), `${about.kind} ${about.name} ${reason} ${message} ${by?.principal ?? ''}`),
  );
  return box(
    'card',
    box(
      'toolbar',
      search('Filter events', words, setWords),
      choice(
        'Severity',
        [
          ['', 'All'],
          ['problems', 'Warnings and errors'],
        ],
        only,
        setOnly,
      ),
    ),
    eventTable(found.slice(-limit).reverse(), time),
    found.length > limit &&
      box(
        'toolbar foot',
        dim(`${formatNumber(limit)} of ${formatNumber(found.length)}`),
        button('Show older events', () => setLimit(limit + 2 * PAGE_ROWS)),
      ),
  );
}

export function EventsPage(): View {
  const [atParameter, setAt] = useParameter('at');
  const at = /^\d{1,15}$/.test(atParameter) ? Number(atParameter) : undefined;
  const reading = useRead('listEvents', { query: { ...LOCAL, limit: EVENTS_MAX } }, ['event']);
  const history = useRead('getHistory', {}, ['event']);
  // Whether n3xd still has the cluster's state at the index of this event.
  const isInHistory = ({ index }: ClusterEvent) => history.data !== undefined && index >= history.data.oldest.index;
  const goToIndex = (index: number) => {
    setAt(String(index));
    scrollTo(0, 0);
  };
  const time = (event: ClusterEvent) => {
    const text = h('time', null, MOMENT.format(event.atMs));
    // The log has no state for the time of an event that was reported afterwards.
    return isInHistory(event) && event.recordedAtMs === undefined
      ? button(text, () => goToIndex(event.index), 'inline')
      : dim(text);
  };
  return page(
    {
      title: 'Events',
      state: at !== undefined && badge('warn', 'in the past'),
      command: ctl(at === undefined ? 'events' : `vm list --all-projects --at ${at}`),
    },
    loaded(reading, ({ items }) => [
      card(
        'Go back in time',
        at === undefined ? dim('Drag the slider') : button('Back to now', () => setAt('')),
        loaded(history, ({ oldest }) => [
          slider(items.filter(isInHistory), at, setAt),
          box(
            'remark',
            `The history reaches back to ${MOMENT.format(oldest.atMs)}. n3xd keeps it in memory, so it begins again after a restart.`,
          ),
        ]),
      ),
      at !== undefined && h(Past, { at }),
      h(FilteredEvents, { events: items.filter(({ index }) => at === undefined || index <= at), time }),
    ]),
  );
}
