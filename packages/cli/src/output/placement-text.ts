/** The placement of a VM, with each host's score, as text for people. */
import type { PlacementView } from '@n3x/core/api/placement-routes';
import { formatAge } from '../sdk/texts/age.ts';
import type { Paint } from '../terminal/terminal.ts';
import { dataFields } from './replica-text.ts';
import { type Column, renderFields, renderTable } from './table.ts';

type HostVerdict = PlacementView['hosts'][number];

function scoreText(value: number): string {
  return value.toFixed(1);
}

/** The rules that exclude a host, or else the parts of its score. */
function why({ fits, rules, parts }: HostVerdict): string {
  if (!fits) return rules.map(({ text }) => text).join(' and ');
  return parts.map(({ part, points }) => `${part} ${scoreText(points)}`).join(', ');
}

function columns(view: PlacementView, paint: Paint): Column<HostVerdict>[] {
  const hostSuffix = ({ host, here }: HostVerdict) => {
    if (view.asOf === 'decision') return host === view.choice ? ' (chosen)' : '';
    return here ? ' (here)' : host === view.choice ? ' (chosen)' : '';
  };
  return [
    { head: 'HOST', cell: (opinion) => opinion.host + hostSuffix(opinion) },
    { head: 'FITS', cell: ({ fits }) => (fits ? paint('good', 'yes') : paint('bad', 'no')) },
    { head: 'SCORE', cell: ({ score }) => (score === null ? '-' : scoreText(score)) },
    { head: 'WHY', cell: why },
    { head: 'RULES', cell: ({ rules }) => rules.map(({ rule }) => rule).join(',') || '-', wide: true },
  ];
}

/** Says when the placement was decided, by whom, and from the state at which index. */
function decisionText({ decision }: PlacementView, nowMs: number): string {
  if (decision === null) return '';
  const { atMs, index, by, from } = decision;
  const decidedBy = by === null ? '' : `, by ${by} from the state of index ${from}`;
  return `; decided ${formatAge(atMs, nowMs)} ago at index ${index}${decidedBy}`;
}

/** Summarises why the hosts that are not listed were not chosen. */
function unlistedText({ decision }: PlacementView): string {
  if (decision === null) return '';
  const { considered, excluded, others } = decision;
  const parts = excluded.map(({ rule, hosts }) => `${hosts} ruled out by ${rule}`);
  if (others > 0) parts.push(`${others} no better than these`);
  return parts.length === 0 ? '' : `\nof the other hosts (${considered} in all): ${parts.join(', ')}\n`;
}

/** A summary, then the hosts, the best ones first. */
export function placementText(view: PlacementView, paint: Paint, nowMs: number, wide: boolean): string {
  // Keep the order of a recorded decision. Its chosen host comes first, even if it won only because hosts take turns.
  const hosts =
    view.asOf === 'decision' ? view.hosts : [...view.hosts].sort((a, b) => (b.score ?? -1) - (a.score ?? -1));
  const priority = view.priority === 0 ? '' : `, priority ${view.priority}`;
  const head = `vm ${view.name}: ${view.summary}\nby ${view.strategy}${priority}${decisionText(view, nowMs)}\n`;
  const table = hosts.length === 0 ? '' : `\n${renderTable(columns(view, paint), hosts, wide)}`;
  const data = renderFields(dataFields(view, paint, nowMs, true));
  return `${head}${table}${unlistedText(view)}${data === '' ? '' : `\n${data}`}`;
}
