/**
 * Decides whether a host without a quorum may act on its own state. It may then start the VMs that never fail over,
 * because no other host gets such a VM before this host has confirmed its end.
 *
 * So the state must include every command that this host has ever acted on. A host acts only on entries that it has
 * stored, but a crash may roll its applied state back.
 */

import type { Command } from '../machine/command.ts';
import type { JournalPort } from '../ports/journal.ts';
import { BACKOFF_PER_HOST_MS } from '../ports/transport.ts';
import type { Entry, LogIndex } from '../raft/types.ts';
import type { Consensus } from './consensus.ts';
import { Exclusion } from './exclusion.ts';
import type { LoopInput } from './input.ts';
import type { Replica } from './replica.ts';

/**
 * Time in ms without a current state before a host acts alone. A new daemon waits longer: its host may have been removed
 * while it was off, and the other members need time to say so.
 */
export const ALONE_MS = { afterStart: 20_000, later: 3_000 } as const;

/**
 * Commands that never tell a host to stop a VM. Hosts and leaders propose them all the time, even while the quorum is
 * being lost.
 */
const HARMLESS_COMMANDS: ReadonlySet<Command['type']> = new Set([
  ...(['hostReport', 'hostReachable', 'hostRestarting', 'hostRestartOver', 'vmReport', 'vmFailover'] as const),
  ...([
    'snapshotDue',
    'snapshotExpire',
    'snapshotSpread',
    'snapshotTaken',
    'snapshotFetched',
    'snapshotSeen',
    'lockRenew',
    'hostWitnessed',
    'vmAddressesSeen',
  ] as const),
]);

/** Tracks whether this run of the daemon may act alone. Times are monotonic. */
export class Alone {
  /** Detects whether the other hosts have removed this one from the cluster. */
  readonly exclusion: Exclusion;
  readonly #consensus: Consensus;
  readonly #replica: Replica;
  /**
   * An earlier run may have applied the log up to here. 0 once the unapplied entries up to there are known to be
   * harmless.
   */
  #earlierRunIndex: LogIndex;
  /** The applied index at which the unapplied entries were last checked. */
  #checkedAtIndex: LogIndex | undefined;
  #mayActFromMs: number | null = null;
  #mayAct = false;
  #hasRunAloneOrder = false;

  constructor(consensus: Consensus, replica: Replica, journal: JournalPort) {
    this.exclusion = new Exclusion(journal);
    this.#consensus = consensus;
    this.#replica = replica;
    this.#earlierRunIndex = consensus.node.lastIndex;
  }

  /**
   * Whether the host may act alone, as of the last tick. A suspected removal from the cluster blocks that unless an
   * operator has ordered it, and a certain one always does.
   */
  get mayAct(): boolean {
    return ((this.#mayAct && !this.exclusion.isSuspected) || this.#hasRunAloneOrder) && !this.exclusion.forbidsStarts;
  }

  /** Whether an operator has declared the other hosts to be off, so that this host may give itself a lease. */
  get isOrdered(): boolean {
    return this.#hasRunAloneOrder && !this.exclusion.forbidsStarts;
  }

  /**
   * Handles an operator's order to run alone, which holds until the host has a leader. Also handles the inputs
   * `refused` and `excluded`, which suggest that the cluster has removed this host.
   */
  handle(input: Extract<LoopInput, { type: 'runAlone' | 'refused' | 'excluded' }>, nowMs: number): void {
    if (input.type === 'runAlone') this.#hasRunAloneOrder = true;
    else if (input.type === 'excluded') this.exclusion.superseded();
    else this.exclusion.refused(input.id, this.#replica.state, this.#consensus.applied.confState, nowMs);
  }

  /** Call this while the host has a leader, which may give its VMs to others again. */
  leaderFound(): void {
    this.#hasRunAloneOrder = false;
  }

  /**
   * Call this on every tick. After its start, an agent behind a relay waits longer: it pauses longer between two
   * attempts to connect, so it may learn of its removal later.
   */
  tick(isCurrent: boolean, isRelayed: boolean, nowMs: number): void {
    if (isCurrent) {
      this.#mayActFromMs = nowMs + ALONE_MS.later;
      this.exclusion.clear();
    }
    this.#mayActFromMs ??=
      nowMs + ALONE_MS.afterStart + (isRelayed ? this.#replica.state.hostCount * BACKOFF_PER_HOST_MS.last : 0);
    this.#mayAct = nowMs >= this.#mayActFromMs && this.#hasAllActedOnEntries();
    if (this.#mayAct && !this.#hasRunAloneOrder) this.exclusion.warn(this.#replica.state);
  }

  /** Whether the applied state has every entry that an earlier run may have acted on, apart from harmless ones. */
  #hasAllActedOnEntries(): boolean {
    const { index } = this.#consensus.applied;
    if (this.#earlierRunIndex > index && this.#checkedAtIndex !== index) {
      this.#checkedAtIndex = index;
      if (this.#consensus.unapplied(this.#earlierRunIndex).every((entry) => this.#isHarmless(entry)))
        this.#earlierRunIndex = 0;
    }
    return this.#earlierRunIndex <= index;
  }

  #isHarmless(entry: Entry): boolean {
    if (entry.type === 'confChange') return false;
    if (entry.data.length === 0) return true;
    const command = this.#replica.readable(entry.data)?.command;
    return command !== undefined && HARMLESS_COMMANDS.has(command.type);
  }
}
