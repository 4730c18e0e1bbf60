/** Backup schedules and jobs in a few words. */
import type { JobView, ScheduleView } from '@n3x/core/api/vm-backup-routes';
import { formatBytes } from './memory.ts';

const UNITS = [
  ['last', ''],
  ['hours', 'h'],
  ['days', 'd'],
  ['weeks', 'w'],
  ['months', 'm'],
  ['years', 'y'],
] as const;

/** What a schedule keeps, such as `7d,4w`. */
export function keepText(keep: ScheduleView['settings']['keep']): string {
  return UNITS.flatMap(([unit, letter]) => (keep[unit] ? `${keep[unit]}${letter}` : [])).join(',');
}

/** How far an active job is. */
export function progressText({ state, host, bytes }: JobView): string {
  if (state === 'waiting') return `waits for its turn on ${host}`;
  return `runs on ${host}${bytes === 0 ? '' : `, ${formatBytes(bytes)} so far`}`;
}
