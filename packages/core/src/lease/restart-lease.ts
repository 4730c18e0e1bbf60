/**
 * The longer lease of a host for planned work. The host asks for it through the log, and the applied entry is its
 * "promise". The host counts the lease from before it asked, and arms the watchdog for its end.
 *
 * A daemon that stops does this before its process exits, and the next run of the daemon ends the lease. A daemon that
 * keeps running holds the lease for as long as the work lasts. Either way, the lease ends once renewals are steady and
 * the watchdog is armed for a normal lease.
 */

import { assert } from '../base/assert.ts';
import type { Command } from '../machine/command.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import { restartLimits } from '../model/host/restart-lease.ts';
import type { RestartCause } from '../model/host/restarting.ts';
import type { NodeId } from '../raft/types.ts';
import type { HostLease } from './host-lease.ts';
import { awaitsVoteMove, losesQuorum, othersCanLoseQuorum } from './planned-work.ts';

/** Maximum time in ms for which a stopping daemon waits for leases. */
export const RESTART_WAIT_MS = 3_000;
/** Maximum time in ms for which a stopping daemon waits for its vote to move. */
const VOTE_MOVE_WAIT_MS = 8_000;
/** Time in ms that the other hosts get to learn of their promises, before the quorum is lost. */
const LEARN_PROMISE_MS = 300;

/**
 * The state of a daemon that is stopping.
 * - `none`: it has not asked.
 * - `waiting`: the lease may still come, for itself or for the hosts that need its vote.
 * - `yielding`: its vote moves to another host.
 * - `held`: the watchdog is armed for the lease's end.
 * - `unneeded`: no VM here runs under a lease, or the cluster grants no restart leases.
 * - `failed`: the watchdog could not be armed.
 */
export type RestartLeaseState = 'none' | 'waiting' | 'yielding' | 'held' | 'unneeded' | 'failed';

/** Whether a stopping daemon should keep waiting in this state, after `waitedMs`. */
export function shouldKeepWaiting(state: RestartLeaseState, waitedMs: number): boolean {
  if (state === 'yielding') return waitedMs < VOTE_MOVE_WAIT_MS;
  return (state === 'none' || state === 'waiting') && waitedMs < RESTART_WAIT_MS;
}

/** Input of a run. */
export interface RestartSituation {
  readonly state: ClusterState;
  readonly lease: HostLease;
  readonly voters: readonly NodeId[];
  /** Whether this host has fenced VMs. */
  readonly isNeeded: boolean;
  /** Why the host should hold the lease while its daemon keeps running. */
  readonly work: RestartCause | undefined;
  readonly nowMs: number;
  /** Whether the state was confirmed to be current. An older one may lack fenced VMs. */
  readonly current: boolean;
  readonly propose: (key: string, command: Command) => void;
}

/** One request for the lease. Each has its own id, because the host counts the lease from the time of that request. */
interface Request {
  readonly id: string;
  readonly askedMs: number;
  readonly cause: RestartCause | undefined;
  /** Null until it is promised. */
  deadlineMs: number | null;
}

/** The restarts of one run of a host's daemon. All times are in ms on the host's boot clock. */
export class RestartLease {
  readonly #hostId: NodeId;
  readonly #bootId: string;
  #requestCount = 0;
  /** The request for this daemon's own stop. */
  #stopRequest: Request | null = null;
  /** The latest request for planned work during which this daemon keeps running. */
  #workRequest: Request | null = null;
  /** True from the first request for such work until its promise is given up. */
  #hasWorkLease = false;
  #state: RestartLeaseState = 'none';
  /** Since when the other hosts have their promises; null while some lack them. */
  #othersPromisedMs: number | null = null;
  /**
   * Whether the daemon must stay up although its own request is settled: other hosts still need its vote, or its lease
   * is not yet given up.
   */
  #delaysStop = false;
  #isMovingVote = false;
  #areGuestsOff = false;
  #isReleased = false;

  constructor(hostId: NodeId, bootId: string) {
    this.#hostId = hostId;
    this.#bootId = bootId;
  }

  get state(): RestartLeaseState {
    if (this.#isMovingVote) return 'yielding';
    return this.#delaysStop ? 'waiting' : this.#state;
  }

  /** Starts a planned restart, or a shutdown of the host. The lease counts from `nowMs`, which must not be in the future. */
  ask(nowMs: number, cause?: 'shutdown'): void {
    if (this.#stopRequest !== null) return;
    this.#stopRequest = { id: this.#bootId, askedMs: nowMs, cause, deadlineMs: null };
    this.#state = 'waiting';
  }

  /** Call this when the host shuts down, all its guests have ended, and none can start any more. */
  guestsOff(): void {
    this.#areGuestsOff = this.#stopRequest?.cause === 'shutdown';
    this.#delaysStop = this.#areGuestsOff;
  }

  /** Whether a run may have something to do although no work is planned. `self` is this host in the state. */
  isInUse(self: Host | undefined): boolean {
    return (
      this.#stopRequest !== null ||
      this.#hasWorkLease ||
      self?.restarting !== undefined ||
      self?.shutdownIndex !== undefined
    );
  }

  /** Asks for the lease, accepts it, or ends the restart, whichever is due. */
  run(situation: RestartSituation): void {
    const stopRequest = this.#stopRequest;
    if (stopRequest === null) {
      if (situation.current) this.#requestLeaseForWork(situation);
      return;
    }
    // Without a current state nothing can be announced. Wait for one if this host has fenced VMs or shuts down: in a
    // shutdown, another host may just have handed its leadership over. Otherwise decide at once.
    const mayWait = situation.isNeeded || stopRequest.cause === 'shutdown';
    if (this.#state === 'waiting' && (situation.current || !mayWait)) this.#advanceStop(stopRequest, situation);
    if (this.#areGuestsOff && situation.current) this.#release(situation);
    this.#delaysStop =
      situation.current && (this.#othersNeedTime(situation) || (this.#areGuestsOff && !this.#isReleased));
    // The state is not current while the leader changes, which is part of moving the vote.
    this.#isMovingVote = stopRequest.cause === 'shutdown' && awaitsVoteMove(situation.state, this.#hostId);
  }

  /** Proposes the request or, once the log has its promise, passes that to the lease. */
  #requestOrAccept(request: Request, { state, lease, propose }: RestartSituation): void {
    assert(request.deadlineMs === null, 'a request gets one promise');
    const restarting = state.host(this.#hostId)?.restarting;
    const { id: bootId, cause } = request;
    if (restarting?.bootId === bootId) {
      request.deadlineMs = request.askedMs + restarting.holdMs;
      lease.promised(restarting.index, request.deadlineMs);
    } else {
      const command = { type: 'hostRestarting', hostId: this.#hostId, bootId } as const;
      propose(`restarting/${bootId}`, cause === undefined ? command : { ...command, cause });
    }
  }

  /** Advances the request for this daemon's stop, and sets the state once its result is known. */
  #advanceStop(request: Request, situation: RestartSituation): void {
    const { state, lease, isNeeded, nowMs, current } = situation;
    const { deadlineMs, id, cause } = request;
    if (deadlineMs !== null) {
      if (lease.untilMs >= deadlineMs) this.#state = 'held';
      else if (!isNeeded) this.#state = 'unneeded';
      else if (!lease.isWaitingToArm(deadlineMs)) this.#state = 'failed';
      return;
    }
    const isShutdown = cause === 'shutdown';
    const allowsRestartLease = cause === undefined && restartLimits(state.cluster?.settings) !== undefined;
    // Without fenced VMs, the request only tells the other hosts that this is no crash.
    const isAnnouncement = !isNeeded && state.hostCount > 1;
    const isUseful =
      (isNeeded && lease.untilMs > nowMs) || (current && (isAnnouncement || this.#othersNeedTime(situation)));
    const isPromised = state.host(this.#hostId)?.restarting?.bootId === id;
    if (isPromised || isShutdown || (allowsRestartLease && isUseful)) this.#requestOrAccept(request, situation);
    else this.#state = 'unneeded';
  }

  /** Whether the quorum is lost with this host, and other hosts still have to get their longer leases. */
  #othersNeedTime({ state, voters, nowMs }: RestartSituation): boolean {
    const isCritical = voters.includes(this.#hostId) && losesQuorum(state, voters, this.#hostId);
    // Others need no time unless this host's stop costs the quorum, and its request is still pending or was promised.
    if (!isCritical || (this.#state !== 'waiting' && this.#stopRequest?.deadlineMs == null)) return false;
    if (!othersCanLoseQuorum(state, this.#hostId)) {
      this.#othersPromisedMs = null;
      return true;
    }
    const othersHavePromises = [...state.hosts()].some(
      ({ id, restarting }) => id !== this.#hostId && restarting !== undefined,
    );
    this.#othersPromisedMs ??= nowMs;
    return othersHavePromises && nowMs < this.#othersPromisedMs + LEARN_PROMISE_MS;
  }

  /** Gives the lease up, so that the VMs can start elsewhere. */
  #release({ state, propose }: RestartSituation): void {
    assert(this.#areGuestsOff, 'a host gives its lease up only when all its guests have ended');
    const restarting = state.host(this.#hostId)?.restarting;
    this.#isReleased = restarting?.cause !== 'shutdown';
    if (restarting === undefined || this.#isReleased) return;
    propose('guestsOff', { type: 'hostRestartOver', hostId: this.#hostId, index: restarting.index, cause: 'off' });
  }

  /** While the daemon keeps running: holds a longer lease during planned work, and ends it afterwards. */
  #requestLeaseForWork(situation: RestartSituation): void {
    const { work, nowMs, lease } = situation;
    let request = this.#workRequest;
    if (work === undefined) {
      this.#workRequest = null;
      this.#hasWorkLease = !lease.endRestartLease();
      if (!this.#hasWorkLease) this.#reportBack(situation);
      return;
    }
    this.#hasWorkLease = true;
    // Work may last longer than one promise.
    const isHalfOver = request?.deadlineMs != null && 2 * nowMs > request.askedMs + request.deadlineMs;
    if (request === null || request.cause !== work || isHalfOver) {
      request = { id: `${this.#bootId}.${++this.#requestCount}`, askedMs: nowMs, cause: work, deadlineMs: null };
      this.#workRequest = request;
    }
    if (request.deadlineMs === null) this.#requestOrAccept(request, situation);
  }

  /**
   * Tells the cluster that this host's restart or shutdown is over, once the watchdog cannot be armed for the longer
   * lease any more.
   */
  #reportBack({ state, lease, isNeeded, propose }: RestartSituation): void {
    const host = state.host(this.#hostId);
    const index = host?.restarting?.index ?? host?.shutdownIndex;
    if (index === undefined) return;
    // Until the watchdog is armed for a lease of this run, the earlier run's deadline may still be in force.
    if (lease.isInherited || (isNeeded && lease.untilMs === Number.NEGATIVE_INFINITY)) return;
    lease.dropInherited();
    propose('restarted', { type: 'hostRestartOver', hostId: this.#hostId, index, cause: 'back' });
  }
}
