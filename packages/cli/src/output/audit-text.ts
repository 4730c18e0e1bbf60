/** The audit log as text. Its content comes from users and from other hosts, so nothing in it is trusted. */
import type { AuditGap, AuditLine } from '@n3x/core/model/audit';
import { formatTime } from './age.ts';
import type { Paint } from './terminal.ts';

const GAP_REASONS: Readonly<Record<AuditGap['reason'], string>> = {
  start: 'its audit log began later',
  snapshot: 'it caught up by a snapshot',
  older: 'it ran an older n3xd',
  unrecorded: 'it could not write them, or they were removed',
  retention: 'they were beyond its retention',
  left: 'the cluster was recovered or restored, or the host had left it',
};

/** Parses JSON, and replaces the characters that could drive a terminal or reorder its text. */
export function parseHarmless<T>(json: string): T {
  return JSON.parse(json, (_key, value: unknown) =>
    typeof value === 'string' ? value.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, '\ufffd') : value,
  );
}

/** A gap, as a sentence. */
export function gapText(host: string, { from, to, reason }: AuditGap): string {
  return `host ${host} has no lines from index ${from} ${to === undefined ? 'on' : `to ${to}`}: ${GAP_REASONS[reason]}`;
}

/** Quotes a value that could pass for several columns. */
function word(value = '-'): string {
  return /^[\w.:/@,()-]+$/.test(value) ? value : JSON.stringify(value);
}

/** One line, with its newline. */
export function auditText(line: AuditLine, paint: Paint, wide: boolean): string {
  const time = formatTime(Date.parse(line.time) || 0);
  if (line.type === 'gap') return `${time}  ${paint('busy', gapText(line.host, line))}\n`;
  if (line.type === 'lost') return `${time}  ${paint('bad', `host ${line.host} could not keep ${line.count} lines`)}\n`;
  const change = line.type === 'change' ? line : undefined;
  const { code, project, ip, key, via, user, policies } = line;
  const { index, requestId, command, newKey, fields, grant, disabled } = change ?? {};
  const more = wide ? { index, command, fields, user, key, newKey, via, policies, requestId } : {};
  const details = Object.entries({ code, role: grant?.role, project, disabled, ip, ...more })
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${word(String(value))}`);
  const outcome = paint(line.outcome === 'refused' ? 'bad' : 'faint', line.outcome.padEnd(9));
  const who = [word(line.host).padEnd(4), word(line.principal).padEnd(10)];
  return `${[time, ...who, outcome, word(line.action ?? command).padEnd(14), word(line.object), ...details].join('  ')}\n`;
}
