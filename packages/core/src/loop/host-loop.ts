/**
 * The loop of one host. It joins the consensus, the state machine, the leader's controllers and the host's workers. It
 * is synchronous and only knows ports (interfaces to the outside world): `handle` takes an input, and `flush` does
 * everything that follows from the inputs.
 *
 * The "shell" is the program around the loop: the daemon or the simulator. The daemon calls `flush` once per turn of
 * its event loop, so that everything that arrived together also leaves together. The simulator calls it after every
 * input.
 */

import { CONTROL_OPTIONS } from '../control/plan.ts';
import { sendRefusal } from '../host/snapshots/reconcile.ts';
import { VmWorker } from '../host/vm/worker.ts';
import { type ServedVolume, servedVolume, type VolumeRequest } from '../host/volumes/serving.ts';
import type { LeaseState } from '../lease/host-lease.ts';
import { LeaderAddress } from '../lease/leader-address.ts';
import { Leases } from '../lease/leases.ts';
import type { RestartLeaseState } from '../lease/restart-lease.ts';
import type { Command } from '../machine/command.ts';
import type { CommandResult } from '../machine/command-result.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { STATE_CODEC, type StateCodec } from '../machine/state-codec.ts';
import type { ReadOutcome } from '../ports/client.ts';
import type { Ports } from '../ports/ports.ts';
import type { StoredState } from '../ports/storage.ts';
import type { RaftStatus } from '../raft/status.ts';
import type { NodeId, SnapshotMeta } from '../raft/types.ts';
import type { LeaseRenewMessage, ResyncMessage } from '../wire/peer-message.ts';
import { Alone } from './alone.ts';
import { NOTICE_MS } from './commit-notices.ts';
import { Comparisons } from './comparisons.ts';
import { requestPrefix, screenClientCommand } from './confinement.ts';
import { Consensus } from './consensus.ts';
import type { LoopInput } from './input.ts';
import { Introductions } from './introductions.ts';
import { LeaderControl } from './leader-control.ts';
import type { LoopOptions } from './options.ts';
import { Overload } from './overload.ts';
import { OwnProposals } from './own-proposals.ts';
import { LastHeard } from './peers.ts';
import { type ExpiryView, PendingCommands, PendingReads } from './pending.ts';
import { isPlausible } from './plausible.ts';
import { propose } from './propose.ts';
import { QuorumView } from './quorum-view.ts';
import { Relays } from './relay/relays.ts';
import { DIRECT } from './relay/topology.ts';
import { Replica } from './replica.ts';
import { Rest } from './rest.ts';
import { type ResyncParts, ResyncSource, ResyncTarget } from './resync.ts';
import { type Arrived, Screening } from './screening.ts';
import type { LoopStatus } from './status.ts';
import { Succession } from './succession.ts';
import { Witness } from './witness.ts';
import { Workers } from './workers.ts';

/** Time in ms to wait for proof that this host is leader. After that, the hosts that need it ask again. */
const PROOF_TIMEOUT_MS = 5_000;
/** Maximum number of commands of the loop itself that may be in progress. */
const OWN_PROPOSALS_LIMIT = 2048;

export type { LoopStatus };

/**
 * The loop of one host. `handle` and `flush` throw only errors that make it impossible to continue: a broken invariant,
 * or a log written by a newer n3xd. The shell must then end the process.
 */
export class HostLoop {
  readonly #options: LoopOptions;
  readonly #ports: Ports;
  readonly #replica: Replica;
  readonly #consensus: Consensus;
  readonly #commands: PendingCommands;
  readonly #reads: PendingReads;
  readonly #ownProposals: OwnProposals;
  readonly #lastHeard = new LastHeard(CONTROL_OPTIONS.lostAfterMs);
  readonly #quorum: QuorumView;
  readonly #overload: Overload;
  readonly #rest: Rest;
  readonly #workers: Workers;
  readonly #control: LeaderControl;
  /** Changes the leader sooner than Raft's election timeout would. */
  readonly #succession: Succession;
  readonly #leases: Leases;
  readonly #address = new LeaderAddress({
    prove: (done) => this.#askMajority(done),
    assignAddress: (address, untilMs) => this.#ports.networks.assignAddress(address, untilMs),
  });
  /** Tracks which peers this host talks to. */
  readonly #introductions: Introductions;
  /** Checks each message against what its sender may do. */
  readonly #screening: Screening;
  /** Decides whether this host may act without a quorum. */
  readonly #alone: Alone;
  readonly #relays: Relays;
  readonly #witness: Witness;
  /** Checks that all hosts have the same state. */
  readonly #comparisons: Comparisons;
  /**
   * A resync replaces the state of a host that has diverged from the others. The source sends it, and the target
   * receives it.
   */
  readonly #resyncSource: ResyncSource;
  readonly #resyncTarget: ResyncTarget;
  #nowMs = 0;
  #wallMs = 0;
  /** The clock of leases at the last tick. */
  #leaseClockMs = 0;
  #readSequence = 1;
  /** The number of reads in progress for leases and relays. On a busy server, one is always in progress. */
  #ownReadCount = 0;
  /** Whether the state includes everything that was committed when this host last found a leader. */
  #current: 'no' | 'asked' | 'yes' = 'no';

  constructor(options: LoopOptions, ports: Ports, stored: StoredState, codec: StateCodec = STATE_CODEC) {
    this.#options = options;
    this.#ports = ports;
    const { journal, audit, trace } = ports;
    const answer = (requestId: string, result: CommandResult): void => {
      if (!this.#ownProposals.applied(requestId, result, this.#nowMs)) this.#commands.applied(requestId, result);
    };
    this.#replica = new Replica(
      { options, codec, journal, audit, trace, answer },
      stored.applied.index,
      stored.records,
    );
    this.#quorum = new QuorumView(options, this.#lastHeard);
    this.#witness = new Witness(options);
    this.#rest = new Rest(options, this.#lastHeard);
    this.#overload = new Overload(options.tickMs, journal);
    this.#commands = new PendingCommands(ports.client, options.maxPendingRequests);
    this.#reads = new PendingReads(options.maxPendingRequests);
    this.#ownProposals = new OwnProposals(requestPrefix(options.hostId) + options.bootId, OWN_PROPOSALS_LIMIT);
    const offer = (key: string, command: Command): void => this.#ownProposals.offer(key, command, this.#nowMs);
    this.#workers = new Workers({ id: options.hostId, ports, offer, checksSkips: options.checksSkips === true });
    this.#introductions = new Introductions(options, ports.transport, () => this.#consensus.applied.confState);
    this.#succession = new Succession(options, ports);
    this.#comparisons = new Comparisons({
      hostId: options.hostId,
      state: () => this.state,
      offer,
      renewLease: () => this.#leases.renewNow(),
      handOver: () => this.handle({ type: 'handOver' }),
    });
    const transport: Ports['transport'] = {
      send: (to, message) => ports.transport.send(to, this.#comparisons.attach(message)),
      setPeers: (peers, dialling) => ports.transport.setPeers(peers, dialling),
    };
    this.#consensus = new Consensus(options, { ...ports, transport }, stored, {
      encode: (key, object) => codec.encode(key, object),
      applyEntry: (entry, confState) => {
        this.#comparisons.capture();
        return this.#replica.apply(entry, confState);
      },
      batchApplied: (meta) => this.#batchApplied(meta),
      restore: ({ snapshot, records }) => this.#restore(snapshot, records),
      records: () => this.state.records(),
      readConfirmed: (read) => this.#readConfirmed(read.context, read.index),
      hasWaitingRequests: () => this.#commands.size + this.#reads.size > 0,
      logNeeds: () => [...this.#relays.needs(), ...this.#resyncTarget.needs()],
      leadershipChanged: (leader, isLeader) => this.#leadershipChanged(leader, isLeader),
      isHeard: (peer) =>
        this.#nowMs - (this.#lastHeard.at(peer) ?? Number.NEGATIVE_INFINITY) <= CONTROL_OPTIONS.lostAfterMs,
    });
    const replica = this.#replica;
    const consensus = this.#consensus;
    const introductions = this.#introductions;
    this.#leases = new Leases(options, {
      fence: ports.fence,
      journal,
      leadership: consensus,
      propose: offer,
      send: (to, message) => this.#relays.send(to, message),
      proveLeadership: () => this.#proveLeadership(),
      isPaced: () => this.#relays.client?.isInCrowd === true,
      isOverloaded: () => this.#overload.isOn,
    });
    this.#control = new LeaderControl(options, this.#ownProposals, this.#lastHeard, this.#leases, this.#overload);
    this.#screening = new Screening({ replica, consensus, introductions, journal });
    this.#alone = new Alone(consensus, replica, journal);
    this.#relays = new Relays(
      {
        hostId: options.hostId,
        directHosts: options.directHosts,
        consensus,
        journal,
        transport,
        random: ports.random.fork('relay'),
        state: () => this.state,
        readable: (data) => replica.readable(data),
        runsAlone: () => this.runsAlone,
        read: (done) => this.#prove(done),
        readConfirmed: (context, index) => this.#readConfirmed(context, index),
        leaderChanged: (leader) => this.#leadershipChanged(leader, false),
        renewLease: () => this.#leases.renewNow(),
        heard: (id, applied) => {
          this.#lastHeard.heard(id, this.#nowMs);
          this.#control.reported(this.state, id, applied, this.#nowMs);
        },
        renewal: (id, message) => this.#renewal(id, message, true),
      },
      introductions,
    );
    const resync: ResyncParts = {
      hostId: options.hostId,
      consensus,
      replica,
      transport,
      journal,
      offer,
      isRelayOf: (id) => this.#relays.isRelayOf(id),
      replaced: () => this.#stateReplaced(consensus.applied),
    };
    this.#resyncSource = new ResyncSource(resync);
    this.#resyncTarget = new ResyncTarget(resync);
    this.#introductions.update(this.state);
  }

  /** The applied state. Read only. */
  get state(): ClusterState {
    return this.#replica.state;
  }

  /** Whether another host may read a volume of this host, as far as this host knows. */
  mayServe(readerId: NodeId, request: VolumeRequest): ServedVolume {
    const { hostId } = this.#options;
    return servedVolume({ hostId, state: this.state, observed: this.#workers.find(VmWorker).found }, readerId, request);
  }

  /** Why another host may not read a snapshot of this host; undefined when it may. */
  maySendSnapshot(readerId: NodeId, id: string): string | undefined {
    return sendRefusal(this.state, readerId, id);
  }

  /** Whether no driver is performing an action for this loop. */
  get isIdle(): boolean {
    return this.#workers.areIdle;
  }

  /** Whether the log still lacks an outage or a freeze that is over. */
  get hasUnreported(): boolean {
    return this.#witness.hasUnreported;
  }

  get status(): LoopStatus {
    const { node, applied } = this.#consensus;
    return {
      role: node.role,
      leaderId: this.#leader,
      relayId: this.#relays.client?.choice.relay,
      term: node.term,
      commitIndex: node.committed,
      appliedIndex: applied.index,
      confState: applied.confState,
      hasQuorum: this.#quorum.hasQuorum,
      takenOut: this.#alone.exclusion.isCertain,
      isOverloaded: this.#overload.isOn,
      pendingRequests: this.#commands.size + this.#reads.size - this.#ownReadCount,
    };
  }

  /**
   * Sets the clock for leases, in ms. Call it before each input for which `dependsOnClock` is true and, with the option
   * `reads` set to `lease`, also before every {@link flush}. Read the time after the input has arrived, from a clock
   * that keeps running while the process is stopped and while the machine sleeps. It must be the same clock that the
   * fencing watchdog uses.
   */
  clock(nowMs: number): void {
    this.#consensus.clock(nowMs);
    this.#leases.clock(nowMs);
  }

  /** The lease of this host, for display. Undefined while no VM needs it. */
  get lease(): LeaseState | undefined {
    return this.#leases.isNeeded ? this.#leases.view(this.state, this.#alone.isOrdered) : undefined;
  }

  /** Whether the loop is so busy that it reacts to a new state only at the next tick. */
  get isUnderLoad(): boolean {
    return this.#consensus.load.isHigh;
  }

  /** Whether this host obeys the input `runAlone`. Check it after a {@link flush}. */
  get runsAlone(): boolean {
    return this.#alone.isOrdered;
  }

  /** The state of the Raft node, for display. It copies the progress of all peers. */
  get raft(): RaftStatus {
    return this.#consensus.node.status();
  }

  /** On the leader: how far each agent behind a relay has applied the log. */
  get relayed(): ReadonlyMap<NodeId, number> {
    return this.#control.relayed.applied;
  }

  /** State of the restart lease (a longer lease for a planned restart) that the input `restarting` asks for. */
  get restartLease(): RestartLeaseState {
    return this.#leases.restart;
  }

  /**
   * Time in ms after which the loop wants the input `wake`; null when it does not. Check it after each {@link flush}.
   */
  get wakeMs(): number | null {
    return this.#consensus.wantsWake ? NOTICE_MS : null;
  }

  /** The monotonic time in ms at which the loop wants the input `tick`. Check it after each {@link flush}. */
  get nextTickMs(): number {
    return this.#rest.nextTickMs;
  }

  /** Whether {@link nextTickMs} is more than one tick after the last. */
  get isAtRest(): boolean {
    return this.#rest.isOn;
  }

  /**
   * Whether the loop has slept through a tick. It then needs one before any other input, so that its time is as fresh as
   * that of a loop that never sleeps.
   */
  needsTick(nowMs: number): boolean {
    return this.#rest.hasSkipped(nowMs);
  }

  /** Takes one input. The next {@link flush} does what follows from it. */
  handle(input: LoopInput): void {
    switch (input.type) {
      case 'tick':
        this.#tick(input.nowMs, input.wallMs);
        return;
      case 'wake':
        this.#consensus.wake();
        return;
      case 'received':
        this.#received(input);
        return;
      case 'peer':
        this.#control.stream(input.id, input.connected);
        this.#relays.stream(input.id, input.connected);
        this.#witness.stream(input.id, input.connected);
        this.#alone.exclusion.connected(input.id, input.connected);
        if (input.connected) {
          this.#introductions.greet(this.state, input.id);
          this.#succession.loss.opened(input.id);
        } else {
          this.#lastHeard.lost(input.id);
          this.#succession.loss.broke(input.id, this.#consensus.leader, this.#nowMs);
          this.#consensus.unreachable(input.id);
        }
        return;
      case 'stored':
        this.#consensus.stored(input.token, input.outcome);
        return;
      case 'command':
        this.#clientCommand(input);
        return;
      case 'read':
        this.#readForClient(input.id, input.deadlineMs);
        return;
      case 'cancel':
        this.#commands.cancel(input.id);
        this.#reads.cancel(input.id);
        return;
      case 'fenceArmed':
        if (this.#leases.armed(input.deadlineMs, input.outcome)) this.#workers.leaseChanged();
        return;
      case 'handOver':
        this.#succession.handOver.begin(this.#consensus, this.#nowMs);
        return;
      case 'restarting':
        this.#leases.restarting(input.cause);
        if (input.cause === 'shutdown') this.#workers.goesDown(this.#nowMs);
        return;
      case 'guestsOff':
        this.#leases.guestsOff();
        return;
      case 'runAlone':
      case 'refused':
      case 'excluded':
        this.#alone.handle(input, this.#nowMs);
        return;
      default:
        if (input.type === 'observed') this.#witness.observed(input.vms);
        this.#workers.handle(input, this.#nowMs);
    }
  }

  /** Does everything that follows from the inputs so far: proposals, writes, messages, answers and actions. */
  flush(): void {
    const { state } = this;
    const { isLeader } = this.#consensus;
    this.#relays.run(this.#leader);
    if (isLeader) this.#control.run(state, this.#consensus, this.#nowMs, this.#wallMs, this.#relays.appliedByMost);
    const current = this.#current === 'yes';
    if (this.#quorum.hasQuorum) this.#alone.leaderFound();
    const alone = !current && this.#alone.mayAct;
    // `runsAlone` is stronger: an operator has said that all other hosts are off, so this host also grants itself a
    // lease.
    const runsAlone = this.#alone.isOrdered;
    if (this.#workers.needsRun(alone)) {
      const lease = this.#leases.view(state, runsAlone);
      this.#workers.run({ state, current, alone, isLeader, nowMs: this.#nowMs, wallMs: this.#wallMs, lease });
    }
    this.#leases.run(state, this.#relays.client?.lastLeader ?? this.#leader, current, runsAlone);
    this.#address.run(state.cluster?.settings.address || undefined, isLeader, this.#leases.nowMs);
    if (this.#quorum.hasQuorum && (this.#ownProposals.hasQueued || this.#commands.hasUnproposed)) this.#propose();
    this.#askReads();
    this.#consensus.flush();
    this.#relays.flush();
    this.#publish();
    this.#rest.plan(this.#hasWorkForEachTick ? 1 : this.#restTicks());
  }

  /** Whatever waits for a time must show here or in `#restTicks`, unless it may be a second late. */
  get #hasWorkForEachTick(): boolean {
    return (
      !this.#consensus.isAtRest ||
      this.#commands.size + this.#reads.size > 0 ||
      this.#current !== 'yes' ||
      this.#introductions.topology !== DIRECT ||
      this.#overload.isOn ||
      this.#witness.hasUnreported ||
      !(this.#ownProposals.isIdle && this.#resyncSource.isIdle && this.#resyncTarget.isIdle) ||
      !this.#succession.isAtRest(this.#nowMs)
    );
  }

  /** The number of ticks from the last one to the first that has work. */
  #restTicks(): number {
    const { state } = this;
    const proofMs = state.cluster?.settings.address ? this.#address.nextProofMs : Number.POSITIVE_INFINITY;
    const leaseMs = Math.min(this.#leases.restsUntilMs, proofMs);
    return Math.min(
      this.#rest.raftTicks(this.#consensus, state),
      Math.ceil((leaseMs - this.#leaseClockMs) / this.#options.tickMs),
      this.#consensus.isLeader ? this.#control.restTicks : Number.POSITIVE_INFINITY,
      this.#workers.restTicks,
    );
  }

  #tick(nowMs: number, wallMs: number): void {
    this.#nowMs = nowMs;
    this.#wallMs = wallMs;
    this.#leaseClockMs = this.#leases.nowMs;
    const beatTicks = this.#rest.beat(this.#consensus, this.state);
    const ticks = this.#rest.tick(nowMs);
    this.#overload.tick(nowMs, ticks);
    this.#succession.tick(this.#consensus, this.state, this.#leases.areGrantsLate, nowMs);
    this.#consensus.tick(nowMs, ticks, beatTicks);
    // Publish now, because a tick may apply entries, and listing a past state needs all changes up to the present
    // state.
    this.#publish();
    this.#relays.tick(nowMs, this.#leader);
    this.#updateQuorum();
    this.#alone.tick(this.#current === 'yes', this.#introductions.topology.relayed.has(this.#options.hostId), nowMs);
    const { proposalRetryMs, noQuorumGraceMs } = this.#options;
    this.#commands.proposeAgain(nowMs - proposalRetryMs);
    this.#reads.askAgain(nowMs - proposalRetryMs);
    // Give up own commands that are still unanswered. An agent behind a relay counts from when it last had all entries,
    // because the answers may be among those that it lacks.
    this.#ownProposals.expire((this.#relays.client?.caughtUpMs ?? nowMs) - 2 * proposalRetryMs);
    const refusal = this.#ownProposals.refusals.review(this.state, this.#options.hostId, nowMs);
    if (refusal !== undefined && this.#current === 'yes') this.#ownProposals.offer(refusal.type, refusal, nowMs);
    this.#tickWitness();
    this.#introductions.tick(this.state, nowMs);
    const view: ExpiryView = { nowMs, wallMs, noQuorumSinceMs: this.#quorum.missingSinceMs, noQuorumGraceMs };
    this.#commands.expire(view);
    this.#reads.expire(view);
    this.#control.look(this.state, nowMs, view.noQuorumSinceMs, this.#consensus);
    if (this.#consensus.isLeader) this.#control.tick(ticks);
    this.#workers.tick(ticks);
    this.#comparisons.tick(this.#consensus, nowMs);
    this.#resyncSource.tick(nowMs);
    this.#resyncTarget.tick(nowMs);
  }

  #tickWitness(): void {
    const report = this.#witness.tick({
      state: this.state,
      bootMs: this.#leases.nowMs,
      wallMs: this.#wallMs,
      term: this.#consensus.node.term,
      // The servers tell of an outage. Behind a relay, there are too many agents for that.
      hasQuorum: this.#quorum.hasQuorum || this.#relays.client !== undefined,
      isCurrent: this.#current === 'yes',
    });
    if (report !== undefined) this.#ownProposals.offer(report.type, report, this.#nowMs);
  }

  #clientCommand(input: Extract<LoopInput, { type: 'command' }>): void {
    const screened = screenClientCommand(this.state, this.#options.hostId, input);
    if (typeof screened === 'string') this.#commands.add(input, screened, this.#nowMs);
    else this.#ports.client.commandDone(input.id, { type: 'result', result: screened });
  }

  #received(arrived: Arrived): void {
    const { from } = arrived;
    if (!isPlausible(arrived.message, this.#consensus.node.term, this.state.index)) {
      this.#ports.journal.log('warn', 'loop.implausible', { from, type: arrived.message.type });
      return;
    }
    const passed = this.#screening.pass(arrived, this.#nowMs);
    if (passed !== undefined && 'compareAt' in passed) this.#comparisons.named(passed.compareAt);
    const message = passed && this.#relays.receive(from, passed);
    if (message === undefined) return;
    // Only a message that has passed the checks counts as contact. A host whose answers are all dropped gets no lease,
    // so it must not count as reachable and get VMs.
    this.#lastHeard.heard(from, this.#nowMs);
    if (message.type === 'members') {
      this.#introductions.received(this.state, from, message, this.#nowMs);
      return;
    }
    if (message.type === 'raft' && message.message.type === 'MsgPreVote' && message.message.index < this.state.index) {
      // A candidate hears from no leader. It may not know the leader as a member yet.
      this.#introductions.introduce(this.state, from);
    }
    if (message.type === 'leaseRenew') this.#renewal(from, message);
    else if (message.type === 'leaseGrant') this.#leases.received(from, message);
    else if (message.type === 'slowLeader') this.#succession.slow.received(from, message);
    else if (message.type === 'resync') this.#resync(from, message);
    else this.#consensus.receive(from, message);
  }

  #resync(from: NodeId, { message }: ResyncMessage): void {
    if (message.type === 'snapshotChunk') this.#resyncTarget.received(from, message);
    else this.#resyncSource.acknowledged(from, message);
  }

  #renewal(from: NodeId, message: LeaseRenewMessage, isRelayed = false): void {
    if (message.stateHash !== undefined) this.#comparisons.reported(from, message.stateHash);
    this.#control.keepingUp.received(from, message);
    // A host that lags behind the log cannot use a lease, but each grant would delay the failover of its VMs.
    if (this.#control.keepingUp.isBehind(from)) return;
    this.#leases.received(from, message, isRelayed);
  }

  #readConfirmed(context: string, index: number): void {
    this.#reads.confirmed(context, index);
    this.#reads.applied(this.#consensus.applied.index);
  }

  get #leader(): NodeId {
    return this.#relays.client?.leader ?? this.#quorum.leader(this.#consensus, this.#nowMs);
  }

  #updateQuorum(): void {
    const extraTicks = this.#rest.slowestBeat(this.#consensus, this.state) - this.#options.heartbeatTicks;
    this.#quorum.update(this.#consensus, this.#leader, this.#nowMs, extraTicks);
    if (!this.#quorum.hasQuorum) this.#current = 'no';
    else if (this.#current === 'no') this.#askCurrent();
  }

  /** Starts the linearizable read that confirms that the state is current. */
  #askCurrent(): void {
    this.#current = 'asked';
    this.#read(Number.POSITIVE_INFINITY, (outcome) => {
      this.#current = outcome.type === 'ready' && this.#quorum.hasQuorum ? 'yes' : 'no';
      this.#workers.stateChanged();
    });
  }

  /** Starts a linearizable read. */
  #read(deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    this.#reads.add({ deadlineMs, receivedAtMs: this.#nowMs, done });
  }

  /** A read for a client, which may cancel it by its id. */
  #readForClient(id: number, deadlineMs: number): void {
    const done = (outcome: ReadOutcome): void => this.#ports.client.readDone(id, outcome);
    this.#reads.add({ deadlineMs, receivedAtMs: this.#nowMs, done, id });
  }

  /** Starts a linearizable read for the loop itself, which does not count as a pending request. */
  #prove(done: (outcome: ReadOutcome) => void): void {
    this.#ownReadCount++;
    this.#read(this.#nowMs + PROOF_TIMEOUT_MS, (outcome) => {
      this.#ownReadCount--;
      done(outcome);
    });
  }

  /** A read that a majority confirms proves that this host was leader after the read began. */
  #askMajority(done: (isProven: boolean) => void): void {
    this.#prove((outcome) => done(outcome.type === 'ready' && this.#consensus.isLeader));
  }

  #proveLeadership(): void {
    this.#prove((outcome) => {
      if (outcome.type === 'ready') this.#leases.proved(this.state, this.#ownProposals.keys());
      else this.#leases.notProved();
    });
  }

  #propose(): void {
    propose({
      /** An agent proposes through its relay, and the leader of a cluster with relays through a queue (`intake`). */
      consensus: this.#relays.client ?? this.#relays.intake ?? this.#consensus,
      state: this.state,
      topology: this.#introductions.topology,
      own: this.#ownProposals,
      commands: this.#commands,
      encode: (requestId, command, principal, permit) =>
        this.#replica.encode({ requestId, command, principal, permit, atMs: this.#wallMs }),
      unreadable: (command) => this.#replica.unreadable(command),
      trace: this.#ports.trace,
      nowMs: this.#nowMs,
    });
  }

  #askReads(): void {
    if (!this.#reads.ready || !this.#quorum.hasQuorum) return;
    const context = `${this.#options.hostId}.${this.#options.bootId}.${this.#readSequence++}`;
    this.#reads.ask(context, this.#nowMs);
    (this.#relays.client ?? this.#consensus).readIndex(context);
  }

  #batchApplied(meta: SnapshotMeta): void {
    this.#reads.applied(meta.index);
    this.#control.stateChanged();
    this.#leases.stateChanged();
    this.#workers.stateChanged(this.isUnderLoad);
    this.#introductions.update(this.state);
  }

  #restore(meta: SnapshotMeta, records: Iterable<readonly [string, Uint8Array]>): void {
    this.#replica.restore(meta.index, records);
    this.#ports.journal.log('info', 'snapshot.restored', { index: meta.index });
    this.#stateReplaced(meta);
  }

  #stateReplaced(meta: SnapshotMeta): void {
    this.#ports.client.reset(meta.index);
    this.#batchApplied(meta);
  }

  #publish(): void {
    const changes = this.#replica.takeChanges();
    if (changes.length > 0) this.#ports.client.changed(changes);
  }

  #leadershipChanged(leader: NodeId, isLeader: boolean): void {
    this.#ports.journal.log('info', isLeader ? 'raft.leading' : 'raft.following', {
      leader,
      term: this.#consensus.node.term,
    });
    if (!isLeader) this.#control.stepDown();
    this.#leases.leadership(isLeader);
    // Messages to the previous leader may be lost. The new leader gets them again, with the same request ids.
    this.#commands.proposeAgain(Number.POSITIVE_INFINITY);
    this.#reads.askAgain(Number.POSITIVE_INFINITY);
    this.#ownProposals.clear();
    this.#updateQuorum();
  }
}
