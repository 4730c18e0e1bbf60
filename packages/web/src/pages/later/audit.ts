/** The audit log: who did what, and who was refused. */

import { gapText, parseSanitised } from '@n3x/cli/sdk/texts/audit-lines';
import type { RouteResult } from '@n3x/core/api/routes';
import type { RequestLine } from '@n3x/core/model/user/audit';
import { deedOf, detailsOf } from '@n3x/core/model/user/audit-facts';
import { useState } from 'preact/hooks';
import { send } from '../../api/client.ts';
import { commandLine, pause } from '../../forms/form.ts';
import { useParameter } from '../../live/address.ts';
import { governedProjects } from '../../live/caller.ts';
import { useWatched } from '../../live/reading.ts';
import { age, badge, box, button, choice, notice, search, type View } from '../../parts/elements.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { type Column, table } from '../../parts/table.ts';

/** The number of lines that are loaded at first, and after the user has asked for more. */
const LINES = 100;
const LINES_MAX = 5000;
/** Time in ms from the last keystroke until the hosts search their logs. */
const DEBOUNCE_MS = 400;

type Line = RouteResult<'getAudit'>;

/** Returns the warnings about missing audit lines that this line of the answer implies. */
function gapWarnings(line: Line): string[] {
  if (line.type === 'gap') return line.reason === 'start' ? [] : [gapText(line.host, line)];
  if (line.type === 'lost') return [`host ${line.host} could not keep ${line.count} lines`];
  return line.type === 'warning' ? [line.message] : [];
}

/**
 * Splits the answer, which has one JSON object per line, into the table's rows (last first) and the warnings about
 * gaps.
 */
function parseAnswer(text: string) {
  const lines = text
    .split('\n')
    .filter(Boolean)
    .map((line) => parseSanitised<Line>(line));
  const items = lines.flatMap((line, at) => (line.type === 'change' || line.type === 'access' ? { ...line, at } : []));
  return {
    items: items.reverse(),
    gaps: lines.flatMap(gapWarnings),
    hasMore: lines.some(({ type }) => type === 'more'),
  };
}

const COLUMNS: readonly Column<RequestLine>[] = [
  { head: 'When', cell: (one) => age(Date.parse(one.time) || 0, ' ago') },
  { head: 'Outcome', classes: 'word', cell: ({ outcome }) => badge(outcome === 'refused' ? 'bad' : 'quiet', outcome) },
  { head: 'Who', cell: (one) => one.principal },
  { head: 'Action', cell: deedOf },
  { head: 'Object', cell: (one) => one.object },
  { head: 'Host', classes: 'minor', cell: (one) => one.host },
  {
    head: 'Details',
    classes: 'prose said',
    cell: (one) =>
      detailsOf(one)
        .map((pair) => pair.join(' '))
        .join(', '),
  },
];

/** The page. A read asks every host, so it repeats only on request. */
export function AuditPage(): View {
  const [only, setOnly] = useParameter('only');
  const [chosen, choose] = useParameter('project');
  const [words, setWords] = useParameter('q');
  const [limit, setLimit] = useState(LINES);
  const [refreshCount, setRefreshCount] = useState(0);
  // The projects whose audit log the user may read. An empty name means the whole cluster.
  const scopes = governedProjects();
  const project = chosen || scopes[0] || undefined;
  const query = { project, limit, refused: only === 'refused', search: words.trim() || undefined };
  const reading = useWatched(
    JSON.stringify([query, refreshCount]),
    async (signal) => {
      if (query.search) await pause(DEBOUNCE_MS, signal);
      return parseAnswer(await (await send('getAudit', { query }, signal)).text());
    },
    [],
  );
  const { gaps = [], hasMore } = reading.data ?? {};
  const flags = { project, refused: query.refused || undefined, search: query.search, lines: String(limit) };
  return page(
    { title: 'Audit', command: commandLine('audit', [], flags) },
    box(
      'actions',
      choice(
        'Outcome',
        [
          ['', 'All'],
          ['refused', 'Refused'],
        ],
        only,
        setOnly,
      ),
      scopes.length > 1 &&
        choice(
          'Project',
          scopes.map((one) => [one, one || 'Whole cluster']),
          project ?? '',
          choose,
        ),
      button('Refresh', () => setRefreshCount(refreshCount + 1)),
      hasMore && limit < LINES_MAX && button('Load earlier lines', () => setLimit(LINES_MAX)),
    ),
    gaps.length > 0 && notice('warn', 'Lines may be missing', ...gaps),
    box(
      'card',
      box('toolbar', search('Filter audit lines', words, setWords)),
      loaded(reading, ({ items }) =>
        table({
          label: 'Audit lines',
          rows: items,
          id: (one) => one.at,
          empty: empty(query.search ? 'Nothing in the audit log matches' : 'No such lines'),
          columns: COLUMNS,
        }),
      ),
    ),
  );
}
