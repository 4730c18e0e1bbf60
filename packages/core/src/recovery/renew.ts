/**
 * Turns the state of a cluster into the first state of its successor: the same objects under a new identity, with a
 * single voter. All other hosts are lost until they join again. They keep their ids, and so their VMs.
 */

import { ERROR_CODES, N3xError } from '../base/errors.ts';
import { NONE } from '../base/none.ts';
import { activeJobs } from '../machine/backup/queue.ts';
import { pauseFollows } from '../machine/follow/follow.ts';
import { putRescued, type RescuedSecrets } from '../machine/secret/wraps.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { Transaction } from '../machine/state/transaction.ts';
import { type Cluster, PAUSED_TEXT, RECOVERIES_MAX, type Recovery } from '../model/cluster/cluster.ts';
import type { Host } from '../model/host/host.ts';
import { restartLimits } from '../model/host/restart-lease.ts';
import type { Restarting } from '../model/host/restarting.ts';
import type { SnapshotMeta, Term } from '../raft/types.ts';
import { fitOnto } from './one-host.ts';
import { adoptTarget, giveUpHosts, imageNotes, type RepositorySource } from './total-loss.ts';

/**
 * Distance between the last index of the old cluster and the first index of the successor. If the old cluster did more
 * after the state was saved, it used indexes in this gap. So its epochs, fencing tokens and watch positions can never
 * be confused with the successor's. At a thousand entries per second the gap lasts eleven days.
 */
export const INDEX_GAP = 1_000_000_000;

/** A gap like {@link INDEX_GAP} for VM ordinals, from which MACs, vsock CIDs and interface names are derived. */
export const VM_ORDINAL_GAP = 10_000;

/** The host that continues as the only voter. */
export type Successor =
  /** A member. Its record is kept. */
  | { readonly type: 'member'; readonly hostId: number }
  /** A new host. It replaces the host of the same name, if there is one. */
  | { readonly type: 'new'; readonly host: NewHost };

/** What a new host says about itself. */
export type NewHost = Omit<
  Host,
  'kind' | 'id' | 'generation' | 'modifiedIndex' | 'createdAtMs' | 'membership' | 'reachable' | 'reachableSinceMs'
>;

/** All hosts are lost, and the state comes from a repository. They are removed instead of waited for. */
export interface TotalLoss {
  readonly source: RepositorySource;
  /** The id of the state in that repository. */
  readonly state: string;
  /** Whether the new host has the disks of the former host of the same name, and so replaces that host. */
  readonly keepsPlace: boolean;
  /** Whether all VMs must run on the new host, so that settings which keep them off it are dropped. */
  readonly isAlone: boolean;
}

/** How the successor starts. */
export interface RenewOptions {
  /** 32 random hex digits for the successor. */
  readonly clusterId: string;
  readonly cause: Recovery['cause'];
  /** Wall clock, ms since 1970. */
  readonly atMs: number;
  /** Index of the last entry in the state. */
  readonly lastIndex: number;
  /** Higher than every known term of the old cluster. */
  readonly term: Term;
  readonly successor: Successor;
  /** VMs on the successor's host that must not start automatically, each with the reason. */
  readonly keepStopped?: ReadonlyMap<string, string>;
  /** Secrets whose keys were wrapped for the successor's host, so that it can open them. */
  readonly secrets?: RescuedSecrets | undefined;
  readonly totalLoss?: TotalLoss;
  /** Least time in ms for which the VMs of the other hosts do not fail over, because those are about to join. */
  readonly returnMs?: number;
}

/** The first Raft snapshot of the successor. */
export interface Renewed {
  readonly hostId: number;
  readonly meta: SnapshotMeta;
  readonly records: readonly (readonly [string, Uint8Array])[];
  /** After a total loss: what does not come back. */
  readonly notes: readonly string[];
}

/**
 * Turns `state` into the successor's first state. Throws `N3X_REFUSED` when it has no cluster, or does not know the
 * member.
 */
export function renew(state: ClusterState, options: RenewOptions): Renewed {
  const { cluster } = state;
  if (cluster === undefined) throw new N3xError(ERROR_CODES.refused, 'the stored data contains no cluster');
  const index = Math.max(state.index, options.lastIndex) + INDEX_GAP;
  state.advance(index);
  const tx = new Transaction(state, index, options.atMs);
  // All hosts of the new cluster begin with this state, so none differs from the others any more.
  for (const { divergence, ...host } of [...state.hosts()]) if (divergence !== undefined) tx.put(host);
  const { successor, totalLoss } = options;
  const notes: string[] = [];
  if (totalLoss !== undefined && successor.type === 'new') {
    const former = totalLoss.keepsPlace ? state.hostByName(successor.host.name) : undefined;
    notes.push(...giveUpHosts(tx, { ...successor.host, id: former?.id ?? NONE }));
  }
  const successorHost = putSuccessor(tx, state.cluster ?? cluster, options);
  if (totalLoss?.isAlone) notes.push(...fitOnto(tx, successorHost));
  const lost = markOthersLost(tx, successorHost, options.returnMs ?? 0);
  // The lost entries may have moved any VM to any host.
  if (lost.length > 0) for (const host of [...state.hosts()]) tx.put({ ...host, awaited: true });
  if (successor.type === 'new') forgetVolumeReports(tx, successorHost);
  keepStopped(tx, successorHost, options.keepStopped ?? new Map());
  notes.push(...pauseFollows(tx));
  if (options.secrets !== undefined) putRescued(tx, successorHost, options.secrets);
  // Join tokens name the old cluster, and by now anybody could have one.
  for (const token of [...state.table('token').all()]) tx.delete(token);
  const backupSource = totalLoss && { target: adoptTarget(tx, totalLoss.source), state: totalLoss.state };
  if (totalLoss !== undefined) notes.push(...imageNotes(state));
  if (options.cause === 'restored') notes.push(...pause(tx));
  tx.put(renewedCluster(state.cluster ?? cluster, backupSource, index, options));
  const what = options.cause === 'restored' ? 'restored from a backup' : 'recovered after the loss of its quorum';
  const lostHostsText = lost.length === 0 ? '' : `; lost until they join again: ${lost.join(', ')}`;
  const message = `${what} on ${successorHost.name}, as of index ${options.lastIndex} of cluster ${cluster.id}${lostHostsText}`;
  tx.event({ kind: 'cluster', name: cluster.name }, 'ClusterRecovered', message, 'warning');
  tx.finish();
  const confState = {
    voters: [successorHost.id],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  };
  return {
    hostId: successorHost.id,
    meta: { index, term: options.term, confState },
    records: [...state.records()],
    notes,
  };
}

/**
 * Pauses the work on backup targets and channels, if there is any. A restore may be a drill, while the original cluster
 * still uses them. Returns the note.
 */
function pause(tx: Transaction): string[] {
  const { state } = tx;
  // The successor may get the id of the host that had these tasks.
  for (const { sending, ...channel } of [...state.table('channel').all()]) if (sending !== undefined) tx.put(channel);
  const prunes = activeJobs(state).filter(({ type }) => type === 'prune');
  for (const job of prunes) tx.delete(job);
  const isUntidy = prunes.length > 0 || [...state.table('backuptarget').all()].some(({ untidy }) => untidy);
  const hasWork = isUntidy || state.table('backupschedule').size + state.table('channel').size > 0;
  if (!hasWork || state.cluster === undefined) return [];
  tx.put({ ...state.cluster, settings: { ...state.cluster.settings, paused: true } });
  return [PAUSED_TEXT];
}

/** Returns the cluster's record with its new id, the gap in VM ordinals, and an entry for this recovery. */
function renewedCluster(
  cluster: Cluster,
  from: Pick<Recovery, 'target' | 'state'> | undefined,
  index: number,
  options: RenewOptions,
): Cluster {
  const { clusterId, cause, atMs, lastIndex } = options;
  const recovery: Recovery = { fromClusterId: cluster.id, atMs, cause, lastIndex, index, ...from };
  return {
    ...cluster,
    id: clusterId,
    nextVmOrdinal: cluster.nextVmOrdinal + VM_ORDINAL_GAP,
    recoveries: [...(cluster.recoveries ?? []), recovery].slice(-RECOVERIES_MAX),
  };
}

/** Stores the successor's host as a reachable voter, and returns its record. */
function putSuccessor(tx: Transaction, cluster: Cluster, { successor, atMs }: RenewOptions): Host {
  const reachableVoter = { membership: 'voter', reachable: true, reachableSinceMs: atMs } as const;
  if (successor.type === 'member') {
    const host = tx.state.host(successor.hostId);
    if (host === undefined || host.removed === 'compromised') {
      throw new N3xError(ERROR_CODES.refused, 'this host had been removed from the cluster: recover on another one');
    }
    const { removed: _, inOutage: __, ...kept } = host;
    return tx.put({ ...kept, ...reachableVoter, settings: { ...host.settings, role: votingRole(host) } });
  }
  const { host } = successor;
  const known = tx.state.hostByName(host.name);
  const { vcpuOvercommit } = cluster.settings;
  const id = known?.id ?? cluster.nextHostId;
  if (known === undefined) tx.put({ ...cluster, nextHostId: id + 1 });
  const settings = { ...host.settings, role: votingRole(host) };
  const base = { kind: 'host', id, generation: 1, modifiedIndex: tx.index, createdAtMs: atMs } as const;
  return tx.put({ ...(vcpuOvercommit && { vcpuOvercommit }), ...known, ...base, ...host, ...reachableVoter, settings });
}

/** The role of the only host. It must vote, whatever its configuration says. */
function votingRole({ settings }: Pick<Host, 'settings'>): Host['settings']['role'] {
  return settings.role === 'agent' ? 'server' : settings.role;
}

/** Marks all other hosts as lost and unreachable. Returns their names. */
function markOthersLost(tx: Transaction, successorHost: Host, returnMs: number): string[] {
  const lost: string[] = [];
  for (const { inOutage: _, ...host } of [...tx.state.hosts()]) {
    if (host.id === successorHost.id) continue;
    lost.push(host.name);
    if (host.membership === 'lost') continue;
    // A host that was leaving is still leaving.
    const membership = host.membership === 'leaving' ? 'leaving' : 'lost';
    const restarting = assumedRestartLease(tx, host, returnMs);
    const lease = restarting === undefined ? {} : { restarting };
    tx.put({ ...host, ...lease, membership, reachable: false, reachableSinceMs: tx.atMs });
  }
  return lost;
}

/**
 * Returns the restart lease to assume for a lost host, because the unknown part of the old log may have granted it one.
 * Such a lease lets a host's fenced VMs keep running during a restart of n3xd.
 */
function assumedRestartLease(tx: Transaction, { restarting }: Host, returnMs: number): Restarting | undefined {
  const limits = restartLimits(tx.state.cluster?.settings);
  if (limits === undefined) return restarting;
  const waitMs = Math.max(limits.waitMs, restarting?.waitMs ?? 0, returnMs);
  return { index: tx.index, sinceMs: tx.atMs, holdMs: limits.holdMs, waitMs };
}

/**
 * Clears the reported usage of the host's volumes, so that they count as unseen until it reports them. A new machine
 * may lack the volumes of the host that it replaces.
 */
function forgetVolumeReports(tx: Transaction, successorHost: Host): void {
  for (const vm of [...tx.state.vmsOnHost(successorHost.id)]) {
    if (vm.volumes !== undefined) tx.put({ ...vm, volumes: vm.volumes.map(({ usedBytes: _, ...volume }) => volume) });
  }
}

/** Sets the power of the host's VMs in `reasons` to stopped, and records each reason as a warning event. */
function keepStopped(tx: Transaction, successorHost: Host, reasons: ReadonlyMap<string, string>): void {
  for (const vm of [...tx.state.vmsOnHost(successorHost.id)]) {
    const reason = reasons.get(vm.name);
    if (reason === undefined || vm.power === 'stopped' || vm.deleting) continue;
    tx.put({ ...vm, power: 'stopped', generation: vm.generation + 1 });
    tx.event({ kind: 'vm', name: vm.name }, 'HeldBack', reason, 'warning');
  }
}
