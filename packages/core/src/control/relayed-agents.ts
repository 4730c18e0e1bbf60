/** What a leader knows of agents from their relays. */

import type { Command } from '../machine/command.ts';
import { inForce } from '../machine/in-force.ts';
import { memo } from '../machine/state/memo.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host.ts';
import { leaseTimingOf } from '../model/lease-timing.ts';
import type { Vm } from '../model/vm.ts';
import { type LogIndex, NONE, type NodeId } from '../raft/types.ts';
import { CONTROL_OPTIONS } from './decision.ts';

/** Longest time in ms for which a leader waits for further agents: after the first report, or in an outage. */
const RETURN_MS = 180_000;
/** Longest gap in ms between two arrivals, per agent that has arrived. An agent may pause as long between two dials. */
const GAP_MS = 30;
/** Time in ms per host after the start of this daemon, during which agents may still be dialling it. */
const START_MS = 60;
/** A fleet has more agents than this many times `directHosts`. The servers of a smaller cluster may have room for all VMs. */
const FLEET_FACTOR = 4;
/** Shares of the agents that are heard at both ends of an outage. The silence is noticed before any of them counts as lost. */
const OUTAGE = { beginsAt: 0.1, endsAt: 0.2, silentMs: 2_500 };

const agentCount = memo((state) => [...state.hosts()].filter(({ settings }) => settings.role === 'agent').length);

/** The host that a command gives up, or none. */
function givenUp(command: Command): NodeId {
  if (command.type === 'rolloutControl') return command.step.type === 'skip' ? command.step.hostId : NONE;
  return command.type === 'vmFailover' || (command.type === 'hostReachable' && !command.reachable)
    ? command.hostId
    : NONE;
}

/** Whether no user has shut the host down, evacuated it or removed it. */
function isExpectedBack({ guestsOff, drain, membership }: Host): boolean {
  return guestsOff !== true && drain?.mode !== 'evacuate' && membership !== 'leaving' && membership !== 'lost';
}

/** The knowledge of one leader. Times are monotonic, in ms. */
export class RelayedAgents {
  /** How far each agent has applied the log. */
  readonly applied = new Map<NodeId, LogIndex>();
  /** When this daemon started. */
  startedMs: number | undefined;
  readonly #reportedMs = new Map<NodeId, number>();
  readonly #fleetAgents: number;
  #isFleet = false;
  /** When the present outage began. */
  #outageMs: number | undefined;
  #firstMs = 0;
  #waitsUntilMs = Number.NEGATIVE_INFINITY;

  /** `directHosts` is the option of the loop. */
  constructor(directHosts: number) {
    this.#fleetAgents = FLEET_FACTOR * directHosts;
  }

  reported(id: NodeId, applied: LogIndex, nowMs: number): void {
    this.#reportedMs.set(id, nowMs);
    if (!this.applied.has(id)) {
      const mayBeginReturn = this.#outageMs !== undefined && nowMs >= this.#waitsUntilMs;
      if (this.applied.size === 0 || mayBeginReturn) this.#firstMs = nowMs;
      // If agents keep arriving, the servers are busy with handshakes, and a short gap does not mean that all are back.
      const arrivingMs = nowMs < this.#waitsUntilMs ? nowMs - this.#firstMs : 0;
      const gapMs = Math.max(CONTROL_OPTIONS.lostAfterMs, Math.min(arrivingMs, this.applied.size * GAP_MS));
      this.#waitsUntilMs = Math.min(nowMs + gapMs, this.#firstMs + RETURN_MS);
    }
    this.applied.set(id, applied);
  }

  /**
   * Call this before each pass. If nearly all agents of a fleet are silent, the servers' own link is the likely cause. A
   * failover would then restart every VM, on the first few hosts that return.
   */
  look(state: ClusterState, nowMs: number): void {
    this.#isFleet = state.hostCount > this.#fleetAgents && inForce(state, 6) && agentCount(state) > this.#fleetAgents;
    if (!this.#isFleet) this.#outageMs = undefined;
    else if (this.#outageMs === undefined) this.#findOutage(state, nowMs);
    else if (this.applied.size > OUTAGE.endsAt * agentCount(state)) this.#outageMs = undefined;
  }

  #findOutage(state: ClusterState, nowMs: number): void {
    const sinceMs = nowMs - Math.min(OUTAGE.silentMs, leaseTimingOf(state.cluster?.settings).ttlMs / 2);
    let heard = 0;
    for (const ms of this.#reportedMs.values()) if (ms >= sinceMs) heard++;
    if (heard > OUTAGE.beginsAt * agentCount(state)) return;
    this.#outageMs = nowMs;
    // Those that were heard last may be cut off too.
    this.applied.clear();
  }

  /**
   * Whether a command would give up an agent that may still be on its way. After a restart of the servers, hundreds of
   * agents need longer than a lease to connect. So the leader gives up none of them soon after its start, or while
   * others are still arriving. In an outage they count as unreachable, but keep their VMs and their turns.
   */
  isTooEarly(state: ClusterState, command: Command, nowMs: number): boolean {
    if (command.type === 'vmUseReplica') return this.awaitsHost(state, state.vm(command.name), nowMs);
    const host = state.host(givenUp(command));
    if (host?.settings.role !== 'agent') return false;
    // The handshakes of others can delay an agent that has arrived.
    if (nowMs < this.#waitsUntilMs) return true;
    if (this.applied.has(host.id)) return false;
    if (nowMs - (this.startedMs ?? Number.NEGATIVE_INFINITY) < state.hostCount * START_MS) return true;
    const isOutage = this.#outageMs !== undefined && nowMs - this.#outageMs < RETURN_MS;
    return isOutage && command.type !== 'hostReachable' && isExpectedBack(host);
  }

  /** Whether a VM that has lost its agent should get no other host yet, because the agents of a fleet are returning. */
  awaitsHost(state: ClusterState, vm: Vm | undefined, nowMs: number): boolean {
    if (!this.#isFleet || nowMs >= this.#waitsUntilMs) return false;
    const host = state.host(vm?.takenFrom?.hostId ?? NONE);
    return host?.settings.role === 'agent' && !host.reachable && isExpectedBack(host);
  }

  /** Call this when this host stops being leader. */
  clear(): void {
    this.applied.clear();
    this.#reportedMs.clear();
    this.#outageMs = undefined;
    this.#waitsUntilMs = Number.NEGATIVE_INFINITY;
  }
}
