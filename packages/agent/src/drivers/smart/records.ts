/** Keeps a record of each disk's health, and decides when a disk needs a person's attention. */
import type { DiskTrouble } from '@n3x/core/model/host/disk-trouble';
import { z } from 'zod';
import { type Findings, type Health, SECTIONS } from './report.ts';

/**
 * Time in ms for which a rise of a damage counter causes a warning. Counters never fall, so the warning could not end
 * otherwise.
 */
const RISE_WARNING_MS = 7 * 86_400_000;

/** The last known health of a disk. It stays valid while the disk sleeps. */
export const recordSchema = z.object({
  serial: z.string().max(64),
  model: z.string().max(64),
  /** The findings of each part of smartctl's report; see `Findings`. */
  sections: z.partialRecord(
    z.enum(SECTIONS),
    z.object({
      failing: z.array(z.string()).readonly(),
      degraded: z.array(z.string()).readonly(),
      counts: z.record(z.string(), z.number()).readonly(),
    }),
  ),
  /** The kernel's name for it at its last report. */
  name: z.string().optional(),
  /** Wall time at which a counter was last seen to rise. Absent once that rise no longer causes a warning. */
  roseAtMs: z.number().optional(),
});
/** The last health of a disk. */
export type DiskRecord = z.infer<typeof recordSchema>;

/** The findings of all sections together. */
function findingsOf({ sections }: Health): Findings {
  const all = SECTIONS.flatMap((name) => sections[name] ?? []);
  return {
    failing: all.flatMap(({ failing }) => failing),
    degraded: all.flatMap(({ degraded }) => degraded),
    counts: Object.fromEntries(all.flatMap(({ counts }) => Object.entries(counts))),
  };
}

/**
 * Returns the record after a new report. A failing disk reports less, so sections that the report lacks are kept. If
 * the clock jumps in either direction, the warning about a rise ends early, at worst.
 */
export function nextRecord(previous: DiskRecord | undefined, health: Health, wallMs: number): DiskRecord {
  // A different serial number means another disk, whose record starts anew.
  const before = health.serial === '' || previous?.serial === health.serial ? previous : undefined;
  const next = {
    serial: health.serial || (before?.serial ?? ''),
    model: health.model || (before?.model ?? ''),
    sections: { ...before?.sections, ...health.sections },
  };
  const previousCounts = before === undefined ? {} : findingsOf(before).counts;
  const hasRisen = Object.entries(findingsOf(next).counts).some(([name, count]) => count > (previousCounts[name] ?? 0));
  const roseAtMs = hasRisen ? wallMs : before?.roseAtMs;
  return roseAtMs !== undefined && Math.abs(wallMs - roseAtMs) < RISE_WARNING_MS ? { ...next, roseAtMs } : next;
}

/** The counts of a disk, such as `reallocated sectors: 8`. */
export function countsText(record: DiskRecord): string {
  return Object.entries(findingsOf(record).counts)
    .map(([name, count]) => `${name}: ${count}`)
    .join(', ');
}

/** Returns the problem of the disk with this kernel name, or undefined if it needs no attention. */
export function troubleOf(name: string, record: DiskRecord): DiskTrouble | undefined {
  const { serial, model, roseAtMs } = record;
  const { failing, degraded } = findingsOf(record);
  const counts = roseAtMs === undefined ? '' : countsText(record);
  const problems = [...failing, ...degraded, ...(counts === '' ? [] : [`shows new damage (${counts})`])];
  if (problems.length === 0) return undefined;
  const label = [model, serial && `serial ${serial}`].filter(Boolean).join(', ');
  const isFailing = failing.length > 0;
  const advice = isFailing ? 'move its data away, and replace it' : 'check your backups, and watch it';
  const message = `disk ${name}${label && ` (${label})`} ${problems.join(', and ').slice(0, 280)}: ${advice}`;
  return { id: serial || name, isFailing, message };
}
