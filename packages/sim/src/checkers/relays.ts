/**
 * Checks relays. In a large cluster, the leader has no connections to agents, and does not replicate to them. A rollout
 * gives the agents time to reconnect to a server before it takes the next server out of service.
 */

import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { isTaken } from '@n3x/core/model/rollout/rollout-host';
import type { NodeId } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { World } from '../world/world.ts';

export const ROLLOUT_RELAYS = rule('S6 rollout-relays', {
  summary: 'agents get time to return to a server before a rollout takes the next one',
  broken: 'Two servers had their turns too close together. Look at the steps of the rollout.',
  shows: ['entries', 'applies'],
});

/** Minimum pause between two servers of a rollout, in ms per agent. It allows for the drift of the leader's clock. */
const PAUSE_PER_AGENT_MS = 80;

/** Watches who sends what to agents. */
export class RelayChecker implements WorldObserver {
  readonly counts = { feeds: 0, relayedSnapshots: 0, relayedLeases: 0, relayChanges: 0, forgedFeeds: 0 };
  /** The maximum number of hosts in a cluster that uses no relays. */
  readonly #directHosts: number;
  readonly #relayOf = new Map<NodeId, NodeId>();
  readonly #settledAgents = new Set<NodeId>();
  /** The servers that a rollout has out of service now. */
  readonly #takenServers = new Set<NodeId>();
  /** When the last of them came back. */
  #returnedMs = Number.NEGATIVE_INFINITY;

  constructor(directHosts: number) {
    this.#directHosts = directHosts;
  }

  sending(host: ObservedHost, to: NodeId, message: PeerMessage): void {
    if (message.type === 'feed') this.counts.feeds++;
    else if (message.type === 'grants') this.counts.relayedLeases += message.grants.length;
    else if (message.type === 'snapshotChunk' && message.isRelayed && message.last) this.counts.relayedSnapshots++;
    else if (message.type === 'subscribe' && message.beat > 0 && this.#relayOf.get(host.id) !== to) {
      this.#relayOf.set(host.id, to);
      this.counts.relayChanges++;
    }
  }

  /** Processes the changes of one entry, which has led to `state`. Throws `Violation`. */
  applied(changes: readonly ObjectChange[], state: ClusterState | undefined, nowMs: number): void {
    if (state === undefined) return;
    for (const { object } of changes) {
      if (object?.kind !== 'rollouthost') continue;
      const host = state.host(object.hostId);
      if (host === undefined || host.settings.role === 'agent') continue;
      if (!isTaken(object)) {
        if (this.#takenServers.delete(host.id) && host.reachable) this.#returnedMs = nowMs;
      } else if (!this.#takenServers.has(host.id)) {
        this.#takenServers.add(host.id);
        const agents = [...state.hosts()].filter(({ settings }) => settings.role === 'agent').length;
        const pauseMs = Math.round(nowMs - this.#returnedMs);
        // The pause is required only in a cluster with relays in which most hosts are agents.
        if (
          state.hostCount > this.#directHosts &&
          2 * agents > state.hostCount &&
          pauseMs < agents * PAUSE_PER_AGENT_MS
        )
          throw new Violation(
            ROLLOUT_RELAYS,
            `${host.name} begins ${pauseMs} ms after another server, with ${agents} agents`,
          );
      }
    }
  }

  /** Call this when the faults end. All agents must then settle again. */
  faultsEnded(): void {
    this.#settledAgents.clear();
  }

  /**
   * Describes an agent whose connections have not settled. Without faults, each agent ends up connected to a relay and
   * a spare, and uses the leader only if it must. Stalled links keep making agents switch, so each agent needs to reach
   * that state only once.
   */
  whyNotSettled({ leader, network }: World, state: ClusterState): string | undefined {
    if (leader === undefined || state.hostCount <= this.#directHosts) return undefined;
    const hosts = [...state.hosts()].filter(({ reachable }) => reachable);
    const servers = hosts.filter(({ settings }) => settings.role !== 'agent');
    // A cluster near the limit may lose its relays at any moment, so its agents need a link to whoever leads.
    const expectedLinks = state.hostCount <= 1.25 * this.#directHosts ? servers.length : Math.min(2, servers.length);
    let why: string | undefined;
    for (const { id, name } of hosts.filter((host) => !servers.includes(host))) {
      if (leader.loop?.raft.progress.has(id)) return `the leader replicates to agent ${name}`;
      if (this.#settledAgents.has(id)) continue;
      const links = hosts.filter((other) => network.isConnected(id, other.id) || network.isConnected(other.id, id));
      if (links.length !== expectedLinks) why = `agent ${name} has ${links.length} connections`;
      else if (servers.length > expectedLinks && links.some((other) => other.id === leader.id))
        why = `agent ${name} uses the leader`;
      else this.#settledAgents.add(id);
    }
    return why;
  }
}
