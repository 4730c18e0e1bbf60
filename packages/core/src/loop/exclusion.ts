/**
 * Detects that the others have removed this host from the cluster while it was unreachable. The evidence is a
 * "refusal": a member rejects this host's connection as that of a non-member.
 *
 * The host's VMs may run elsewhere by now, so one refusal holds back their start. Users are told only after consistent
 * answers, because a refusal can be wrong: a member may lack this host's new key, or run a released version of n3xd
 * that refuses hosts of whose join it has not heard.
 */
import type { ClusterState } from '../machine/state/state.ts';
import type { JournalPort } from '../ports/journal.ts';
import type { ConfState, NodeId } from '../raft/types.ts';
import { mayLead } from './peers.ts';

/** Time in ms for which members must keep refusing this host, without contradiction, before its removal is certain. */
const CERTAIN_MS = 3_000;

/** The message for a host that is no longer a member, with the next steps. */
export const TAKEN_OUT =
  'this host was removed from its cluster and no longer starts or stops VMs: run "n3xctl cluster leave" on it to make it forget the cluster, then join again with a new token';

const HELD_BACK_TEXT =
  'a member says that this host was removed, so it starts no VM without a quorum: bring the other hosts back, or run "n3xctl host run-alone" if they are all off';

/**
 * Whether host `id` may have joined after this state, so that the state cannot tell whether that host was removed.
 *
 * Ids only grow, so an id that the state has not given out yet shows that. A host that was lost in a recovery keeps its
 * id when it joins again, so it counts too, as long as its `reachableSinceMs` is the time of a recovery. If its attempt
 * to return has expired, that time is later.
 */
export function joinedLater(state: ClusterState, id: NodeId): boolean {
  const { nextHostId = 0, recoveries = [] } = state.cluster ?? {};
  const host = state.host(id);
  if (host?.membership !== 'lost' || host.removed !== undefined) return id >= nextHostId;
  return recoveries.some(({ atMs }) => atMs === host.reachableSinceMs);
}

/** The members' answers about this host since its state was last current. Times are monotonic. */
export class Exclusion {
  readonly #journal: JournalPort;
  /** The members that have an open connection to this host, and so accept it. */
  readonly #accepting = new Set<NodeId>();
  /** The first and the last refusal of each member since it last accepted this host. */
  readonly #refusals = new Map<NodeId, { readonly firstMs: number; readonly lastMs: number }>();
  /** The refusing members that may lead. */
  readonly #trusted = new Set<NodeId>();
  #voters: readonly NodeId[] = [];
  /** Since when this host has been refused while no member accepts it. */
  #refusedByAllSinceMs: number | null = null;
  #isCertain = false;
  #wasCertain = false;
  #isSuperseded = false;
  #hasWarned = false;

  constructor(journal: JournalPort) {
    this.#journal = journal;
  }

  /** Whether this host was removed. */
  get isCertain(): boolean {
    return this.#isCertain;
  }

  /**
   * Whether this host may have been removed. A confined agent's refusal counts only while no member accepts this host.
   */
  get isSuspected(): boolean {
    return this.#trusted.size > 0 || (this.#refusals.size > 0 && this.#accepting.size === 0);
  }

  /** Whether not even an operator's order lets this host start VMs. */
  get forbidsStarts(): boolean {
    return this.#wasCertain || this.#isSuperseded;
  }

  /** The connection to a member has opened, so that member accepts this host, or it has closed. */
  connected(id: NodeId, isOpen: boolean): void {
    if (!isOpen) {
      this.#accepting.delete(id);
      return;
    }
    this.#accepting.add(id);
    this.#refusals.delete(id);
    this.#trusted.delete(id);
    this.#refusedByAllSinceMs = null;
    this.#isCertain &&= this.#isRefusedByMajority;
  }

  /**
   * Records that a member has refused this host as a non-member. A majority of the voters overrules the members that
   * accept it, which may be behind or removed themselves.
   */
  refused(id: NodeId, state: ClusterState, conf: ConfState, nowMs: number): void {
    this.#voters = conf.voters;
    this.#refusals.set(id, { firstMs: this.#refusals.get(id)?.firstMs ?? nowMs, lastMs: nowMs });
    if (mayLead(state, conf, id)) this.#trusted.add(id);
    if (this.#isCertain) return;
    if (this.#accepting.size === 0) this.#refusedByAllSinceMs ??= nowMs;
    this.#isCertain = nowMs - (this.#refusedByAllSinceMs ?? nowMs) >= CERTAIN_MS || this.#isRefusedByMajority;
    if (!this.#isCertain) return;
    this.#wasCertain = true;
    this.#journal.log('error', 'cluster.takenOut', { cluster: state.cluster?.id, message: TAKEN_OUT });
  }

  /** Logs once why the host does not act alone. Call this while it otherwise would. */
  warn(state: ClusterState): void {
    if (this.#hasWarned || this.forbidsStarts || !this.isSuspected) return;
    this.#hasWarned = true;
    const refusedBy = [...this.#refusals.keys()].map((id) => state.host(id)?.name ?? id).join(', ');
    this.#journal.log('warn', 'cluster.refused', { refusedBy, message: HELD_BACK_TEXT });
  }

  /** The cluster was recovered without this host. A quorum of the former cluster does not change that. */
  superseded(): void {
    this.#isSuperseded = true;
  }

  /** Call this while the state is current. A majority has then confirmed a read, so the members that refused were wrong. */
  clear(): void {
    this.#wasCertain = false;
    this.#hasWarned = false;
    if (this.#refusals.size === 0) return;
    this.#refusals.clear();
    this.#trusted.clear();
    this.#refusedByAllSinceMs = null;
    this.#isCertain = false;
  }

  /** Whether a majority of the voters has kept refusing this host for `CERTAIN_MS`. */
  get #isRefusedByMajority(): boolean {
    const refusals = this.#voters.flatMap((id) => this.#refusals.get(id) ?? []);
    return 2 * refusals.filter(({ firstMs, lastMs }) => lastMs - firstMs >= CERTAIN_MS).length > this.#voters.length;
  }
}
