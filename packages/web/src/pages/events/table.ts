/** Events as a table. */
import type { ClusterEvent } from '@n3x/core/model/event';
import { LOCAL } from '../../api/client.ts';
import { useRead } from '../../live/reading.ts';
import { age, badge, box, card, dim, link, prose, type View } from '../../parts/elements.ts';
import { objectLink } from '../../parts/objects.ts';
import { empty, loaded } from '../../parts/page.ts';
import { type Column, table } from '../../parts/table.ts';

/** The tone (the colour of a badge) of each severity, from the least to the most severe. */
export const SEVERITY_TONES = { info: 'quiet', warning: 'warn', error: 'bad' } as const;

/** Draws events in the given order. `time` draws the first cell. */
export function eventTable(
  rows: readonly ClusterEvent[],
  time: (event: ClusterEvent) => View,
  withObject = true,
): View {
  const object: Column<ClusterEvent> = {
    head: 'Object',
    classes: 'plain',
    cell: ({ about }) => [dim(`${about.kind} `), objectLink(about.kind, about.name)],
  };
  return table({
    label: 'Events',
    rows,
    long: false,
    id: ({ index, ordinal }) => `${index}.${ordinal}`,
    empty: empty('No events'),
    columns: [
      { head: 'When', cell: time },
      ...(withObject ? [object] : []),
      {
        head: 'Event',
        classes: 'plain',
        cell: ({ severity, reason }) => (severity === 'info' ? reason : badge(SEVERITY_TONES[severity], reason)),
      },
      {
        head: 'Message',
        classes: 'prose',
        cell: ({ message, by }) => box('message', prose(message), by && dim(` · by ${by.principal} on ${by.host}`)),
      },
    ],
  });
}

/** The last events of the cluster, or of one object. */
export function LastEvents({ about }: { about: ClusterEvent['about'] | undefined }): View {
  const reading = useRead(
    'listEvents',
    { query: { ...LOCAL, ...(about && { ...about, current: 'true' }), limit: 8 } },
    ['event'],
  );
  return card(
    'Last events',
    link(about ? `/events?q=${about.name}` : '/events', 'All events'),
    loaded(reading, ({ items }) =>
      box(
        'digest',
        eventTable(items.toReversed(), ({ atMs }) => dim(age(atMs, ' ago')), about === undefined),
      ),
    ),
  );
}
