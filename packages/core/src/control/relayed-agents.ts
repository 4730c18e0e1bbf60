/** What a leader knows of agents from their relays. */

import type { Command } from '../machine/command.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';
import { CONTROL_OPTIONS } from './decision.ts';

/** Longest time in ms after the first report for which a leader waits for further agents. */
const RETURN_MS = 180_000;
/** Longest gap in ms between two arrivals, per agent that has arrived. An agent may pause as long between two dials. */
const GAP_MS = 30;
/** Time in ms per host after the start of this daemon, during which agents may still be dialling it. */
const START_MS = 60;

/** The knowledge of one leader. Times are monotonic, in ms. */
export class RelayedAgents {
  /** How far each agent has applied the log. */
  readonly applied = new Map<NodeId, LogIndex>();
  /** When this daemon started. */
  startedMs: number | undefined;
  #firstMs = 0;
  #waitsUntilMs = Number.NEGATIVE_INFINITY;

  reported(id: NodeId, applied: LogIndex, nowMs: number): void {
    if (this.applied.size === 0) this.#firstMs = nowMs;
    if (!this.applied.has(id)) {
      // If agents keep arriving, the servers are busy with handshakes, and a short gap does not mean that all are back.
      const arrivingMs = nowMs < this.#waitsUntilMs ? nowMs - this.#firstMs : 0;
      const gapMs = Math.max(CONTROL_OPTIONS.lostAfterMs, Math.min(arrivingMs, this.applied.size * GAP_MS));
      this.#waitsUntilMs = Math.min(nowMs + gapMs, this.#firstMs + RETURN_MS);
    }
    this.applied.set(id, applied);
  }

  /**
   * Whether a command would give up an agent that may still be on its way. After a restart of the servers, hundreds of
   * agents need longer than a lease to connect. So the leader gives up none of them soon after its start, or while
   * others are still arriving.
   */
  isTooEarly(state: ClusterState, command: Command, nowMs: number): boolean {
    const givesUp = command.type === 'vmFailover' || (command.type === 'hostReachable' && !command.reachable);
    if (!givesUp || state.host(command.hostId)?.settings.role !== 'agent') return false;
    const isNew = nowMs - (this.startedMs ?? Number.NEGATIVE_INFINITY) < state.hostCount * START_MS;
    // The handshakes of others can delay an agent that has arrived.
    return nowMs < this.#waitsUntilMs || (isNew && !this.applied.has(command.hostId));
  }

  /** Call this when this host stops being leader. */
  clear(): void {
    this.applied.clear();
    this.#waitsUntilMs = Number.NEGATIVE_INFINITY;
  }
}
