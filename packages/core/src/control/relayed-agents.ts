/**
 * Tracks the agents that the leader hears of only through relays, and delays failovers during an outage. An outage
 * means that most agents are silent at once. A fleet is a cluster with more agents than `directHosts`, the size up to
 * which agents follow the leader directly.
 */

import type { Command } from '../machine/command.ts';
import { agentsOf, isExpectedBack } from '../machine/host/agents.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { isOutage, outageWaitSeconds } from '../model/cluster/outage.ts';
import { leaseTimingOf } from '../model/host/lease-timing.ts';
import type { Vm } from '../model/vm/vm.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';
import { CONTROL_OPTIONS } from './decision.ts';
import type { UnreachableSince } from './unreachable-since.ts';

/** Longest time in ms for which a leader waits for further agents after the first report. */
const ARRIVAL_WAIT_MAX_MS = 180_000;
/**
 * The leader waits for the next agent this many ms per agent that has already arrived. An agent may pause that long
 * between two attempts to connect.
 */
const GAP_PER_AGENT_MS = 30;
/** Additional wait in ms after a long outage, when the agents may be booting. */
const BOOT_GAP_MS = 30_000;
/** Time in ms per host after the start of this daemon, during which agents may still be dialling it. */
const STARTUP_PER_HOST_MS = 60;
/** Time in ms after which an agent counts as silent. That is before its lease ends. */
const SILENT_MS = 2_500;

function outageWaitMs(state: ClusterState): number {
  return outageWaitSeconds(state.cluster?.settings) * 1000;
}

/** What one leader knows about the agents behind relays. Times are monotonic, in ms. */
export class RelayedAgents {
  /**
   * How far each agent has applied the log. An agent has arrived once it has an entry here. An outage clears all
   * entries.
   */
  readonly applied = new Map<NodeId, LogIndex>();
  /** When this daemon started. */
  startedMs: number | undefined;
  readonly #reportedMs = new Map<NodeId, number>();
  readonly #directHosts: number;
  readonly #unreachable: Pick<UnreachableSince, 'of'>;
  /** The ids of all agents. Empty in a small cluster. */
  #agents: readonly NodeId[] = [];
  /** When the current outage began. Each new leader starts in an outage, until the first reports arrive. */
  #outageStartMs: number | undefined;
  /** When this leader last saw a long outage: one that has lasted at least `lostAfterMs`. */
  #longOutageMs: number | undefined;
  /**
   * When this host last found that it had been without a quorum for at least `lostAfterMs`. No leader could see an
   * outage at that time.
   */
  #leaderlessMs = Number.NEGATIVE_INFINITY;
  /** The term, and the time of the last long period without a quorum, as they were when this host last had a quorum. */
  #withQuorum = { term: 0, leaderlessMs: this.#leaderlessMs };
  /** When this leader's first pass ran. */
  #leadingSinceMs: number | undefined;
  /** When the first agent of the current wave of arrivals was reported. */
  #waveStartMs = 0;
  /** Until when the leader waits for further agents of the current wave. */
  #waitsUntilMs = Number.NEGATIVE_INFINITY;

  /**
   * `directHosts` is the option of the control loop with that name. `unreachable` tells since when a host has been
   * marked unreachable.
   */
  constructor(directHosts: number, unreachable: Pick<UnreachableSince, 'of'>) {
    this.#unreachable = unreachable;
    this.#directHosts = directHosts;
  }

  /** Records a relay's report on an agent. A newly arrived agent extends the wait for further agents. */
  reported(id: NodeId, applied: LogIndex, nowMs: number): void {
    this.#reportedMs.set(id, nowMs);
    if (!this.applied.has(id)) {
      // A new wave begins if the last wait is over, and at most a quarter of the agents has arrived.
      const mayBeginWave = isOutage(this.applied.size, this.#agents.length, 0) && nowMs >= this.#waitsUntilMs;
      if (this.applied.size === 0 || mayBeginWave) this.#waveStartMs = nowMs;
      // If agents keep arriving, the servers are busy with handshakes, and a short gap does not mean that all are back.
      const arrivingMs = nowMs < this.#waitsUntilMs ? nowMs - this.#waveStartMs : 0;
      const gapMs = Math.max(CONTROL_OPTIONS.lostAfterMs, Math.min(arrivingMs, this.applied.size * GAP_PER_AGENT_MS));
      this.#waitsUntilMs = Math.min(nowMs + gapMs, this.#waveStartMs + ARRIVAL_WAIT_MAX_MS);
    }
    this.applied.set(id, applied);
  }

  /** When a relay last reported an agent. */
  reportedAt(id: NodeId): number | undefined {
    return this.#reportedMs.get(id);
  }

  /** Tracks periods without a quorum. Call this on each tick, also on a follower. */
  watch(nowMs: number, noQuorumSinceMs: number | null, term: number): void {
    this.startedMs ??= nowMs;
    const sinceMs = Math.max(noQuorumSinceMs ?? nowMs, this.startedMs);
    if (nowMs - sinceMs >= CONTROL_OPTIONS.lostAfterMs) this.#leaderlessMs = nowMs;
    if (noQuorumSinceMs !== null) return;
    // If the term is unchanged, only this host was cut off, so forget the period without a quorum.
    if (term === this.#withQuorum.term) this.#leaderlessMs = this.#withQuorum.leaderlessMs;
    else this.#withQuorum = { term, leaderlessMs: this.#leaderlessMs };
  }

  /**
   * Detects the start and end of an outage. Call this before each pass. If most agents of a fleet are silent, the
   * likely cause is the servers' own link. A failover would then restart every VM on the first few hosts that return.
   */
  look(state: ClusterState, nowMs: number): void {
    this.#leadingSinceMs ??= nowMs;
    this.#agents = state.hostCount > this.#directHosts ? agentsOf(state) : [];
    const heardAfterMs = nowMs - Math.min(SILENT_MS, leaseTimingOf(state.cluster?.settings).ttlMs / 2);
    const waitMs = outageWaitMs(state);
    let expected = 0;
    let heard = 0;
    for (const id of this.#agents) {
      if (this.#lostMs(id, nowMs) < waitMs) expected++;
      if ((this.#reportedMs.get(id) ?? Number.NEGATIVE_INFINITY) >= heardAfterMs) heard++;
    }
    if (!isOutage(heard, expected, this.#directHosts)) this.#outageStartMs = undefined;
    else if (this.#outageStartMs === undefined) {
      this.#outageStartMs = nowMs;
      // All must arrive again. Even the last agents to report may be cut off.
      this.applied.clear();
    } else if (nowMs - this.#outageStartMs >= CONTROL_OPTIONS.lostAfterMs) this.#longOutageMs = nowMs;
    // In a fleet, a recent long period without a quorum counts as a long outage too.
    if (expected > this.#directHosts && nowMs - this.#leaderlessMs < waitMs)
      this.#longOutageMs = Math.max(this.#longOutageMs ?? 0, this.#leaderlessMs);
  }

  /** Returns how long an agent has been silent or unreachable. An election does not restart the count of the latter. */
  #lostMs(id: NodeId, nowMs: number): number {
    return (
      nowMs - Math.min(this.#reportedMs.get(id) ?? this.#leadingSinceMs ?? nowMs, this.#unreachable.of(id) ?? nowMs)
    );
  }

  /**
   * Whether an agent may still be reconnecting: soon after this daemon's start, or while other agents are still
   * arriving. After a restart of the servers, hundreds of agents need longer than a lease to connect.
   */
  #mayBeReconnecting(state: ClusterState, id: NodeId, nowMs: number): boolean {
    if (state.host(id)?.settings.role !== 'agent' || this.#lostMs(id, nowMs) >= 2 * ARRIVAL_WAIT_MAX_MS) return false;
    const isJustStarted = nowMs - (this.startedMs ?? Number.NEGATIVE_INFINITY) < state.hostCount * STARTUP_PER_HOST_MS;
    // The handshakes of others can delay an agent that has arrived.
    return nowMs < this.#waitsUntilMs || (isJustStarted && !this.applied.has(id));
  }

  /** Whether an agent is expected back, and has been lost for less than the cluster's wait after an outage. */
  #hasTimeLeft(state: ClusterState, id: NodeId, nowMs: number): boolean {
    return this.#lostMs(id, nowMs) < outageWaitMs(state) && isExpectedBack(state.host(id));
  }

  /** Whether an agent is still missing after a long outage, and has time left. The log records that for users and later leaders. */
  isInOutage(state: ClusterState, id: NodeId, nowMs: number): boolean {
    const isRecent = nowMs - (this.#longOutageMs ?? Number.NEGATIVE_INFINITY) < outageWaitMs(state);
    const isAffected = isRecent || state.host(id)?.inOutage === true;
    return isAffected && !this.applied.has(id) && this.#hasTimeLeft(state, id, nowMs);
  }

  /** Whether a host keeps its VMs for now, although it has no lease. */
  isAwaited(state: ClusterState, id: NodeId, nowMs: number): boolean {
    if (this.#outageStartMs !== undefined && this.#hasTimeLeft(state, id, nowMs)) return true;
    return this.isInOutage(state, id, nowMs) || this.#mayBeReconnecting(state, id, nowMs);
  }

  /**
   * Whether the outage is so new that it may still turn out short. Marking agents unreachable now would cost two log
   * entries for each.
   */
  #isOutageNew(id: NodeId, nowMs: number): boolean {
    return (
      this.#reportedMs.has(id) &&
      nowMs - (this.#outageStartMs ?? Number.NEGATIVE_INFINITY) < CONTROL_OPTIONS.lostAfterMs
    );
  }

  /**
   * Whether a command would give up on an agent too early. Once an outage has lasted a while, agents are still marked
   * unreachable.
   */
  isTooEarly(state: ClusterState, command: Command, nowMs: number): boolean {
    switch (command.type) {
      case 'hostReachable':
        return (
          !command.reachable &&
          (this.#isOutageNew(command.hostId, nowMs) || this.#mayBeReconnecting(state, command.hostId, nowMs))
        );
      case 'rolloutControl':
        return this.#isFleet && command.step.type === 'skip' && this.isAwaited(state, command.step.hostId, nowMs);
      case 'vmUseReplica':
        return this.awaitsHost(state, state.vm(command.name), nowMs);
      default:
        return false;
    }
  }

  get #isFleet(): boolean {
    return this.#agents.length > this.#directHosts;
  }

  /** Whether a VM that has lost its agent should get no other host yet, because the agents of a fleet are returning. */
  awaitsHost(state: ClusterState, vm: Vm | undefined, nowMs: number): boolean {
    const gapMs = this.#longOutageMs === undefined ? 0 : Math.min(BOOT_GAP_MS, outageWaitMs(state));
    if (!this.#isFleet || nowMs >= this.#waitsUntilMs + gapMs) return false;
    const host = state.host(vm?.takenFrom?.hostId);
    return host?.reachable === false && isExpectedBack(host);
  }

  /** Call this when this host stops being leader. */
  clear(): void {
    this.applied.clear();
    this.#reportedMs.clear();
    this.#outageStartMs = undefined;
    this.#longOutageMs = undefined;
    this.#leadingSinceMs = undefined;
    this.#waitsUntilMs = Number.NEGATIVE_INFINITY;
  }
}
