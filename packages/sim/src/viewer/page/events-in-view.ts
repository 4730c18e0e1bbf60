/** Lists the events in a part of the run as lines of text, ordered by time. */
import { ROLES } from './recording.ts';
import type { RunModel } from './run-model.ts';
import { lowerBound } from './search.ts';
import { messageContent, writeText } from './texts.ts';

export interface EventLine {
  readonly at: number;
  readonly text: string;
}

/** Maximum number of lines per kind. */
const LINES_PER_KIND_MAX = 400;

/**
 * Lists the events between two times. `more` tells whether lines were omitted, because of the total limit or of
 * `maxPerKind` for one kind. `rows` are the visible messages. If they are undefined, messages and disk writes are left
 * out.
 */
export function eventsBetween(
  model: RunModel,
  from: number,
  until: number,
  rows: readonly number[] | undefined,
  maxLines: number,
  maxPerKind = LINES_PER_KIND_MAX,
): { readonly lines: readonly EventLine[]; readonly more: boolean } {
  const lines: EventLine[] = [];
  let skipped = false;
  const isInRange = (at: number): boolean => at >= from && at <= until;
  const add = (found: readonly EventLine[]): void => {
    skipped ||= found.length > maxPerKind;
    for (const line of found.slice(0, maxPerKind)) lines.push(line);
  };
  const { recording, tables } = model;
  add(
    model.roles.flatMap((spans, host) =>
      spans
        .filter(({ from: at }) => isInRange(at))
        .map(({ from: at, role, term }) => ({
          at,
          text: `${recording.hosts[host]} ${ROLES[role]}${term > 0 ? ` in term ${term}` : ''}`,
        })),
    ),
  );
  add(
    model.faults.filter(({ from: at }) => isInRange(at)).map(({ from: at, text }) => ({ at, text: `fault: ${text}` })),
  );
  const { notes, writes } = tables;
  add(
    notes.at.flatMap((at, row) => (isInRange(at) ? [{ at, text: recording.texts[notes.text[row] ?? 0] ?? '' }] : [])),
  );
  add(
    model.operations.flatMap(({ from: asked, until: ended, client, asked: what, answered }) => [
      ...(isInRange(asked) ? [{ at: asked, text: `client ${client} asks ${what}` }] : []),
      ...(isInRange(ended) && answered !== '' ? [{ at: ended, text: `client ${client} is told ${answered}` }] : []),
    ]),
  );
  if (rows !== undefined) {
    const first = lowerBound(writes.at, from);
    const end = Math.min(lowerBound(writes.at, until), first + maxPerKind + 1);
    add(
      Array.from({ length: Math.max(0, end - first) }, (_, offset) => ({
        at: writes.at[first + offset] ?? 0,
        text: writeText(model, first + offset),
      })),
    );
    const { messages } = tables;
    const name = (host: number | undefined): string => recording.hosts[host ?? 0] ?? '';
    add(
      rows.slice(0, maxPerKind + 1).map((row) => ({
        at: messages.sent[row] ?? 0,
        text: `${name(messages.from[row])} → ${name(messages.to[row])} ${messageContent(model, row)}`,
      })),
    );
  }
  lines.sort((a, b) => a.at - b.at);
  return { lines: lines.slice(0, maxLines), more: skipped || lines.length > maxLines };
}
