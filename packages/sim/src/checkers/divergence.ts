/**
 * Checks the cluster's comparison of its hosts' states. It must name the hosts whose state the simulator has corrupted,
 * and no others.
 */
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Cluster } from '@n3x/core/model/cluster/cluster';
import type { NodeId } from '@n3x/core/raft/types';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const NO_FALSE_ALARM = rule('no-false-divergence', {
  summary: 'a comparison of states blames no host whose state is right',
  promise: 'A comparison names only hosts whose state is wrong.',
  broken: 'The leader compared different indexes, or trusted the wrong hosts. Look at what each host had applied.',
  shows: ['entries', 'applies'],
});

export const DIVERGENCE_NAMED = rule('divergence-named', {
  summary: 'without other faults, a host with a changed record is named within a minute',
  promise: 'The cluster finds a host whose state differs.',
  broken: 'The host did not learn the index, or its hash did not reach the leader. Look at the renewals of its lease.',
  shows: ['entries', 'applies'],
});

export const RESYNC_DURABLE = rule('resync-durable', {
  summary: 'a host reports a fresh state only when its disk has it',
  promise: 'A fresh state survives a power cut once its host has reported it.',
  broken: 'The report came before the end of the write. Look at the last entries about that host.',
  shows: ['entries', 'applies'],
});

/**
 * Returns the cluster record with a planted corruption. No decision depends on that field, and no command repairs it.
 */
export function withCorruption(cluster: Cluster): Cluster {
  return { ...cluster, createdAtMs: -1 };
}

/** Whether the record has the planted corruption. */
export function hasCorruption(cluster: Cluster | undefined): boolean {
  return cluster?.createdAtMs === -1;
}

/** Checks every finding of a comparison, in all workloads. */
export class DivergenceChecker {
  /** Hosts that have ever had the corruption. A snapshot can spread it, even to a majority. */
  readonly #corruptedHosts = new Set<NodeId>();

  settled({ id, loop }: ObservedHost): void {
    if (hasCorruption(loop?.state.cluster)) this.#corruptedHosts.add(id);
  }

  /** Checks that the result of a comparison blames no host whose state was never corrupted. */
  applied(command: Command, state: ClusterState): void {
    if (command.type !== 'hostStatesCompared') return;
    const { witnessIds, differingIds, index } = command;
    const wasCorrupted = (id: NodeId): boolean => this.#corruptedHosts.has(id);
    const servers = [...state.hosts()].filter(({ settings }) => settings.role !== 'agent').map(({ id }) => id);
    // Witnesses are the hosts whose state counts as the reference. A correct host may be named in two cases. Either
    // there are no witnesses, and the finding only says that corrupted and correct states disagree. Or the corruption
    // has spread to all witnesses.
    const isDispute =
      witnessIds.length === 0 && (servers.length > 1 ? servers : [...this.#corruptedHosts]).some(wasCorrupted);
    const hasSpread = witnessIds.length >= Math.min(2, servers.length) && witnessIds.every(wasCorrupted);
    const innocent = differingIds.find((id) => !wasCorrupted(id));
    if (innocent === undefined || isDispute || hasSpread) return;
    throw new Violation(
      NO_FALSE_ALARM,
      `${state.host(innocent)?.name} is blamed for a correct state at index ${index}`,
    );
  }
}
