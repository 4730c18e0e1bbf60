/** The machine on which a benchmark runs, and how busy it is. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { availableParallelism, cpus } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { LOAD_MAX } from './page.ts';
import { round } from './statistics.ts';

const TICKS_PER_SECOND = 100;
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

/** Seconds of processor time that a hypervisor has withheld from this machine, according to a text of `/proc/stat`. */
export function stolenSeconds(stat = readFileSync('/proc/stat', 'utf8')): number {
  return Number(stat.split(/\s+/, 9)[8]) / TICKS_PER_SECOND;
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

/** One process. `ticks` is its processor time, including its children that have ended. */
export interface Process {
  readonly name: string;
  readonly parent: number;
  readonly ticks: number;
}

/** All processes, by their id. */
export function processes(): Map<number, Process> {
  const all = new Map<number, Process>();
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    try {
      const [, name = '', rest = ''] = /\((.*)\) (.*)/s.exec(readFileSync(`/proc/${pid}/stat`, 'utf8')) ?? [];
      const fields = rest.split(' ').map(Number);
      const ticks = fields.slice(11, 15).reduce((sum, one) => sum + one, 0);
      all.set(Number(pid), { name, parent: fields[1] ?? 0, ticks });
    } catch (error) {
      // It may have just ended.
      if (existsSync(`/proc/${pid}`)) throw error;
    }
  }
  return all;
}

/**
 * Cores that other programs kept busy in the `seconds` between two lists: processes of the first list, and their descendants.
 * Init, the kernel and Nix's daemon do not count, because they work for the process `own` or inherit its guests.
 */
export function foreignLoad(
  before: ReadonlyMap<number, Process>,
  after: ReadonlyMap<number, Process>,
  seconds: number,
  own = process.pid,
): number {
  const ticksOf = (all: ReadonlyMap<number, Process>) => {
    const isForeign = (pid: number, isOld = false): boolean => {
      const one = all.get(pid);
      if (pid === own || one?.name === 'kthreadd' || one?.name === 'nix-daemon') return false;
      return pid === 1 || one === undefined ? isOld : isForeign(one.parent, isOld || before.has(pid));
    };
    return [...all].reduce((sum, [pid, { ticks }]) => sum + (isForeign(pid) ? ticks : 0), 0);
  };
  return round(Math.max(0, ticksOf(after) - ticksOf(before)) / TICKS_PER_SECOND / seconds, 2);
}
