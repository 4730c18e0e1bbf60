/**
 * Finds lines in the audit log of this host. The log has three series (changes, accesses and refusals), each a sequence
 * of numbered files called segments.
 */

import { setImmediate } from 'node:timers/promises';
import { concernsProject } from '@n3x/core/access/project-audit';
import type { AuditFilter } from '@n3x/core/api/audit-routes';
import type { RouteQuery, RouteResult } from '@n3x/core/api/routes';
import { matcher } from '@n3x/core/base/word-search';
import { type AuditLine, auditLineSchema } from '@n3x/core/model/user/audit';
import { searchedText } from '@n3x/core/model/user/audit-facts';
import { operationOf } from '@n3x/core/model/user/audit-operations';
import { type AuditLog, SERIES } from './audit-log.ts';
import { DAY_MS, parseAs, readRows, sizesOf } from './files.ts';
import type { SeriesView } from './series.ts';

/** Lines that a reader handles before it lets the host do other work. */
export const LINES_PER_TURN = 500;

/** What readers need to know about the host's cluster. */
export interface ReadContext {
  /** The ids of the clusters that it was recovered from, followed by its own id. */
  readonly lineage: readonly string[];
  /** The applied index. */
  readonly index: () => number;
  readonly signal: AbortSignal;
}

/** Returns a line as the caller may see it, or undefined if the line is hidden entirely. */
export type Redactor = (line: AuditLine) => AuditLine | undefined;

/**
 * A filter, with the redactor for the caller (`sight`). Lines are redacted before they are filtered, so that a caller
 * cannot probe for hidden values.
 */
type Filter = AuditFilter & { readonly sight: Redactor };

/** The result of searching one series. */
interface SeriesResult {
  readonly items: AuditLine[];
  /** Where the next search continues: the number of a segment, and an offset in it. */
  place: readonly number[];
  /** Whether more lines match than the limit allows. */
  more: boolean;
  /** The number of lines that could not be parsed. */
  unreadable: number;
}

function matches(line: AuditLine, filter: AuditFilter): boolean {
  const { principal, action, project, host, refused, sinceMs = 0, untilMs = Number.POSITIVE_INFINITY } = filter;
  const atMs = Date.parse(line.time);
  if (atMs < sinceMs || atMs > untilMs || (host !== undefined && line.host !== host)) return false;
  // Gaps match, because the missing lines might have matched. The gap at the start is left out, since nearly every host
  // is younger than its cluster.
  if (line.type === 'gap') return line.reason !== 'start';
  if (line.type === 'lost') return true;
  return (
    (principal === undefined || line.principal === principal || line.user === principal) &&
    (action === undefined || [line.action, operationOf(line)].some((one) => `${one}.`.startsWith(`${action}.`))) &&
    (project === undefined || concernsProject(line, project)) &&
    (!refused || line.outcome === 'refused') &&
    (filter.search === undefined || matcher(filter.search)('', searchedText(line)))
  );
}

/** Orders lines by their time. At the same time, changes come first, in the order of their index. */
export function byTime(a: AuditLine, b: AuditLine): number {
  const index = (line: AuditLine): number => (line.type === 'change' ? line.index : Number.MAX_SAFE_INTEGER);
  return a.time === b.time ? index(a) - index(b) : a.time < b.time ? -1 : 1;
}

/** Adds a line to `found` if it matches. Returns false if the line would exceed the limit. */
function addIfMatching(found: SeriesResult, text: string, filter: Filter): boolean {
  const stored = parseAs(auditLineSchema, text);
  const line = stored && filter.sight(stored);
  if (stored === undefined) found.unreadable += 1;
  else if (line !== undefined && matches(line, filter)) {
    if (found.items.length < filter.limit) found.items.push(line);
    else found.more = true;
  }
  return !found.more;
}

/**
 * Returns the newest matching lines of one series, oldest first. The next search continues at the end of the series.
 */
async function lastLines(segments: SeriesView['segments'], filter: Filter, signal: AbortSignal): Promise<SeriesResult> {
  const last = segments.at(-1);
  const place = last === undefined ? [0, 0] : [last.number, last.bytes ?? (await sizesOf(last.path)).bytes];
  const found: SeriesResult = { items: [], place, more: false, unreadable: 0 };
  for (const { path, bytes, dayMs } of filter.limit === 0 ? [] : segments.toReversed()) {
    // Skip segments from before `sinceMs`. The extra day allows for the clock skew of other hosts.
    if (found.more || dayMs + 2 * DAY_MS < (filter.sinceMs ?? 0)) continue;
    for (const [at, text] of (await readRows(`${path}.jsonl`, 0, bytes)).reverse().entries()) {
      if (at % LINES_PER_TURN === 0) await setImmediate(undefined, { signal });
      if (!addIfMatching(found, text, filter)) break;
    }
  }
  found.items.reverse();
  return found;
}

/** Returns the matching lines of one series that follow a position, up to the limit. */
async function linesAfter(
  place: readonly number[],
  segments: SeriesView['segments'],
  filter: Filter,
  signal: AbortSignal,
): Promise<SeriesResult> {
  const [first = 0, start = 0] = place;
  const found: SeriesResult = { items: [], place, more: false, unreadable: 0 };
  for (const { number, path, bytes } of segments.filter((one) => one.number >= first)) {
    let offset = number === first ? start : 0;
    for (const [at, text] of (await readRows(`${path}.jsonl`, offset, bytes)).entries()) {
      if (at % LINES_PER_TURN === 0) await setImmediate(undefined, { signal });
      if (!addIfMatching(found, text, filter)) return found;
      offset += text.length + 1;
      found.place = [number, offset];
    }
  }
  return found;
}

/**
 * Returns the last `limit` lines that match. With the cursor `after`, returns the lines that follow it, up to `limit`
 * of each series.
 */
export async function search(
  log: AuditLog,
  query: RouteQuery<'getLocalAudit'> & Filter,
  { lineage, index, signal }: ReadContext,
): Promise<RouteResult<'getLocalAudit'>> {
  await log.flush(index());
  // The cursor is two numbers for each series, a segment and an offset, all joined by dots.
  const after = query.after?.split('.').map(Number);
  const all: SeriesResult[] = [];
  for (const [at, name] of SERIES.entries()) {
    const segments = (await log.series[name].view()).segments.filter(
      ({ cluster }) => name !== 'changes' || (!query.withoutChanges && lineage.includes(cluster)),
    );
    const place = after?.slice(2 * at, 2 * at + 2);
    all.push(
      await (place === undefined ? lastLines(segments, query, signal) : linesAfter(place, segments, query, signal)),
    );
  }
  const items = all.flatMap((one) => one.items).sort(byTime);
  const excess = after === undefined ? Math.max(0, items.length - query.limit) : 0;
  const damage = all.some((one) => one.unreadable > 0)
    ? 'has unreadable audit lines: run `n3xctl audit verify`'
    : undefined;
  return {
    items: items.slice(excess),
    cursor: all.flatMap(({ place }) => place).join('.'),
    more: excess > 0 || all.some(({ more }) => more),
    warnings: [log.failure, damage].filter((one) => one !== undefined),
  };
}
