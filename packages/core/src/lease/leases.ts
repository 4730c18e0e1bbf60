/**
 * Leases: why a VM that may fail over never runs twice.
 *
 * 1. Each host asks the leader for a lease, four times per lease duration (`host-lease.ts`).
 * 2. The leader proves that it still leads, with a read that a majority confirms, and grants the earlier
 *    requests (`lease-keeper.ts`).
 * 3. The host counts the lease from when it asked, and arms its fencing watchdog for the end (`ports/fence.ts`). Until
 *    then it may run fenced VMs.
 * 4. The leader counts from when it received the request, and adds a margin for the error of the clocks. After that,
 *    no fenced guest executes on that host, and its VMs may start elsewhere (`machine/vm/failover.ts`).
 * 5. Before planned work a host gets a longer lease (`restart-lease.ts`, `planned-work.ts`).
 * 6. The only host of a cluster needs no fence (`single-host.ts`).
 *
 * The limits are in `model/host/lease-timing.ts`. This module joins both sides: the lease of this host and, while it is
 * leader, those of all hosts. A leader renews its own lease by the same rules.
 */

import { NONE } from '../base/none.ts';
import type { Command } from '../machine/command.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import { holderLimitMs, leaseTimingOf, renewEveryMs } from '../model/host/lease-timing.ts';
import type { RestartCause } from '../model/host/restarting.ts';
import { FROZEN } from '../model/vm/frozen.ts';
import { isFenced } from '../model/vm/vm.ts';
import type { FenceOutcome } from '../ports/fence.ts';
import type { Ports } from '../ports/ports.ts';
import type { LogIndex, NodeId, Term } from '../raft/types.ts';
import type { LeaseGrantMessage, LeaseMessage, LeaseRenewMessage } from '../wire/peer-message.ts';
import { HostLease, type LeaseState } from './host-lease.ts';
import { type LeaseDecision, LeaseKeeper } from './lease-keeper.ts';
import { longLeaseCause, needsLease } from './planned-work.ts';
import { RestartLease, type RestartLeaseState } from './restart-lease.ts';
import { SingleHost } from './single-host.ts';

/** A longer time in ms between two readings of the clock is a stall. */
const STALL_MS = 2_000;

/** What leases need to know of this host's part in the Raft group. */
export interface Leadership {
  readonly isLeader: boolean;
  readonly applied: { readonly index: LogIndex; readonly confState: { readonly voters: readonly NodeId[] } };
  /** Whether a write to this host's log has been waiting for long. */
  readonly isDiskSlow: boolean;
  readonly node: { readonly role: string; readonly term: Term; readonly lastIndex: LogIndex };
}

/** What leases need from their host. */
export interface LeaseParts extends Pick<Ports, 'fence' | 'journal'> {
  readonly leadership: Leadership;
  readonly send: Ports['transport']['send'];
  /** Asks a majority whether this host is still leader. A call of `proved` or `notProved` follows. */
  readonly proveLeadership: () => void;
  /** Proposes a command unless one with the same key is in progress. */
  readonly propose: (key: string, command: Command) => void;
  /** Whether only {@link Leases.renewNow} makes a renewal due. */
  readonly isPaced: () => boolean;
  /** Whether n3xd gets too little processor time. */
  readonly isOverloaded: () => boolean;
}

/** The options of the same names in `LoopOptions`. */
interface LeaseOptions {
  readonly hostId: NodeId;
  readonly bootId: string;
  readonly fencedUntilMs?: number;
}

/** The leases of one run of a host's daemon. */
export class Leases {
  readonly #hostId: NodeId;
  readonly #parts: LeaseParts;
  readonly #own: HostLease;
  readonly #keeper = new LeaseKeeper();
  readonly #restart: RestartLease;
  readonly #single: SingleHost;
  #nowMs = 0;
  #leader: NodeId = NONE;
  #isStateNew = true;
  #hasFencedVms = false;
  #lateGrants = 0;
  /** Why this host should hold a longer lease while its daemon keeps running, if it should. */
  #longLeaseCause: RestartCause | undefined;
  /** This host in the state of the last run. */
  #self: Host | undefined;

  constructor({ hostId, bootId, fencedUntilMs }: LeaseOptions, parts: LeaseParts) {
    this.#hostId = hostId;
    this.#parts = parts;
    this.#single = new SingleHost(fencedUntilMs);
    this.#own = new HostLease(bootId, this.#single.isEndless ? undefined : fencedUntilMs);
    this.#restart = new RestartLease(hostId, bootId);
  }

  /** Returns the lease's state for the workers. For `runsAlone`, see {@link run}. */
  view(state: ClusterState, runsAlone: boolean): LeaseState {
    const isShutDown = state.host(this.#hostId)?.shutdownIndex !== undefined && !runsAlone;
    const { untilMs, problem } = this.#own;
    return { nowMs: this.#nowMs, untilMs, problem, isShutDown, isBroken: this.#own.isBroken(this.#nowMs) };
  }

  /** The time of the last {@link clock}. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /** Whether this host had fenced VMs at the last run. */
  get isNeeded(): boolean {
    return this.#hasFencedVms;
  }

  /**
   * Whether a fenced VM of this host may outlast its lease, because the watchdog was armed without a deadline while
   * this was the only host.
   */
  isUnfenced(state: ClusterState): boolean {
    return this.#single.isEndless && (this.#nowMs < this.#own.untilMs || needsLease(state, this.#hostId));
  }

  /**
   * Whether two grants of this leader were late: they arrived after the next renewal was due. A quick grant resets the
   * count.
   */
  get areGrantsLate(): boolean {
    return this.#lateGrants >= 2;
  }

  /** Until this time, only an input brings work for this host's own lease. */
  get restsUntilMs(): number {
    const hasLongLease =
      this.#longLeaseCause !== undefined || this.#own.isInherited || this.#restart.isInUse(this.#self);
    if (hasLongLease || this.#isStateNew || this.areGrantsLate) return this.#nowMs;
    return Math.min(this.#own.nextRenewalMs, this.#hasFencedVms ? this.#own.untilMs : Number.POSITIVE_INFINITY);
  }

  /** On the leader: whether a host's lease is certain to last for so many more ms. */
  lasts(state: ClusterState, hostId: NodeId, forMs: number): boolean {
    return (this.#keeper.endsMs(state, hostId) ?? this.#nowMs) > this.#nowMs + forMs;
  }

  /** State of the lease for a planned restart. */
  get restart(): RestartLeaseState {
    return this.#restart.state;
  }

  /** Call this when this run of the daemon is about to end for a planned restart, or with its host. */
  restarting(cause?: 'shutdown'): void {
    this.#restart.ask(this.#nowMs, cause);
  }

  /** Call this when the host shuts down and all its guests have ended. */
  guestsOff(): void {
    this.#restart.guestsOff();
  }

  /** Sets the current time; see `HostLoop.clock`. */
  clock(nowMs: number): void {
    const wasStalled = nowMs - this.#nowMs > STALL_MS;
    this.#nowMs = nowMs;
    this.#keeper.clock(nowMs);
    if (wasStalled) this.#keeper.resumedAfterStall();
  }

  /** This host has become leader, or has stopped being leader. */
  leadership(isLeader: boolean): void {
    if (isLeader) this.#keeper.becomeLeader();
    else this.#keeper.stopLeading();
  }

  /** Call this when the applied state has changed. */
  stateChanged(): void {
    this.#isStateNew = true;
  }

  /** Makes the next renewal due. */
  renewNow(): void {
    this.#own.renewNow();
  }

  /** Handles a request or an answer from another host. `isRelayed`: a relay has passed the request on. */
  received(from: NodeId, message: LeaseMessage, isRelayed = false): void {
    if (message.type === 'leaseRenew') this.#keeper.renewal(from, message, isRelayed);
    else {
      // Only a clearly quick grant resets the count. On the same link, a grant takes two round trips or four, depending
      // on the leader's other reads.
      const delayMs = this.#own.delayOf(message, this.#nowMs) ?? message.renewMs;
      if (delayMs > message.renewMs) this.#lateGrants++;
      else if (delayMs < message.renewMs / 2) this.#lateGrants = 0;
      this.#own.granted(message);
    }
  }

  /** Handles the answer of the fencing watchdog. True when it changes which VMs may run. */
  armed(deadlineMs: number, outcome: FenceOutcome): boolean {
    const held = this.#own.untilMs > this.#nowMs;
    if (!outcome.ok && this.#own.problem === null)
      this.#parts.journal.log('warn', 'fence.failed', { message: outcome.message });
    this.#own.armed(this.#single.answered(deadlineMs, outcome.ok), outcome.ok ? null : outcome.message);
    return !held || !outcome.ok;
  }

  /**
   * Sends a renewal, arms the watchdog and asks for proof of leadership, whichever is due. `leader` is the leader that
   * this host currently hears from. `current`: the state was confirmed to be current. `runsAlone`: an operator has said
   * that all other hosts are off.
   */
  run(state: ClusterState, leader: NodeId, current: boolean, runsAlone: boolean): void {
    const { leadership, proveLeadership, propose } = this.#parts;
    if (leader !== this.#leader) {
      this.#leader = leader;
      this.#lateGrants = 0;
      this.#own.renewNow();
    }
    if (runsAlone) this.#grantSelf(state);
    const request = leader === NONE || runsAlone || this.#shouldLetExpire(state) ? undefined : this.#renew();
    if (request !== undefined && leader === this.#hostId) this.#keeper.renewal(leader, request);
    else if (request !== undefined) this.#parts.send(leader, this.#withHealthFlags(request));
    if (leadership.isLeader && this.#keeper.wantsProof(leadership.node.term)) proveLeadership();
    const { voters } = leadership.applied.confState;
    this.#readState(state, voters);
    const isNeeded = this.#hasFencedVms;
    const work = this.#longLeaseCause;
    if (work !== undefined || this.#restart.isInUse(this.#self))
      this.#restart.run({ state, lease: this.#own, voters, isNeeded, work, nowMs: this.#nowMs, current, propose });
    if (isNeeded && this.#own.shouldEnforce(this.#nowMs)) this.#parts.fence.enforce();
    // Skip arming if nothing needs the watchdog. A broken one is still tried, because only an attempt shows that it
    // works again.
    if (!isNeeded && !this.#own.isInherited && !this.#own.isBroken(this.#nowMs)) return;
    const isRestarting = this.#self?.restarting !== undefined;
    const deadlineMs = this.#own.deadlineToArm(leadership.applied.index, this.#nowMs, isRestarting);
    if (deadlineMs !== undefined) this.#parts.fence.arm(this.#single.order(state, deadlineMs));
  }

  /**
   * Confirms that this host was leader at some time after the proof was requested. The waiting hosts get their leases.
   */
  proved(state: ClusterState, inFlight: ReadonlySet<string>): void {
    const { node } = this.#parts.leadership;
    if (node.role !== 'leader') {
      this.#keeper.notProved();
      return;
    }
    for (const { to, message } of this.#keeper.proved(state, node.term, node.lastIndex, inFlight)) {
      this.#grant(to, message);
    }
  }

  /** Leadership was not confirmed; hosts will retry. */
  notProved(): void {
    this.#keeper.notProved();
  }

  /** The leader's decisions about expired leases. A host for which `isAwaited` is true keeps its VMs. */
  plan(state: ClusterState, isAwaited?: (id: NodeId) => boolean): LeaseDecision[] {
    const keepsVms = (id: NodeId): boolean =>
      (id === this.#hostId && this.isUnfenced(state)) || isAwaited?.(id) === true;
    return this.#keeper.plan(state, this.#parts.leadership.node.term, keepsVms);
  }

  /**
   * Whether to stop renewing, so that the VMs fail over from a host whose watchdog is broken. Each renewal would keep
   * them on a host that cannot run them.
   *
   * A guest that still executes may have outlived a dead watchdog, so its host must keep the lease. A watchdog without
   * a deadline keeps the VMs here anyway, and needs grants for its next attempts.
   */
  #shouldLetExpire(state: ClusterState): boolean {
    if (!this.#hasFencedVms || this.#single.isEndless || !this.#own.isBroken(this.#nowMs)) return false;
    const vms = [...state.vmsOnHost(this.#hostId)];
    // Keep renewing if the only VMs to protect are ones whose failover is still being turned on. They would not start
    // elsewhere.
    if (
      vms.some(({ fenceChange }) => fenceChange) &&
      !vms.some(({ spec, power }) => isFenced(spec) && power === 'running')
    )
      return false;
    return vms.every(({ spec, status }) => !isFenced(spec) || status.pid === undefined || status.reason === FROZEN);
  }

  #renew(): LeaseRenewMessage | undefined {
    return this.#own.renew(this.#nowMs, this.#parts.isPaced());
  }

  /**
   * Flags a renewal if this host is overloaded or its disk is slow. An overloaded host cannot judge its disk, because
   * it also sees the end of a write late.
   */
  #withHealthFlags(request: LeaseRenewMessage): LeaseRenewMessage {
    if (this.#parts.isOverloaded()) return { ...request, isOverloaded: true };
    return this.#parts.leadership.isDiskSlow ? { ...request, isDiskSlow: true } : request;
  }

  /**
   * Grants this host an ordinary short lease while it runs alone. The lease ends before a returning leader can reassign
   * a VM.
   */
  #grantSelf(state: ClusterState): void {
    const request = this.#own.renew(this.#nowMs);
    if (request === undefined) return;
    const timing = leaseTimingOf(state.cluster?.settings);
    this.#own.granted({
      ...request,
      type: 'leaseGrant',
      index: 0,
      durationMs: holderLimitMs(timing),
      renewMs: renewEveryMs(timing),
    });
  }

  #grant(to: NodeId, message: LeaseGrantMessage): void {
    if (to === this.#hostId) this.#own.granted(message);
    else this.#parts.send(to, message);
  }

  /**
   * Updates what is derived from the state, if the state has changed. Only a host with fenced VMs needs the watchdog.
   */
  #readState(state: ClusterState, voters: readonly NodeId[]): void {
    if (!this.#isStateNew) return;
    this.#isStateNew = false;
    this.#keeper.noteRestartLeases(state);
    this.#self = state.host(this.#hostId);
    this.#hasFencedVms = needsLease(state, this.#hostId);
    this.#longLeaseCause = this.#hasFencedVms ? longLeaseCause(state, this.#hostId, voters) : undefined;
  }
}
