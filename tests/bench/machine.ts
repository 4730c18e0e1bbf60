/** The machine on which a benchmark runs, and how busy it is. */
import { readFileSync } from 'node:fs';
import { availableParallelism, cpus } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { LOAD_MAX } from './page.ts';
import { round } from './statistics.ts';

const SAMPLE_MS = 3_000;
/** The disk may still be writing what a part has left. */
const SAMPLES_MAX = 10;

/** Processor, cores and Node, in one line. */
export function machineText(): string {
  return `${cpus()[0]?.model.trim() ?? 'unknown'}, ${availableParallelism()} cores, Node ${process.versions.node}`;
}

/** Cores that were not idle between two texts of `/proc/stat`. Waiting for a disk counts, and so does stolen time. */
export function loadBetween(before: string, after: string): number {
  // The first eight numbers are all the time. The fourth is idle.
  const ticksOf = (stat: string) => stat.split(/\s+/, 9).slice(1).map(Number);
  const spent = ticksOf(after).map((ticks, at) => ticks - (ticksOf(before)[at] ?? 0));
  const busy = 1 - (spent[3] ?? 0) / spent.reduce((sum, ticks) => sum + ticks, 0);
  return round(busy * (after.match(/^cpu\d/gm)?.length ?? 1), 2);
}

/** The load while this process does nothing. It waits up to 30 s for a quiet machine. */
export async function restingLoad(): Promise<number> {
  for (let sample = 1; ; sample++) {
    const before = readFileSync('/proc/stat', 'utf8');
    await setTimeout(SAMPLE_MS);
    const load = loadBetween(before, readFileSync('/proc/stat', 'utf8'));
    if (load <= LOAD_MAX || sample === SAMPLES_MAX) return load;
  }
}
