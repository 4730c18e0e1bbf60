/** One round: faults, their end, and the recovery. Reports what happened to each VM. */

import { setTimeout as pause } from 'node:timers/promises';
import { until } from '../e2e/until.ts';
import type { Round, Target } from './fault.ts';
import { type AnyFault, busiest, type Stage } from './stage.ts';
import { monotonicMs, type Seen, type WatchEvent } from './watch-report.ts';

/** A VM that moved because its host was lost. */
export interface Move {
  readonly vm: string;
  readonly from: string;
  readonly to: string;
  /** Time in ms from the fault to the start of QEMU elsewhere. */
  readonly afterMs: number;
  /** Time in ms from the end of one process to the start of the other, as the watcher saw them. */
  readonly gapMs: number;
}

export interface RoundResult {
  readonly faults: readonly string[];
  /** Whether two of three hosts were never affected, so that there was always a quorum. */
  readonly hadQuorum: boolean;
  /** Whether the leader was affected. */
  readonly lostLeader: boolean;
  /** VMs that started elsewhere. */
  readonly moves: readonly Move[];
  /** VMs that restarted on the same host. */
  readonly restarted: readonly string[];
  /** VMs whose process changed although their host had no fault. */
  readonly disturbed: readonly string[];
  /** Two processes of a VM, or two boots of one guest, at the same time. */
  readonly twice: readonly WatchEvent[];
  /** Time in ms from the end of the faults to the full recovery, and the last missing condition. */
  readonly backMs: number;
  readonly missedLast: string;
}

interface Named {
  readonly name: string;
}

/** A current fault. */
interface Underway<H, F> {
  readonly fault: F;
  readonly host: H;
  readonly text: string;
  beganMs: number;
}

async function findHost<H extends Named, F extends AnyFault>(stage: Stage<H, F>, target: Target): Promise<H> {
  if (target === 'leader') return stage.leader();
  const host = target === 'busiest' ? busiest(stage) : stage.hosts[target];
  if (host === undefined) throw new Error(`no host ${target}`);
  return host;
}

/** Time limit in ms for a lost host's VMs to start elsewhere, on a busy machine. */
const MOVED_MS = 120_000;

/** Waits for the duration of a fault. */
async function outlast<H extends Named, F extends AnyFault>(
  { fault, host }: Underway<H, F>,
  stage: Stage<H, F>,
  before: readonly Seen[],
): Promise<void> {
  if (fault.forMs !== 'moved') return pause(fault.forMs);
  const lost = before.filter((seen) => stage.hostOf(seen) === host.name);
  await until(`the VMs of ${host.name} are elsewhere`, MOVED_MS, async () =>
    lost.every(({ vm }) => stage.watch.running(vm).some((seen) => stage.hostOf(seen) !== host.name)),
  );
}

function same(a: Seen, b: Seen): boolean {
  return a.pid === b.pid && a.startTicks === b.startTicks;
}

function endOf(seen: Seen, news: readonly WatchEvent[]): number | undefined {
  for (const event of news) if (event.type === 'end' && same(event, seen)) return event.atMs;
  return undefined;
}

/** When each moved VM was first seen elsewhere, after the first fault on its host. */
function movesOf<H extends Named, F extends AnyFault>(
  stage: Stage<H, F>,
  before: readonly Seen[],
  faults: readonly Underway<H, F>[],
  news: readonly WatchEvent[],
): Move[] {
  const moves: Move[] = [];
  for (const seen of before) {
    const from = stage.hostOf(seen);
    const fault = faults.find(({ host }) => host.name === from) ?? faults[0];
    for (const event of news) {
      if (event.type !== 'begin' || event.vm !== seen.vm || event.host === seen.host) continue;
      const afterMs = Math.round(event.atMs - (fault?.beganMs ?? event.atMs));
      const gapMs = Math.round(event.atMs - (endOf(seen, news) ?? Number.NaN));
      moves.push({ vm: seen.vm, from, to: stage.hostOf(event), afterMs, gapMs });
      break;
    }
  }
  return moves;
}

/** Runs one round. Throws when not every VM recovers in time. */
export async function runRound<H extends Named, F extends AnyFault>(
  stage: Stage<H, F>,
  round: Round<F>,
): Promise<RoundResult> {
  const { watch } = stage;
  const leader = await stage.leader();
  const before = watch.running();
  const seenBefore = watch.events.length;
  const underway: Underway<H, F>[] = [];
  await Promise.all(
    round.faults.map(async ({ afterMs, fault }) => {
      await pause(afterMs);
      const host = fault.target === 'leader' && afterMs > 0 ? leader : await findHost(stage, fault.target);
      const one = { fault, host, text: stage.describe(fault, host.name), beganMs: monotonicMs() };
      underway.push(one);
      await stage.begin(fault, host);
      await outlast(one, stage, before);
      await stage.end(fault, host);
    }),
  );
  await stage.heal();
  const healedMs = monotonicMs();
  const missedLast = await stage.back();
  const backMs = Math.round(monotonicMs() - healedMs);
  const news = watch.events.slice(seenBefore);
  const after = watch.running();
  const hosts = new Set(underway.flatMap(({ fault, host }) => stage.harmed(fault, host, leader)));
  const changed = before.filter((seen) => !after.some((now) => same(seen, now)));
  const moves = movesOf(stage, before, underway, news);
  // Two simultaneous faults may cost the quorum, and then every host's lease.
  const isSpared = (seen: Seen) => hosts.size < 2 && ![...hosts].some(({ name }) => name === stage.hostOf(seen));
  return {
    faults: underway.map(({ text }) => text),
    hadQuorum: hosts.size < 2,
    lostLeader: hosts.has(leader),
    moves,
    restarted: changed.map(({ vm }) => vm).filter((vm) => !moves.some((move) => move.vm === vm)),
    // A freeze counts too.
    disturbed: before
      .filter((seen) => isSpared(seen) && endOf(seen, news) !== undefined)
      .map((seen) => `${seen.vm} on ${stage.hostOf(seen)}`),
    twice: news.filter(({ type }) => type === 'twice' || type === 'guestTwice'),
    backMs,
    missedLast,
  };
}
