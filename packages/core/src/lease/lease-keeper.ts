/**
 * The leader's side of leases. It grants them to hosts, and decides when a lease has surely expired, so that nothing
 * fenced runs there any more.
 *
 * It errs on the late side: a lease counts from when the last granted renewal was received, or from when this host
 * became leader, because an earlier leader may have granted leases until then. A renewal is granted only after a proof,
 * newer than the request, that this host is still leader. A host whose VMs are being failed over gets no grant.
 *
 * A "restart lease" is a longer lease for planned work, which a log entry grants. All times are in ms on the leader's
 * boot clock (the time since its boot).
 */

import { assert } from '../base/assert.ts';
import type { Command } from '../machine/command.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { awaitsBoot } from '../machine/vm/failover.ts';
import { graceSecondsOf } from '../machine/vm/grace.ts';
import { type Host, mayRunAlone } from '../model/host/host.ts';
import { resetWaitMs } from '../model/host/kernel-watchdog.ts';
import { holderLimitMs, leaderLimitMs, leaseTimingOf, renewEveryMs } from '../model/host/lease-timing.ts';
import { assignedAt } from '../model/vm/frozen.ts';
import { isFenced } from '../model/vm/vm.ts';
import type { LogIndex, NodeId, Term } from '../raft/types.ts';
import type { LeaseGrantMessage, LeaseRenewMessage } from '../wire/peer-message.ts';

/** A command that the leader proposes because a lease has run out; `key` names what it is about. */
export interface LeaseDecision {
  readonly type: 'command';
  readonly key: string;
  readonly command: Command;
}

/** Maximum number of VMs that are taken off lost hosts in one pass. */
const FAILOVERS_PER_PASS = 256;

/** A renewal that waits for proof of leadership. */
interface Renewal {
  readonly message: LeaseRenewMessage;
  readonly receivedMs: number;
  readonly isRelayed: boolean;
}

/** A grant and its recipient. */
export interface Grant {
  readonly to: NodeId;
  readonly message: LeaseGrantMessage;
}

/** Key of the decision to take a VM off a lost host. */
function failoverKey(hostId: NodeId, name: string): string {
  return `failover/${hostId}/${name}`;
}

/** Whether a host keeps its VMs, although its lease has expired. */
function keepsVms(host: Host, isAwaited: ((id: NodeId) => boolean) | undefined): boolean {
  return mayRunAlone(host) || isAwaited?.(host.id) === true;
}

/** Manages the leases while this host is leader. */
export class LeaseKeeper {
  /** When it became leader. Null until the clock is read again, because the last reading may be from before a stall. */
  #officeSinceMs: number | null = null;
  #isLeader = false;
  /** When this host last resumed after a stall. */
  #resumedMs = Number.NEGATIVE_INFINITY;
  #nowMs = 0;
  /** The latest renewal request of each host since the last batch. */
  #waitingRenewals = new Map<NodeId, Renewal>();
  /** Renewals whose proof is pending, and the term in which the proof is valid. */
  #proving: { readonly renewals: ReadonlyMap<NodeId, Renewal>; readonly term: Term } | null = null;
  /** For each host, when the last granted renewal was received. */
  readonly #renewedMs = new Map<NodeId, number>();
  /**
   * For each agent behind a relay whose lease has been renewed without a gap: the id of its daemon's run, and the end
   * of the log at its first grant.
   */
  readonly #unbrokenLeases = new Map<NodeId, { readonly bootId: string; readonly index: LogIndex }>();
  /** For each host, when it last had a restart lease. A VM's grace period counts from the end of that lease. */
  readonly #promisedMs = new Map<NodeId, number>();
  /** For each host, when it last was unreachable after the end of its lease. */
  readonly #lastUnreachableMs = new Map<NodeId, number>();
  /** For each host whose lease has ended: the applied index at that time, and when each later assignment was seen. */
  readonly #endedLeases = new Map<NodeId, { readonly index: LogIndex; readonly seenMs: Map<LogIndex, number> }>();
  /**
   * When this host learned of each restart lease, by the index of the entry that granted it. Null until the clock is
   * read again.
   */
  readonly #restartLeaseSinceMs = new Map<LogIndex, number | null>();
  /** The state, and its version of the hosts, from which the restart leases were last read. */
  #learned: { readonly state: ClusterState; readonly version: number } | undefined;

  /** Call this when this host becomes leader. */
  becomeLeader(): void {
    this.stopLeading();
    this.#isLeader = true;
  }

  /** Call this when this host stops being leader. */
  stopLeading(): void {
    this.#isLeader = false;
    this.#officeSinceMs = null;
    this.#waitingRenewals.clear();
    this.#proving = null;
    this.#renewedMs.clear();
    this.#unbrokenLeases.clear();
    this.#promisedMs.clear();
    this.#lastUnreachableMs.clear();
    this.#endedLeases.clear();
  }

  /**
   * Call this after this host has stalled. No host could renew meanwhile, so each gets one lease duration to catch up.
   */
  resumedAfterStall(): void {
    if (this.#isLeader) this.#resumedMs = this.#nowMs;
  }

  /** Sets the current time. */
  clock(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#isLeader) this.#officeSinceMs ??= nowMs;
    if (this.#restartLeaseSinceMs.size === 0) return;
    for (const [index, sinceMs] of this.#restartLeaseSinceMs)
      if (sinceMs === null) this.#restartLeaseSinceMs.set(index, nowMs);
  }

  /**
   * Call this when the state has changed, on followers too. It counts new restart leases from now, which is later than
   * the host's request. If each new leader started counting again, frequent elections would block the failover of a
   * dead host's VMs.
   */
  noteRestartLeases(state: ClusterState): void {
    if (this.#learned?.state === state && this.#learned.version === state.hostsVersion) return;
    this.#learned = { state, version: state.hostsVersion };
    const known = new Set([...state.hostIds('restarting')].flatMap((id) => state.host(id)?.restarting?.index ?? []));
    for (const index of this.#restartLeaseSinceMs.keys())
      if (!known.has(index)) this.#restartLeaseSinceMs.delete(index);
    for (const index of known) if (!this.#restartLeaseSinceMs.has(index)) this.#restartLeaseSinceMs.set(index, null);
  }

  /**
   * Accepts a renewal request from a host, possibly this one. The clock must have been set after the request arrived.
   */
  renewal(from: NodeId, message: LeaseRenewMessage, isRelayed = false): void {
    if (this.#isLeader) this.#waitingRenewals.set(from, { message, receivedMs: this.#nowMs, isRelayed });
  }

  /** Whether the caller should now prove that this host is leader in `term`. A true result counts as started. */
  wantsProof(term: Term): boolean {
    if (this.#proving !== null || this.#waitingRenewals.size === 0) return false;
    assert(this.#isLeader, 'only a leader has renewals to grant');
    this.#proving = { renewals: this.#waitingRenewals, term };
    this.#waitingRenewals = new Map();
    return true;
  }

  /** Leadership was not confirmed; hosts will retry. */
  notProved(): void {
    this.#proving = null;
  }

  /**
   * Confirms that this host was the leader of `term` at some time after the proof was started. Returns the grants to
   * send. `lastIndex` is the current end of its log. `inFlight` holds the keys of decisions that are not applied yet.
   */
  proved(state: ClusterState, term: Term, lastIndex: LogIndex, inFlight: ReadonlySet<string>): Grant[] {
    const proving = this.#proving;
    this.#proving = null;
    if (proving === null || proving.term !== term || !this.#isLeader) return [];
    const timing = leaseTimingOf(state.cluster?.settings);
    assert(holderLimitMs(timing) < leaderLimitMs(timing), 'a lease ends on its host before it ends on the leader');
    const grants: Grant[] = [];
    for (const [to, { message, receivedMs, isRelayed }] of proving.renewals) {
      const host = state.host(to);
      // Grant nothing to a host that is leaving the cluster, or that the cluster was recovered without (`lost`).
      if (host === undefined || host.membership === 'leaving' || host.membership === 'lost') continue;
      if (isFailingOver(to, inFlight)) continue;
      this.#renewedMs.set(to, receivedMs);
      this.#endedLeases.delete(to);
      const { bootId, sequence } = message;
      const index = this.#neededIndex(to, isRelayed ? bootId : undefined, lastIndex);
      const durationMs = holderLimitMs(timing);
      const renewMs = renewEveryMs(timing);
      grants.push({ to, message: { type: 'leaseGrant', bootId, sequence, index, durationMs, renewMs } });
    }
    return grants;
  }

  /**
   * Returns how far a host must have applied the log before it uses a grant, so that it knows of every VM that was
   * taken from it. Normally that is the end of the log. But no VM is taken while a lease holds, so a relayed agent
   * (`bootId` is set) can renew without a gap while it lags behind.
   */
  #neededIndex(hostId: NodeId, bootId: string | undefined, lastIndex: LogIndex): LogIndex {
    const first = this.#unbrokenLeases.get(hostId);
    if (first !== undefined && first.bootId === bootId) return first.index;
    if (bootId !== undefined) this.#unbrokenLeases.set(hostId, { bootId, index: lastIndex });
    return lastIndex;
  }

  /** When the lease of a host has surely expired, unless it is renewed; null while that is unknown. */
  endsMs(state: ClusterState, hostId: NodeId): number | null {
    if (this.#officeSinceMs === null) return null;
    const { cluster } = state;
    // An earlier setting may have allowed longer leases, which may still be running.
    const limitMs = Math.max(leaderLimitMs(leaseTimingOf(cluster?.settings)), cluster?.longestLeaseMs ?? 0);
    return Math.max(this.#renewedMs.get(hostId) ?? 0, this.#officeSinceMs) + limitMs;
  }

  /**
   * Returns the commands that end overdue restart leases, and that fail over the VMs of hosts whose lease has expired.
   * A host for which `isAwaited` is true keeps its VMs.
   */
  plan(state: ClusterState, term: Term, isAwaited?: (id: NodeId) => boolean): LeaseDecision[] {
    const decisions: LeaseDecision[] = this.#planRestarts(state);
    for (const host of state.hosts()) {
      const { id, restarting, reachable } = host;
      const endsMs = this.endsMs(state, id);
      if (restarting !== undefined) this.#promisedMs.set(id, this.#nowMs);
      this.#noteBreak(host, endsMs);
      if (endsMs === null || this.#nowMs < endsMs || restarting !== undefined) continue;
      const recentAssignments = this.#recentAssignments(state, id);
      if (!reachable) this.#lastUnreachableMs.set(id, this.#nowMs);
      else if (this.#hasJustReturned(state, id)) continue;
      if (keepsVms(host, isAwaited)) continue;
      // Count from the end of the host's last lease of either kind, plus the time that its kernel watchdog needs to
      // reset it.
      const fencedMs = Math.max(endsMs, this.#promisedMs.get(id) ?? 0) + resetWaitMs(state.cluster?.settings, host);
      for (const vm of state.vmsOnHost(id)) {
        const { name, uid, assignment, spec } = vm;
        if (assignment === null || !isFenced(spec) || decisions.length >= FAILOVERS_PER_PASS) continue;
        if (reachable && recentAssignments.has(assignedAt(vm))) continue;
        // A host that was shut down cleanly keeps the VMs whose newest data it has.
        if (awaitsBoot(vm, host)) continue;
        const graceSeconds = graceSecondsOf(vm, host);
        if (this.#nowMs < fencedMs + graceSeconds * 1000) continue;
        assert(this.#isLeader, 'only a leader takes VMs from a host');
        const command = {
          type: 'vmFailover',
          name,
          uid,
          hostId: id,
          epoch: assignment.epoch,
          term,
          graceSeconds,
        } as const;
        decisions.push({ type: 'command', key: failoverKey(id, name), command });
      }
    }
    return decisions;
  }

  /**
   * Ends a host's record of unbroken renewals once VMs may be taken from it: its lease has ended, or an operator says
   * that it is off.
   */
  #noteBreak({ id, drain }: Host, endsMs: number | null): void {
    if (drain?.isOff === true || this.#nowMs >= (endsMs ?? 0)) this.#unbrokenLeases.delete(id);
  }

  /**
   * Whether a host has been back for less than one lease duration, and so keeps its VMs. A returning host is assigned
   * its waiting VMs before it has renewed its lease, and needs time to renew. Otherwise the VMs would be taken and
   * given back endlessly, and each failover would block its next grant. After a stall of the leader, all hosts count as
   * just returned.
   */
  #hasJustReturned(state: ClusterState, hostId: NodeId): boolean {
    const awayMs = Math.max(this.#lastUnreachableMs.get(hostId) ?? this.#resumedMs, this.#resumedMs);
    return this.#nowMs < awayMs + leaderLimitMs(leaseTimingOf(state.cluster?.settings));
  }

  /**
   * Returns the log indexes of the assignments that a host got after its lease ended, less than one lease duration ago.
   * A host that can send but not receive counts as reachable, so it immediately gets its VMs back. Failing them over
   * each time would fill the log.
   */
  #recentAssignments(state: ClusterState, hostId: NodeId): ReadonlySet<LogIndex> {
    const { index, seenMs: before } = this.#endedLeases.get(hostId) ?? { index: state.index, seenMs: undefined };
    const seenMs = new Map<LogIndex, number>();
    for (const vm of state.vmsOnHost(hostId)) {
      const epoch = assignedAt(vm);
      if (epoch > index) seenMs.set(epoch, before?.get(epoch) ?? this.#nowMs);
    }
    this.#endedLeases.set(hostId, { index, seenMs });
    const limitMs = leaderLimitMs(leaseTimingOf(state.cluster?.settings));
    return new Set([...seenMs].flatMap(([epoch, sinceMs]) => (this.#nowMs < sinceMs + limitMs ? [epoch] : [])));
  }

  /** Returns the commands that end the restart leases that have run out, whichever leader granted them. */
  #planRestarts(state: ClusterState): LeaseDecision[] {
    if (!this.#isLeader) return [];
    const decisions: LeaseDecision[] = [];
    for (const { id, restarting } of state.hosts()) {
      if (restarting === undefined) continue;
      const { index, waitMs } = restarting;
      const sinceMs = this.#restartLeaseSinceMs.get(index) ?? null;
      if (sinceMs === null || this.#nowMs < sinceMs + waitMs) continue;
      const command = { type: 'hostRestartOver', hostId: id, index, cause: 'overdue' } as const;
      decisions.push({ type: 'command', key: `restartOver/${id}`, command });
    }
    return decisions;
  }
}

/** Whether VMs are being taken off a host. */
function isFailingOver(hostId: NodeId, inFlight: ReadonlySet<string>): boolean {
  const prefix = failoverKey(hostId, '');
  for (const key of inFlight) if (key.startsWith(prefix)) return true;
  return false;
}
