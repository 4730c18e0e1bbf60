/** Draws messages between hosts as text: one column per host, with time running downwards. */
import { describeEvent, describeMessage } from '../trace/format.ts';
import type { StoryEvent } from './flight-recorder.ts';

/** Characters between two columns. */
const COLUMN_WIDTH = 9;
/** Maximum number of columns. With more, lines are too long to read. */
const HOSTS_MAX = 9;
/** Transit time in ms from which a message counts as late. */
const LATE_MS = 5;
/** Maximum length of an event's text. */
const TEXT_MAX = 100;

/** The name of the host with a Raft id. */
type NameOf = (id: number) => string;

/** A line of the chart. `lanes` is the drawing across the hosts' columns. */
interface Row {
  readonly atMs: number;
  readonly lanes: string;
  readonly text: string;
}

/** Draws a line with one symbol in every column. */
function drawColumns(count: number, mark: (at: number) => string): string {
  return Array.from({ length: count }, (_, at) => mark(at).padEnd(at === count - 1 ? 1 : COLUMN_WIDTH)).join('');
}

/**
 * A line with an arrow from one column to another. Its head, or the cross of a lost message, stands next to the column.
 */
function arrow(count: number, from: number, to: number, arrives: boolean): string {
  const line = [...drawColumns(count, () => '│')];
  const left = Math.min(from, to) * COLUMN_WIDTH;
  const right = Math.max(from, to) * COLUMN_WIDTH;
  for (let at = left + 1; at < right; at++) line[at] = at % COLUMN_WIDTH === 0 ? '┼' : '─';
  line[from * COLUMN_WIDTH] = from < to ? '├' : '┤';
  line[from < to ? right - 1 : left + 1] = arrives ? (from < to ? '▶' : '◀') : '✗';
  return line.join('');
}

/**
 * Converts an event to a line of the chart. Returns undefined for a message whose sender or receiver has no column, or
 * whose content is unknown.
 */
function rowOf(hosts: readonly string[], nameOf: NameOf, { atMs, event, sentMs }: StoryEvent): Row | undefined {
  if (event.type === 'fault' || event.type === 'note') {
    return { atMs, lanes: drawColumns(hosts.length, () => '┆'), text: `${event.type}: ${event.text}` };
  }
  if (event.type !== 'message') {
    const { host, text } = describeEvent(event);
    const mark = event.type === 'start' ? '▲' : event.type === 'stop' ? '▼' : event.type === 'role' ? '◆' : '●';
    const lanes = drawColumns(hosts.length, (at) => (hosts[at] === host ? mark : '│'));
    return { atMs, lanes, text: `${host} ${event.type} ${text}`.trim() };
  }
  const { from, to, type, message } = event.event;
  const fromColumn = hosts.indexOf(nameOf(from));
  const toColumn = hosts.indexOf(nameOf(to));
  if (fromColumn < 0 || toColumn < 0 || message === undefined) return undefined;
  const transitMs = sentMs === undefined ? 0 : atMs - sentMs;
  const late = transitMs > LATE_MS ? `, ${transitMs.toFixed(0)} ms on the way` : '';
  const fate = type === 'delivered' ? '' : ` (${type})`;
  const lanes = arrow(hosts.length, fromColumn, toColumn, type === 'delivered');
  return { atMs, lanes, text: `${describeMessage(message)}${fate}${late}` };
}

/** The chart of `events`, with columns for the first nine `hosts`. Repeated lines appear once. */
export function messageChart(hosts: readonly string[], nameOf: NameOf, events: readonly StoryEvent[]): string[] {
  const columns = hosts.slice(0, HOSTS_MAX);
  const head = drawColumns(columns.length, (at) => columns[at] ?? '');
  const width = Math.max(head.length, (columns.length - 1) * COLUMN_WIDTH + 1);
  const lines = [`${'s'.padStart(11)}  ${head}`];
  let last: Row | undefined;
  let repeats = 1;
  const flushRepeats = (): void => {
    if (repeats > 1) lines[lines.length - 1] += ` (${repeats} times)`;
    repeats = 1;
  };
  for (const event of events) {
    const next = rowOf(columns, nameOf, event);
    if (next === undefined) continue;
    if (last !== undefined && last.lanes === next.lanes && last.text === next.text) {
      repeats++;
      continue;
    }
    flushRepeats();
    const text = next.text.length > TEXT_MAX ? `${next.text.slice(0, TEXT_MAX)}...` : next.text;
    lines.push(`${(next.atMs / 1_000).toFixed(4).padStart(11)}  ${next.lanes.padEnd(width)}  ${text}`);
    last = next;
  }
  flushRepeats();
  return lines;
}
