/**
 * Ends the hold on released addresses. The leader counts on its monotonic clock, from the first tick after it saw the
 * release. A new leader has seen no release yet, so it holds all addresses for the full time again. The leader's
 * decision names the network's generation at the start of the count, and `apply` refuses the decision if the network
 * has changed since.
 */
import type { ClusterState } from '../machine/state/state.ts';
import { leaderLimitMs } from '../model/lock/lock-timing.ts';
import type { Network } from '../model/network/network.ts';
import type { Decision } from './decision.ts';

/**
 * Releases within this fraction of the hold time share one timer, and their hold is counted from the last of them. This
 * keeps the number of timers per network small.
 */
const BATCH_FRACTION = 1 / 64;

/** A timer for a batch of released addresses. Releases are numbered, and the batch ends with number `through`. */
interface BatchTimer {
  readonly through: number;
  /** Times at which the first and the last of these releases were seen. */
  readonly beganAtMs: number;
  readonly seenAtMs: number;
  /** Start of the count. Null until the clock is read again, because the last reading may be from before a stall. */
  sinceMs: number | null;
}

/** The hold timers of one network. */
interface NetworkTimers {
  readonly createdIndex: number;
  readonly generation: number;
  readonly holdMs: number;
  /** The timers, sorted by `through`. */
  readonly marks: BatchTimer[];
}

/** Counts the holds of all networks while this host is leader. */
export class HoldExpiry {
  #counts = new Map<string, NetworkTimers>();
  #state: ClusterState | undefined;
  #version = -1;

  /** Call this when this host stops being leader. Its counts become void. */
  clear(): void {
    this.#counts = new Map();
    this.#state = undefined;
    this.#version = -1;
  }

  /** Expired holds, as one decision per network. */
  plan(state: ClusterState, nowMs: number): Decision[] {
    this.#catchUp(state, nowMs);
    const decisions: Decision[] = [];
    for (const [name, { createdIndex, generation, holdMs, marks }] of this.#counts) {
      let through = 0;
      for (const mark of marks) {
        if (mark.sinceMs === null && nowMs > mark.seenAtMs) mark.sinceMs = nowMs;
        if (mark.sinceMs !== null && nowMs - mark.sinceMs >= holdMs) through = mark.through;
      }
      if (through === 0) continue;
      const command = { type: 'networkHoldEnd', name, createdIndex, generation, through } as const;
      decisions.push({ type: 'command', key: `network/${name}/${createdIndex}`, command });
    }
    return decisions;
  }

  /** Updates the counts with the changes since the last call. */
  #catchUp(state: ClusterState, nowMs: number): void {
    if (state === this.#state && state.table('network').version === this.#version) return;
    this.#state = state;
    this.#version = state.table('network').version;
    const before = this.#counts;
    this.#counts = new Map();
    for (const network of state.table('network').all()) {
      // Skip networks without held addresses: `released` counts all releases, and `freed` those whose hold has ended.
      if (network.released === network.freed) continue;
      this.#counts.set(network.name, counted(network, before.get(network.name), nowMs));
    }
  }
}

/**
 * Returns the updated timers of `network`. If the network has another generation, as after a change of its hold time,
 * they start again.
 */
function counted(network: Network, before: NetworkTimers | undefined, nowMs: number): NetworkTimers {
  const { createdIndex, generation, freed, released, spec } = network;
  const isSameGeneration = before?.createdIndex === createdIndex && before.generation === generation;
  const marks = isSameGeneration ? before.marks.filter(({ through }) => through > freed) : [];
  // Long enough even if the clock runs too fast.
  const holdMs = leaderLimitMs(spec.holdSeconds * 1000);
  const last = marks.at(-1);
  if (last === undefined || last.through < released) {
    const joinsLastBatch = last !== undefined && nowMs - last.beganAtMs < holdMs * BATCH_FRACTION;
    if (joinsLastBatch) marks.pop();
    marks.push({
      through: released,
      beganAtMs: joinsLastBatch ? last.beganAtMs : nowMs,
      seenAtMs: nowMs,
      sinceMs: null,
    });
  }
  return { createdIndex, generation, holdMs, marks };
}
