/**
 * Lets a host at rest leave out ticks (`docs/internals/decisions/rest.md`). After each flush, the loop says for how many
 * ticks it has no work. The next tick then stands for all that have passed. A leader at rest also sends fewer
 * heartbeats.
 */
import { inForce } from '../machine/in-force.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Consensus } from './consensus.ts';
import type { LoopOptions } from './options.ts';
import type { LastHeard } from './peers.ts';

/** The longest sleep in ms. A much longer one would look like a stall of the process. */
export const SLEEP_MAX_MS = 1_000;
/** The longest pause in ms between the heartbeats of a leader at rest, and its limit as a part of an election timeout. */
export const REST_BEAT = { maxMs: 250, ofElection: 0.5 };
/** Ticks by which a heartbeat may be late before it wakes a follower. */
const LATE_TICKS = 2;

type Options = Pick<LoopOptions, 'hostId' | 'tickMs' | 'heartbeatTicks' | 'electionTicks'>;

/** When one loop wants its next tick. Times are monotonic, in ms. */
export class Rest {
  readonly #options: Options;
  readonly #heard: LastHeard;
  readonly #ticksMax: number;
  /** Ticks between the heartbeats of a leader at rest. */
  readonly #beatTicks: number;
  #lastTickMs = 0;
  #plannedTicks = 1;
  /** The part of a tick that has passed and is not counted yet. It may be negative. */
  #uncounted = 0;
  /** On a leader: the time of the tick with its last heartbeat. */
  #beatMs = 0;

  constructor(options: Options, heard: LastHeard) {
    const { tickMs, heartbeatTicks, electionTicks } = options;
    this.#options = options;
    this.#heard = heard;
    this.#ticksMax = Math.floor(SLEEP_MAX_MS / tickMs);
    const beatTicks = Math.min(REST_BEAT.maxMs / tickMs, REST_BEAT.ofElection * electionTicks);
    this.#beatTicks = Math.max(heartbeatTicks, Math.floor(beatTicks));
  }

  get nextTickMs(): number {
    return this.#lastTickMs + this.#plannedTicks * this.#options.tickMs;
  }

  /** Whether the loop leaves out ticks. */
  get isOn(): boolean {
    return this.#plannedTicks > 1;
  }

  /** The most ticks that the leader may leave between two heartbeats. Followers of earlier formats expect the usual rate. */
  slowestBeat(consensus: Consensus, state: ClusterState): number {
    return consensus.isAtRest && inForce(state, 9) ? this.#beatTicks : this.#options.heartbeatTicks;
  }

  /** The ticks between two heartbeats that a leader keeps, or a follower expects. Call it before {@link tick}. */
  beat(consensus: Consensus, state: ClusterState): number {
    return consensus.isLeader && !this.isOn ? this.#options.heartbeatTicks : this.slowestBeat(consensus, state);
  }

  /** Whether a tick was left out before `nowMs`. */
  hasSkipped(nowMs: number): boolean {
    return this.isOn && nowMs - this.#lastTickMs >= this.#options.tickMs;
  }

  /**
   * Returns the number of ticks that this one stands for. The time beyond the planned sleep does not count: the process
   * was stalled then, and the messages of that time are still to be read.
   */
  tick(nowMs: number): number {
    const passed = this.#uncounted + (nowMs - this.#lastTickMs) / this.#options.tickMs;
    const ticks = Math.max(1, Math.min(Math.round(passed), this.#plannedTicks));
    this.#uncounted = ticks < this.#plannedTicks ? passed - ticks : 0;
    this.#lastTickMs = nowMs;
    this.#plannedTicks = 1;
    return ticks;
  }

  /** Plans the next tick, so many ticks after the last one. */
  plan(ticks: number): void {
    this.#plannedTicks = Math.max(1, Math.min(ticks, this.#ticksMax));
  }

  /** For how many ticks Raft has no work, if its log is at rest. */
  raftTicks(consensus: Consensus, state: ClusterState): number {
    const { node, isLeader } = consensus;
    const beatTicks = this.slowestBeat(consensus, state);
    const { hostId, electionTicks } = this.#options;
    const { silentTicks } = node;
    // A follower counts tick by tick once a heartbeat is missing, so that a stall of its own causes no election.
    if (!isLeader) return Math.min(beatTicks + LATE_TICKS, electionTicks - LATE_TICKS) - silentTicks;
    const { matches, lastIndex } = node;
    if (silentTicks === 0) this.#beatMs = this.#lastTickMs;
    let hasFollowers = false;
    for (const [id, { match }] of matches) {
      if (id === hostId) continue;
      hasFollowers = true;
      // A heartbeat that may be lost is repeated at the usual rate.
      const hasAnswered = match === lastIndex && (this.#heard.at(id) ?? Number.NEGATIVE_INFINITY) >= this.#beatMs;
      if (!hasAnswered && state.host(id)?.reachable !== false) return 1;
    }
    return hasFollowers ? beatTicks - silentTicks : Number.POSITIVE_INFINITY;
  }
}
