/**
 * Runs the leader's controllers. They turn the state, and what this leader knows about its peers, into commands and
 * configuration changes (changes of the voters and learners). They decide from the current situation, so a lost
 * decision is simply made again.
 */

import { NONE } from '../base/none.ts';
import { Arrivals } from '../control/arrivals.ts';
import { BackupControl } from '../control/backups.ts';
import { ChannelControl } from '../control/channels.ts';
import { HoldExpiry } from '../control/hold-expiry.ts';
import { ImageControl } from '../control/images.ts';
import { KeepingUp } from '../control/keeping-up.ts';
import { LockExpiry } from '../control/lock-expiry.ts';
import { Pace } from '../control/pace.ts';
import { CONTROL_OPTIONS, type Decision, type LeaderView, type PeerView, plan } from '../control/plan.ts';
import { RelayedAgents } from '../control/relayed-agents.ts';
import { Resumption } from '../control/resumption.ts';
import { Rollouts } from '../control/rollouts.ts';
import { SnapshotControl } from '../control/snapshots.ts';
import { StandbyControl } from '../control/standby.ts';
import { UnreachableSince } from '../control/unreachable-since.ts';
import type { Leases } from '../lease/leases.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { ConfState, LogIndex, NodeId } from '../raft/types.ts';
import { withNextSteps } from '../situation/notices.ts';
import type { Consensus } from './consensus.ts';
import type { LoopOptions } from './options.ts';
import type { Overload } from './overload.ts';
import type { OwnProposals } from './own-proposals.ts';
import type { LastHeard } from './peers.ts';
import { SLEEP_MAX_MS } from './rest.ts';

/**
 * After so many runs in a row without news or decisions, the controllers wake the host no more. They run with the first
 * tick after `pauseMs`. With the longest sleep added, that is still too short to look like a suspension.
 */
const CALM = { runs: 10, pauseMs: 700 };

/** A controller for one area of the leader's work. */
interface Controller {
  plan(state: ClusterState, nowMs: number, view: LeaderView): readonly Decision[];
  /** Whether it needs runs at the usual rate, although the state stays the same. */
  readonly isBusy?: boolean;
  /** Forgets what it knew as leader. */
  clear?(): void;
}

/** The controllers of one host. They work only while it is leader. */
export class LeaderControl {
  readonly #options: LoopOptions;
  readonly #ownProposals: OwnProposals;
  readonly #heard: LastHeard;
  readonly #leases: Leases;
  readonly #overload: Overload;
  /** Tracks whether admitted hosts have actually joined. */
  readonly #arrivals = new Arrivals();
  /** Records in the log that the whole cluster was down. */
  readonly #resumption: Resumption;
  /** They decide in this order. */
  readonly #controllers: readonly Controller[];
  readonly #reachability = new UnreachableSince();
  /** Which hosts keep up with the log. */
  readonly keepingUp = new KeepingUp();
  /** The agents that the leader hears of only through relays. */
  readonly relayed: RelayedAgents;
  /** Limits the rate of decisions in a large cluster. */
  readonly #pace = new Pace();
  #isRunDue = true;
  #ticksSinceRun = 0;
  #calmRuns = 0;
  #leaderSinceMs: number | null = null;
  #lastRunMs = 0;
  /** When this leader last resumed after a suspension. */
  #wokeMs: number | undefined;
  /** The applied voters and learners, and since when this leader has seen them. */
  #conf: { readonly state: ConfState; readonly sinceMs: number } | null = null;
  #transferTriedMs: number | null = null;
  /** Index of the last configuration change that this leader has proposed. */
  #confChangeIndex: LogIndex = 0;

  constructor(options: LoopOptions, own: OwnProposals, heard: LastHeard, leases: Leases, overload: Overload) {
    this.#options = options;
    this.#ownProposals = own;
    this.#heard = heard;
    this.#leases = leases;
    this.#overload = overload;
    this.#resumption = new Resumption(options.isTwin !== true);
    this.relayed = new RelayedAgents(options.directHosts, this.#reachability);
    this.#controllers = [
      { plan: (state, nowMs, view) => plan(state, view, nowMs) },
      this.#resumption,
      new LockExpiry(),
      new HoldExpiry(),
      new Rollouts(options.directHosts),
      new SnapshotControl(),
      new ImageControl(),
      new BackupControl(),
      new StandbyControl(),
      new ChannelControl(withNextSteps),
      this.#arrivals,
    ];
  }

  /** Call this when the applied state has changed. */
  stateChanged(): void {
    this.#isRunDue = true;
    this.#calmRuns = 0;
  }

  /** Updates who is reachable. Call this on each tick, even while another host is leader. */
  look(state: ClusterState, nowMs: number, noQuorumSinceMs: number | null, { node, isLeader }: Consensus): void {
    this.#reachability.look(state, nowMs);
    this.relayed.watch(nowMs, noQuorumSinceMs, node.term);
    this.#resumption.watch(nowMs, noQuorumSinceMs, isLeader);
  }

  /** The stream to another host has opened or broken. */
  stream(id: NodeId, isOpen: boolean): void {
    this.#arrivals.stream(id, isOpen);
    this.stateChanged();
  }

  /** Records that a relay has heard from an agent. For a joining agent, this counts as an open stream to the leader. */
  reported(state: ClusterState, id: NodeId, applied: LogIndex, nowMs: number): void {
    this.relayed.reported(id, applied, nowMs);
    if (state.host(id)?.membership === 'joining') this.stream(id, true);
  }

  /** Call this on every tick, with the number of ticks that it stands for. What depends on time is checked every few ticks. */
  tick(ticks: number): void {
    this.#ticksSinceRun += ticks;
    const isCalm = this.#calmRuns >= CALM.runs;
    if (isCalm ? this.#ticksSinceRun * this.#options.tickMs >= CALM.pauseMs : this.restTicks <= 0)
      this.#isRunDue = true;
  }

  /** Ticks until they need the next run, if nothing changes. */
  get restTicks(): number {
    if (this.#isRunDue) return 0;
    if (this.#calmRuns >= CALM.runs) return Number.POSITIVE_INFINITY;
    const { controlTicks, tickMs } = this.#options;
    // With long ticks, the pause between two runs must not look like a suspension.
    return Math.min(controlTicks, Math.floor(CONTROL_OPTIONS.backWithinMs / 2 / tickMs)) - this.#ticksSinceRun;
  }

  /** Call this when this host stops being leader. */
  stepDown(): void {
    this.#leaderSinceMs = null;
    this.#calmRuns = 0;
    this.#confChangeIndex = 0;
    this.#conf = null;
    this.#transferTriedMs = null;
    this.relayed.clear();
    this.keepingUp.clear();
    for (const controller of this.#controllers) controller.clear?.();
  }

  /**
   * Decides and proposes. Waits until everything that earlier leaders committed is applied, so that it decides on the
   * latest state. `appliedByMost` is the last entry that most agents have.
   */
  run(state: ClusterState, consensus: Consensus, nowMs: number, wallMs: number, appliedByMost: LogIndex): void {
    if (!this.#isRunDue || consensus.applied.term !== consensus.node.term) return;
    // Most controllers look at every host. In a large cluster or under load, that must not happen for every change.
    if (this.#ticksSinceRun === 0 && (state.hostCount > this.#options.directHosts || consensus.load.isHigh)) return;
    if (!this.#pace.begin(nowMs, { lastIndex: consensus.node.lastIndex, appliedByMost })) return;
    this.#isRunDue = false;
    this.#ticksSinceRun = 0;
    // A leader that was suspended received nothing meanwhile, so the silence of others in that time means nothing.
    const wasSuspended = nowMs - this.#lastRunMs > CONTROL_OPTIONS.backWithinMs;
    this.#lastRunMs = nowMs;
    if (wasSuspended) this.keepingUp.clear();
    if (wasSuspended && this.#leaderSinceMs !== null) this.#wokeMs = nowMs;
    if (wasSuspended || this.#leaderSinceMs === null) this.#leaderSinceMs = nowMs;
    this.relayed.look(state, nowMs);
    this.#calmRuns++;
    const view = this.#view(state, consensus, this.#leaderSinceMs, nowMs, wallMs);
    const isAwaited = (id: NodeId): boolean => this.relayed.isAwaited(state, id, nowMs);
    for (const decision of this.#leases.plan(state, isAwaited)) this.#carryOut(decision, state, consensus, nowMs);
    for (const controller of this.#controllers) {
      for (const decision of controller.plan(state, nowMs, view)) this.#carryOut(decision, state, consensus, nowMs);
      if (controller.isBusy === true) this.#calmRuns = Math.min(this.#calmRuns, CALM.runs - 1);
    }
    if (this.#mayLoseHost(state, nowMs)) this.#calmRuns = 0;
  }

  /** Whether a host is missing, or may be so or lose its lease before the next run. */
  #mayLoseHost(state: ClusterState, nowMs: number): boolean {
    if (this.#isPaced(state)) return true;
    for (const { id, reachable, restarting } of state.hosts()) {
      const silentMs = id === this.#options.hostId ? 0 : nowMs - (this.#heard.at(id) ?? Number.NEGATIVE_INFINITY);
      if (!reachable || restarting !== undefined || silentMs > SLEEP_MAX_MS) return true;
      if (!this.#leases.lasts(state, id, 2 * SLEEP_MAX_MS)) return true;
    }
    return false;
  }

  /**
   * Collects what the controllers need to know beyond the state: each peer's progress and contact, and this leader's
   * own situation.
   */
  #view(state: ClusterState, consensus: Consensus, leaderSinceMs: number, nowMs: number, wallMs: number): LeaderView {
    const { matches: progress, committed, leadTransferee } = consensus.node;
    const peers = new Map<NodeId, PeerView>();
    const { confState } = consensus.applied;
    const isRelayOverloaded = [...progress.keys()].some(
      (id) => this.#isHeard(id, nowMs) && this.keepingUp.troubleOf(id) === 'load',
    );
    // Raft tracks no progress for agents behind a relay. Their relays report how far they are.
    for (const id of [...progress.keys(), ...confState.learners.filter((one) => !progress.has(one))]) {
      if (id === this.#options.hostId) continue;
      const match = progress.get(id)?.match ?? this.relayed.applied.get(id) ?? 0;
      const lastHeardMs = this.#heard.at(id);
      const isServerOverloaded = this.#overload.isOn || (isRelayOverloaded && !progress.has(id));
      const patience = { isRelayed: !progress.has(id), isServerOverloaded };
      const keepsUp = this.keepingUp.judge(id, match, committed, this.#isHeard(id, nowMs), nowMs, patience);
      // Why the peer lags: undefined if it keeps up, and `unknown` while that cannot be judged yet.
      const behind = keepsUp === undefined ? 'unknown' : keepsUp ? undefined : this.keepingUp.troubleOf(id);
      // A peer counts as relayed if its last contact was a relay's report, or if it could use a relay and has
      // acknowledged no entry directly. It may have reported through a relay in an earlier term, or directly before it
      // became an agent.
      const mayBeRelayed = this.relayed.applied.has(id) || state.hostCount > this.#options.directHosts;
      const isRelayed = this.relayed.reportedAt(id) === lastHeardMs || (mayBeRelayed && !progress.get(id)?.match);
      peers.set(id, {
        match,
        isRelayed,
        lastHeardMs,
        heardSinceMs: this.#heard.since(id),
        behind,
        unreachableSinceMs: this.#reachability.of(id),
      });
    }
    if (this.#conf?.state !== confState) this.#conf = { state: confState, sinceMs: nowMs };
    return {
      selfId: this.#options.hostId,
      wallMs,
      confState,
      confSinceMs: this.#conf.sinceMs,
      transferTriedMs: this.#transferTriedMs,
      confChangePending: consensus.applied.index < this.#confChangeIndex,
      transferring: leadTransferee !== NONE,
      committed,
      leaderSinceMs,
      wokeMs: this.#wokeMs,
      isUnfenced: this.#leases.isUnfenced(state),
      connected: this.#arrivals.connected,
      peers,
      awaitsHost: (vm) => this.relayed.awaitsHost(state, vm, nowMs),
      isInOutage: (id) => this.relayed.isInOutage(state, id, nowMs),
      roomFor: (type) => (this.#isPaced(state) ? this.#pace.roomFor(type, state.hostCount) : Number.POSITIVE_INFINITY),
      inFlight: this.#ownProposals.keys(),
    };
  }

  #isPaced(state: ClusterState): boolean {
    return state.hostCount > this.#options.directHosts;
  }

  #isHeard(id: NodeId, nowMs: number): boolean {
    return nowMs - (this.#heard.at(id) ?? Number.NEGATIVE_INFINITY) <= CONTROL_OPTIONS.lostAfterMs;
  }

  #carryOut(decision: Decision, state: ClusterState, consensus: Consensus, nowMs: number): void {
    this.#calmRuns = 0;
    switch (decision.type) {
      case 'command':
        if (this.#ownProposals.mustWait(decision.key, decision.command, nowMs)) return;
        // No failover may lose writes until an outage of the whole cluster is recorded in the log.
        if (decision.command.type === 'vmUseReplica' && this.#resumption.isDue) return;
        if (this.relayed.isTooEarly(state, decision.command, nowMs)) return;
        if (!this.#isPaced(state) || this.#pace.admits(decision.command, state.hostCount))
          this.#ownProposals.offer(decision.key, decision.command, nowMs);
        return;
      case 'confChange':
        this.#confChangeIndex = consensus.proposeConfChange(decision.change) ?? this.#confChangeIndex;
        return;
      case 'transferLeader':
        this.#transferTriedMs = nowMs;
        consensus.transferLeader(decision.to);
        return;
    }
  }
}
