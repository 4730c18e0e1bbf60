/** The audit log as text. Its content comes from users and from other hosts, so nothing in it is trusted. */
import type { AuditLine } from '@n3x/core/model/user/audit';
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
  const change = line.type === 'change' ? line : undefined;
  const { code, project, ip, key, via, user, policies, commit } = line;
  const { index, requestId, command, newKey, fields, grant, disabled } = change ?? {};
  const wideDetails = wide ? { index, command, fields, user, key, newKey, via, policies, requestId } : {};
  const commitId = commit === undefined || wide ? commit : shortCommit(commit);
  const details = Object.entries({ code, role: grant?.role, project, disabled, ip, commit: commitId, ...wideDetails })
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${quoted(String(value))}`);
  const outcome = paint(line.outcome === 'refused' ? 'bad' : 'faint', line.outcome.padEnd(9));
  const who = [quoted(line.host).padEnd(4), quoted(line.principal).padEnd(10)];
  return `${[time, ...who, outcome, quoted(line.action ?? command).padEnd(14), quoted(line.object), ...details].join('  ')}\n`;
}
