/** Reads lines of the audit log, and describes its gaps. The content comes from users and other hosts, so it is not trusted. */
import type { AuditGap } from '@n3x/core/model/user/audit';

const GAP_REASONS: Readonly<Record<AuditGap['reason'], string>> = {
  start: 'its audit log began later',
  snapshot: 'it caught up by a snapshot',
  older: 'it ran an older n3xd',
  unrecorded: 'it could not write them, or they were removed',
  retention: 'they were beyond its retention',
  left: 'the cluster was recovered or restored, or the host had left it',
};

/** Parses JSON, and replaces the characters that could drive a terminal or reorder its text. */
export function parseSanitised<T>(json: string): T {
  return JSON.parse(json, (_key, value: unknown) =>
    typeof value === 'string' ? value.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, '\ufffd') : value,
  );
}

/** A gap, as a sentence. */
export function gapText(host: string, { from, to, reason }: AuditGap): string {
  return `host ${host} has no lines from index ${from} ${to === undefined ? 'on' : `to ${to}`}: ${GAP_REASONS[reason]}`;
}
