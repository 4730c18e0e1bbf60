/** The audit log as text. Its content comes from users and from other hosts, so nothing in it is trusted. */

import type { AuditLine } from '@n3x/core/model/user/audit';
import { deedOf, detailsOf } from '@n3x/core/model/user/audit-facts';
import { formatTime } from '../sdk/texts/age.ts';
import { gapText } from '../sdk/texts/audit-lines.ts';
import { shortCommit } from '../sdk/texts/follow-changes.ts';
import type { Paint } from '../terminal/terminal.ts';

/** Quotes a value that could otherwise be mistaken for several columns. */
function quoted(value = '-'): string {
  return /^[\w.:/@,()-]+$/.test(value) ? value : JSON.stringify(value);
}

/**
 * Formats one line of the audit log, with its newline. A `gap` line marks log indexes for which a host has no lines. A
 * `lost` line counts the lines that a host could not keep.
 */
export function auditText(line: AuditLine, paint: Paint, wide: boolean): string {
  const time = formatTime(Date.parse(line.time) || 0);
  if (line.type === 'gap') return `${time}  ${paint('busy', gapText(line.host, line))}\n`;
  if (line.type === 'lost') return `${time}  ${paint('bad', `host ${line.host} could not keep ${line.count} lines`)}\n`;
  const { key, via, user, policies, commit } = line;
  const { index, requestId, command, fields } = line.type === 'change' ? line : {};
  const more = wide
    ? { index, command, fields, user, key, via, policies, requestId }
    : { commit: commit && shortCommit(commit) };
  // The wide form lists all fields, so it needs no summary of them.
  const summary = detailsOf(line).filter(([name]) => !wide || name !== 'steps');
  const details = Object.entries({ ...Object.fromEntries(summary), ...more })
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${quoted(name)}=${quoted(String(value))}`);
  const outcome = paint(line.outcome === 'refused' ? 'bad' : 'faint', line.outcome.padEnd(9));
  const who = [quoted(line.host).padEnd(4), quoted(line.principal).padEnd(10)];
  return `${[time, ...who, outcome, quoted(deedOf(line)).padEnd(14), quoted(line.object), ...details].join('  ')}\n`;
}
