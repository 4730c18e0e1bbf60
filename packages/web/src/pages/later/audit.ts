/** The audit log: who did what, and who was refused. */
import { gapText, parseSanitised } from '@n3x/cli/sdk/texts/audit-lines';
import type { RouteResult } from '@n3x/core/api/routes';
import { useState } from 'preact/hooks';
import { send } from '../../api/client.ts';
import { useParameter } from '../../live/address.ts';
import { governedProjects } from '../../live/caller.ts';
import { useWatched } from '../../live/reading.ts';
import { ctl } from '../../parts/command.ts';
import { age, badge, box, button, choice, notice, type View } from '../../parts/elements.ts';
import { useListing } from '../../parts/listing.ts';
import { empty, page } from '../../parts/page.ts';

/** The number of lines that are loaded at first, and after the user has asked for more. */
const LINES = 100;
const LINES_MAX = 5000;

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

/** The page. A read asks every host, so it repeats only on request. */
export function AuditPage(): View {
  const [only, setOnly] = useParameter('only');
  const [chosen, choose] = useParameter('project');
  const [limit, setLimit] = useState(LINES);
  const [refreshCount, setRefreshCount] = useState(0);
  // The projects whose audit log the user may read. An empty name means the whole cluster.
  const scopes = governedProjects();
  const project = chosen || scopes[0] || undefined;
  const query = { project, limit, refused: only === 'refused' };
  const reading = useWatched(
    JSON.stringify([query, refreshCount]),
    async (signal) => parseAnswer(await (await send('getAudit', { query }, signal)).text()),
    [],
  );
  const { gaps = [], hasMore } = reading.data ?? {};
  const flags = [...(project ? ['--project', project] : []), ...(query.refused ? ['--refused'] : [])];
  return page(
    { title: 'Audit', command: ctl('audit', ...flags, '--lines', String(limit)) },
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
    useListing(reading, {
      label: 'Audit lines',
      id: (one) => one.at,
      text: (one) =>
        [one.principal, one.action, one.object, one.outcome, one.project, one.ip, one.host, one.commit].join(' '),
      empty: empty('No such lines'),
      columns: [
        { head: 'When', cell: (one) => age(Date.parse(one.time) || 0, ' ago') },
        {
          head: 'Outcome',
          classes: 'word',
          cell: ({ outcome }) => badge(outcome === 'refused' ? 'bad' : 'quiet', outcome),
        },
        { head: 'Who', cell: (one) => one.principal },
        { head: 'Action', cell: (one) => one.action ?? (one.type === 'change' && one.command) },
        { head: 'Object', cell: (one) => one.object },
        { head: 'Host', classes: 'minor', cell: (one) => one.host },
        {
          head: 'Details',
          classes: 'prose',
          cell: (one) => [one.code, one.ip, one.commit && `commit ${one.commit}`].filter(Boolean).join(', '),
        },
      ],
    }),
  );
}
