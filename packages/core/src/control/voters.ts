/**
 * Chooses the hosts that should vote. Pure arithmetic on the known facts about each host; nothing here reads a clock.
 *
 * The goals, in order: tolerate as many failures as possible; have as many voters as wanted; prefer hosts with the role
 * `server`; spread voters over zones; change as little as possible. See `docs/internals/decisions/voters.md`.
 */
import type { NodeId } from '../raft/types.ts';

/** A host that is a voter and may stay one, or that could become one immediately. */
export interface Contender {
  readonly id: NodeId;
  /** Its failure domain. Hosts that name none share one. */
  readonly zone: string;
  /** Whether its role is `server`. */
  readonly preferred: boolean;
  /** Whether it is a voter now. */
  readonly votes: boolean;
  /**
   * False for a voter that has been silent for too long. Hosts without a vote are contenders only if they are alive.
   */
  readonly alive: boolean;
  /** Whether it is reachable now and has the committed entries. */
  readonly well: boolean;
  /** False for a host that was lost and has not been back for long enough to get a vote. */
  readonly steady: boolean;
  /** Whether it is the leader. */
  readonly leads: boolean;
}

/** Failures that a group of `size` voters tolerates when `alive` of them are alive. Below zero there is no quorum. */
function tolerance(size: number, alive: number): number {
  return alive - (Math.floor(size / 2) + 1);
}

/**
 * How many hosts should vote, given `alive` living contenders and `dead` voters that were given up: the odd number up
 * to `wanted` that tolerates most failures, and the largest such number. Zero when there are no contenders.
 */
export function voterCount(wanted: number, alive: number, dead: number): number {
  let best = 0;
  let bestTolerance = Number.NEGATIVE_INFINITY;
  for (let size = 1; size <= Math.min(wanted, alive + dead); size += 2) {
    const sizeTolerance = tolerance(size, Math.min(size, alive));
    if (sizeTolerance < bestTolerance) continue;
    best = size;
    bestTolerance = sizeTolerance;
  }
  return best;
}

/** How unevenly voters are spread over zones. Zero without voters; lower is better. The fullest zones count most. */
export function crowding(zones: Iterable<string>): number {
  const counts = new Map<string, number>();
  for (const zone of zones) counts.set(zone, (counts.get(zone) ?? 0) + 1);
  let sum = 0;
  for (const count of counts.values()) sum += count ** 3;
  return sum;
}

function zoneCount(chosen: readonly Contender[], zone: string): number {
  return chosen.filter((other) => other.zone === zone).length;
}

/** Whether the scores `a` beat the scores `b`. The first difference decides, and higher is better. */
function beats(a: readonly number[], b: readonly number[]): boolean {
  for (const [at, score] of a.entries()) {
    const other = b[at] ?? 0;
    if (score !== other) return score > other;
  }
  return false;
}

function bestOf(list: readonly Contender[], scoresOf: (one: Contender) => readonly number[]): Contender | undefined {
  let best: Contender | undefined;
  for (const one of list) if (best === undefined || beats(scoresOf(one), scoresOf(best))) best = one;
  return best;
}

/**
 * The voter that the group can spare most easily: unwell, not preferred, in the fullest zone, not leading, with the
 * highest id.
 */
function mostDispensable(chosen: readonly Contender[]): Contender | undefined {
  return bestOf(chosen, ({ well, preferred, zone, leads, id }) => [
    well ? 0 : 1,
    preferred ? 0 : 1,
    zoneCount(chosen, zone),
    leads ? 0 : 1,
    id,
  ]);
}

/** The contender that helps the group most: steady, preferred, in the emptiest zone, with the lowest id. */
function bestNewVoter(list: readonly Contender[], chosen: readonly Contender[]): Contender | undefined {
  return bestOf(list, ({ steady, preferred, zone, id }) => [
    steady ? 1 : 0,
    preferred ? 1 : 0,
    -zoneCount(chosen, zone),
    -id,
  ]);
}

/**
 * The hosts that should vote now. Living voters stay as long as their number allows, so changes are made only to
 * tolerate more failures or to reach the wanted number. A host that is not steady becomes a voter only to keep the
 * number of voters from falling below `present`, the current number including voters that will leave.
 */
export function chooseVoters(contenders: readonly Contender[], wanted: number, present: number): Contender[] {
  let chosen = contenders.filter(({ votes, alive }) => votes && alive);
  let spare = contenders.filter(({ votes, steady }) => !votes && steady);
  let dead = contenders.filter(({ votes, alive }) => votes && !alive);
  let size = voterCount(wanted, chosen.length + spare.length, dead.length);
  // Steady hosts alone would shrink the group, so admit the others too, but only up to the present size.
  if (size < Math.min(wanted, present)) {
    spare = contenders.filter(({ votes }) => !votes);
    const keptSize = voterCount(Math.min(wanted, present), chosen.length + spare.length, dead.length);
    size = Math.max(size, keptSize);
  }
  while (chosen.length > size) {
    const out = mostDispensable(chosen);
    chosen = chosen.filter((one) => one !== out);
  }
  while (chosen.length < size) {
    // If no spare host is left, keep a dead voter to reach the size.
    const next = bestNewVoter(spare, chosen) ?? bestNewVoter(dead, chosen);
    if (next === undefined) break;
    chosen.push(next);
    spare = spare.filter((one) => one !== next);
    dead = dead.filter((one) => one !== next);
  }
  return chosen;
}

/**
 * Compares two sets of voters of the same size: more preferred ones first, then a better spread. Above zero when `a` is
 * better.
 */
function compareSets(a: readonly Contender[], b: readonly Contender[]): number {
  const preferred = (set: readonly Contender[]): number => set.filter((one) => one.preferred).length;
  const spread = (set: readonly Contender[]): number => crowding(set.map(({ zone }) => zone));
  return preferred(a) - preferred(b) || spread(b) - spread(a);
}

/**
 * Returns the best exchange of one voter for a host without a vote; undefined if no exchange improves the voters.
 * Repeating it reaches the best possible set, because under these two criteria every other set can be improved by a
 * single exchange.
 */
export function bestExchange(
  voters: readonly Contender[],
  spare: readonly Contender[],
): { readonly out: Contender; readonly in: Contender } | undefined {
  if (spare.length === 0) return undefined;
  let best: { out: Contender; in: Contender } | undefined;
  let bestSet = voters;
  // Among equally good exchanges the first wins, so this order breaks ties: keep the leader, and prefer low ids.
  const outs = [...voters].sort((a, b) => Number(a.leads) - Number(b.leads) || b.id - a.id);
  const ins = [...spare].sort((a, b) => a.id - b.id);
  for (const out of outs) {
    const rest = voters.filter((one) => one !== out);
    for (const one of ins) {
      const set = [...rest, one];
      if (compareSets(set, bestSet) <= 0) continue;
      best = { out, in: one };
      bestSet = set;
    }
  }
  return best;
}
