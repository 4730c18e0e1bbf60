/** Computes a schedule's slots: the times at which a backup is due. */

import { isTimeZone, localDay, momentOf } from '../time-zones.ts';
import type { ScheduleSettings } from './backup-schedule.ts';

/**
 * Returns a schedule's latest slot up to `nowMs`, and the next one. Each time of the day has exactly one slot per day,
 * even when the clocks skip or repeat it. A host that does not know the time zone uses UTC, so that backups continue.
 */
export function slotsAround(
  { at, timeZone: wanted }: Pick<ScheduleSettings, 'at' | 'timeZone'>,
  nowMs: number,
): { readonly lastMs: number; readonly nextMs: number } {
  const timeZone = isTimeZone(wanted) ? wanted : 'UTC';
  const today = localDay(timeZone, nowMs);
  // Two days on each side of today are enough to find a slot before and after `nowMs`.
  const slots = [-2, -1, 0, 1, 2].flatMap((days) => at.map((time) => momentOf(timeZone, today + days, time)));
  return {
    lastMs: Math.max(...slots.filter((slotMs) => slotMs <= nowMs)),
    nextMs: Math.min(...slots.filter((slotMs) => slotMs > nowMs)),
  };
}
