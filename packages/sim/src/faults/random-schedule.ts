/**
 * Generates random fault schedules from a profile. Every fault lasts for a while, so that the cluster has time to
 * react. A crashed or stalled host always returns, so the faults never exceed what Raft can handle.
 */

import type { Random } from '@n3x/core/base/random';
import type { FaultRates, Profile } from '../profiles/profile.ts';
import { type Fault, type FaultLink, MISBEHAVIOURS, type TimedFault } from './fault-kinds.ts';
import { oneByOne } from './one-by-one.ts';

/** Minimum and maximum duration of a fault in ms. */
const DEFAULT_DURATION_MS = [300, 8_000] as const;
const MINUTE_MS = 60_000;
/**
 * Fraction of a run during which the initial hosts are upgraded, and the maximum downtime of a host for its upgrade, in
 * ms.
 */
const UPGRADING_SHARE = 0.7;
const UPGRADE_MS_MAX = 8_000;
/** How many of ten faults on one host hit the leader. */
const LEADER_HITS_IN_TEN = 3;

/** The inputs for drawing a random fault. */
interface DrawContext {
  readonly random: Random;
  /** The names of the hosts. */
  readonly names: readonly string[];
  /** Maximum drift of a clock, in parts per million. */
  readonly driftPpm: number;
  /** Minimum and maximum duration of a fault. */
  readonly lastsMs: readonly [number, number];
}

function drawDuration({ random, lastsMs }: DrawContext): number {
  // Short durations are more frequent.
  const [from, to] = lastsMs;
  const share = (random.below(1_000) * random.below(1_000)) / 1_000_000;
  return Math.round(from + (to - from) * share);
}

function drawHost({ random, names }: DrawContext): string {
  return random.below(10) < LEADER_HITS_IN_TEN ? 'leader' : (names[random.below(names.length)] ?? 'leader');
}

function shuffled({ random, names }: Pick<DrawContext, 'random' | 'names'>): string[] {
  const all = [...names];
  for (let at = all.length - 1; at > 0; at--) {
    const other = random.below(at + 1);
    const swap = all[at] ?? '';
    all[at] = all[other] ?? '';
    all[other] = swap;
  }
  return all;
}

function anyOf<T>({ random }: DrawContext, choices: readonly [T, ...T[]]): T {
  return choices[random.below(choices.length)] ?? choices[0];
}

/** Draws a link between two random hosts. */
function drawLink(draw: DrawContext, both: boolean): FaultLink {
  const [from = 'leader', to = 'leader'] = shuffled(draw);
  return { from, to, both };
}

/** For each kind of fault, a function that draws one. */
const KINDS: Readonly<Record<keyof FaultRates, (draw: DrawContext) => Fault>> = {
  crash: (draw) => ({ type: 'crash', host: drawHost(draw), downMs: drawDuration(draw) }),
  stop: (draw) => ({ type: 'stop', host: drawHost(draw), downMs: drawDuration(draw) }),
  shutdown: (draw) => ({
    type: 'shutdown',
    host: draw.random.below(4) === 0 ? 'all' : drawHost(draw),
    downMs: drawDuration(draw),
  }),
  smallPackets: (draw) => ({ type: 'small-packets', host: drawHost(draw), forMs: drawDuration(draw) }),
  brokenSwitch: (draw) => ({ type: 'broken-switch', host: drawHost(draw), forMs: drawDuration(draw) }),
  power: (draw) => ({ type: 'power', host: drawHost(draw), downMs: drawDuration(draw) }),
  blackout: (draw) => ({ type: 'power', host: 'all', downMs: drawDuration(draw) }),
  stall: (draw) => ({ type: 'stall', host: drawHost(draw), forMs: drawDuration(draw) }),
  slowDisk: (draw) => ({ type: 'slow-disk', host: drawHost(draw), forMs: drawDuration(draw) }),
  stuckDisk: (draw) => ({ type: 'stuck-disk', host: drawHost(draw), forMs: drawDuration(draw) }),
  fullDisk: (draw) => ({ type: 'full-disk', host: drawHost(draw), forMs: drawDuration(draw) }),
  brokenDisk: (draw) => ({ type: 'broken-disk', host: drawHost(draw), forMs: drawDuration(draw) }),
  rot: (draw) => ({ type: 'rot', host: drawHost(draw) }),
  wipe: (draw) => ({ type: 'wipe', host: drawHost(draw) }),
  join: () => ({ type: 'join' }),
  upgrade: (draw) => ({ type: 'upgrade', host: drawHost(draw) }),
  downgrade: (draw) => ({ type: 'downgrade', host: drawHost(draw) }),
  driver: (draw) => ({
    type: anyOf(draw, ['slow-driver', 'failing-driver', 'hanging-driver']),
    host: drawHost(draw),
    forMs: 2 * drawDuration(draw),
  }),
  fullDriver: (draw) => ({ type: 'full-driver', host: drawHost(draw), forMs: drawDuration(draw) }),
  drift: (draw) => ({
    type: 'drift',
    host: drawHost(draw),
    ppm: draw.random.below(2 * draw.driftPpm + 1) - draw.driftPpm,
  }),
  jump: (draw) => ({ type: 'jump', host: drawHost(draw), byMs: draw.random.below(7_200_001) - 3_600_000 }),
  partition: (draw) => {
    const names = shuffled(draw);
    const at = 1 + draw.random.below(Math.max(1, names.length - 1));
    const groups = [names.slice(0, at), names.slice(at)].filter((group) => group.length > 0);
    return { type: 'partition', groups, forMs: drawDuration(draw) };
  },
  isolate: (draw) => ({
    type: anyOf(draw, ['isolate', 'deaf', 'mute']),
    host: drawHost(draw),
    forMs: drawDuration(draw),
  }),
  cut: (draw) => ({ type: 'cut', ...drawLink(draw, draw.random.below(2) === 0), forMs: drawDuration(draw) }),
  flap: (draw) => ({
    type: 'flap',
    ...drawLink(draw, draw.random.below(2) === 0),
    everyMs: 50 + draw.random.below(1_000),
    forMs: 2 * drawDuration(draw),
  }),
  slowLink: (draw) => ({
    type: 'slow-link',
    ...drawLink(draw, true),
    by: 2 + draw.random.below(99),
    forMs: drawDuration(draw),
  }),
  misbehave: (draw) => ({
    type: 'misbehave',
    host: drawHost(draw),
    how: anyOf(draw, MISBEHAVIOURS),
    forMs: drawDuration(draw),
  }),
};

/**
 * Upgrades each host once, in random order, early enough that the last part of the run has only new builds. Every
 * second daemon is stopped gracefully and gets its new build while it is down. The others are replaced abruptly.
 */
function upgradeAll(random: Random, names: readonly string[], durationMs: number): TimedFault[] {
  const everyMs = Math.floor((durationMs * UPGRADING_SHARE) / Math.max(1, names.length));
  const downMs = Math.min(UPGRADE_MS_MAX, Math.round(everyMs * 0.8));
  return shuffled({ random, names }).flatMap((host, at): TimedFault[] => {
    const atMs = at * everyMs + random.below(Math.max(1, everyMs - downMs));
    const upgrade: TimedFault = { atMs: atMs + Math.round(downMs * 0.9), fault: { type: 'upgrade', host } };
    return at % 2 === 0 ? [{ atMs, fault: { type: 'stop', host, downMs } }, upgrade] : [upgrade];
  });
}

/** Faults for `durationMs` among `names`, ordered by time. */
export function drawSchedule(
  random: Random,
  profile: Profile,
  names: readonly string[],
  durationMs: number,
): TimedFault[] {
  if (profile.oneByOne === true) return oneByOne(random.fork('one by one'), names, durationMs, profile.only);
  const faults = profile.upgradesFrom === undefined ? [] : upgradeAll(random.fork('upgrades'), names, durationMs);
  for (const kind of Object.keys(KINDS) as (keyof FaultRates)[]) {
    const rate = profile.faults[kind];
    if (rate === undefined) continue;
    const draw: DrawContext = {
      random: random.fork(kind),
      names,
      driftPpm: profile.driftPpm,
      lastsMs: profile.lastsMs ?? DEFAULT_DURATION_MS,
    };
    // One chance per step, so that faults can come at any distance from each other.
    const stepMs = 100;
    // `rate` is the mean number of such faults per minute. Convert it to a chance per step, in parts per million.
    const chancePpm = Math.round((rate * 1_000_000 * stepMs) / MINUTE_MS);
    for (let atMs = 0; atMs < durationMs; atMs += stepMs) {
      if (draw.random.below(1_000_000) >= chancePpm) continue;
      faults.push({ atMs, fault: KINDS[kind](draw) });
    }
  }
  return faults.sort((a, b) => a.atMs - b.atMs);
}
