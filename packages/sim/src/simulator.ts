/**
 * Executes one simulated run. It sets up a cluster, lets it work under load and faults, and then expects it to settle
 * without faults. The seed determines everything. The first violation ends the run.
 */

import { assert } from '@n3x/core/base/assert';
import { SeededRandom } from '@n3x/core/base/random';
import { FAILURE_MEMORY_MS } from '@n3x/core/loop/relay/choice';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { DEFAULT_LEASE_TIMING } from '@n3x/core/model/host/lease-timing';
import { AdoptionChecker } from './checkers/adoption.ts';
import { CONVERGENCE, timeToSettle, whyNotConverged } from './checkers/convergence.ts';
import { DataCheckers } from './checkers/data-rules.ts';
import { FullDiskChecker } from './checkers/full-disk.ts';
import { GuestNetworkChecker } from './checkers/guest-networks.ts';
import { GuestReachChecker } from './checkers/guest-reach.ts';
import { GuestTimeChecker } from './checkers/guest-time.ts';
import { checkLinearizability, LinearizabilityChecker } from './checkers/linearizability.ts';
import { MembershipChecker } from './checkers/membership.ts';
import { NeedlessEndChecker } from './checkers/needless-ends.ts';
import { ForeignDataChecker } from './checkers/others.ts';
import { checkQueues } from './checkers/queue-bounds.ts';
import { isAtRest, MissedWorkChecker, RestChecker } from './checkers/rest.ts';
import { RestartChecker } from './checkers/restarts.ts';
import { RolloutChecker } from './checkers/rollouts.ts';
import { SafetyCheckers } from './checkers/safety.ts';
import { SetNameChecker } from './checkers/set-names.ts';
import { hasSingleFaults, SingleFaultChecker } from './checkers/single-faults.ts';
import { FreezeChecker, SituationChecker } from './checkers/situations.ts';
import { StandstillChecker } from './checkers/standstills.ts';
import { VmOnceChecker } from './checkers/vm-once.ts';
import { VolumeDataChecker } from './checkers/volume-data.ts';
import { AimedFaults } from './faults/aims.ts';
import { type Fault, formatFault, type TimedFault } from './faults/fault.ts';
import { Nemesis } from './faults/inflict.ts';
import { drawSchedule } from './faults/random-schedule.ts';
import { PROFILES } from './profiles/profile.ts';
import { COMPACTIONS, settingsOf } from './run-settings.ts';
import type { RunOptions, RunResult } from './run-types.ts';
import { Trace } from './trace/trace.ts';
import { AccessClients } from './workloads/access.ts';
import { AdoptionWorkload } from './workloads/adopters.ts';
import { BrokenAgentWorkload } from './workloads/agents.ts';
import { attachers as makeAttachers } from './workloads/attachers.ts';
import { HostDeathWorkload } from './workloads/casualties.ts';
import { Clients } from './workloads/clients.ts';
import { collectionUsers } from './workloads/collections.ts';
import { startCordons } from './workloads/cordons.ts';
import { History } from './workloads/history.ts';
import { LockClients } from './workloads/locks.ts';
import { MembershipWorkload } from './workloads/membership.ts';
import { movers as makeMovers } from './workloads/moves.ts';
import { NetworkClients } from './workloads/networks.ts';
import { Operators } from './workloads/operators.ts';
import type { WorkloadFeature } from './workloads/parts.ts';
import { placers as makePlacers } from './workloads/placers.ts';
import { ReinstallWorkload } from './workloads/reinstalls.ts';
import { rolloutUsers as makeRollers } from './workloads/rollouts.ts';
import { SetWorkload } from './workloads/sets.ts';
import { clocksAgree, hasSnapshotUsers, poolsOf, snapshotUsers } from './workloads/snapshot-users.ts';
import { startSourceUsers } from './workloads/sources.ts';
import { featuresOf } from './workloads/subjects.ts';
import { volumeKeepers as makeVolumeKeepers } from './workloads/volume-keepers.ts';
import type { HostLoopOptions } from './world/host-parts.ts';
import { Misbehaviours } from './world/misbehaviour.ts';
import { Observers, Violation } from './world/observer.ts';
import { SharedCodec } from './world/shared-codec.ts';
import { World } from './world/world.ts';

export type { RunOptions, RunResult };

/** Virtual time in ms for the setup of a cluster, per host. */
const SETUP_MS_PER_HOST = 30_000;
const SECOND_MS = 1_000;
/** Factor for the latency of disks while a cluster with replicas settles. */
const SETTLING_DISK_FACTOR = 0.01;

/** Runs one world to its end. Throws only for defects of the simulator itself. */
export function simulate(options: RunOptions): RunResult {
  return new Run(options).run();
}

/** A simulated cluster with its workload, faults and checkers, for one seed. */
class Run {
  readonly #options: RunOptions;
  readonly #random: SeededRandom;
  readonly #stateCodec = new SharedCodec('hashing');
  readonly #rollouts = new RolloutChecker({
    nowMs: () => this.#world.timeline.nowMs,
    state: () => this.#state,
    host: (id) => this.#world.hostById(id),
  });
  readonly #checkers = new SafetyCheckers(this.#stateCodec, (changes, proposal) => {
    this.#rollouts.applied(changes);
    this.#needlessEnds.applied(changes);
    if (this.#state !== undefined) this.#situations.applied(changes, this.#state, proposal);
    if (proposal !== undefined) this.#freezes.applied(changes, proposal);
    if (proposal !== undefined && changes.length > 0) this.#singleFaults?.applied(proposal.proposal);
    this.#volumeData.applied(changes);
    this.#data?.applied(changes, proposal);
    for (const { checker } of this.#features) checker.applied(changes, proposal);
  });
  readonly #trace: Trace;
  readonly #history: History;
  readonly #linearizability: LinearizabilityChecker;
  readonly #restarts = new RestartChecker(() => this.#state);
  readonly #guestTime = new GuestTimeChecker((id) => this.#world.hostById(id));
  readonly #needlessEnds = new NeedlessEndChecker(() => this.#state);
  readonly #situations = new SituationChecker(() => this.#world);
  readonly #freezes = new FreezeChecker(
    () => this.#world,
    () => this.#state,
  );
  readonly #singleFaults: SingleFaultChecker | undefined;
  readonly #fullDisks = new FullDiskChecker();
  readonly #vmOnce: VmOnceChecker;
  readonly #volumeData: VolumeDataChecker;
  readonly #data: DataCheckers | undefined;
  /** One entry for each optional feature that the workload tests, with its own checks, simulated users and drivers. */
  readonly #features: WorkloadFeature[] = [];
  readonly #adoptionChecker = new AdoptionChecker();
  readonly #foreignDataChecker = new ForeignDataChecker();
  readonly #membershipChecker: MembershipChecker;
  readonly #world: World;
  readonly #compaction: HostLoopOptions;
  readonly #operators: Operators;
  readonly #nemesis: Nemesis;
  readonly #faultAimer: AimedFaults;
  readonly #misbehaving: readonly Misbehaviours[];
  #faults: readonly TimedFault[] = [];
  readonly #aimedFaults: TimedFault[] = [];
  /** The time at which the setup ended, and the load and the faults began. */
  #workAtMs = 0;
  #violation: Violation | undefined;
  #convergedAfterMs: number | undefined;
  #linearizabilityCounts = { searched: 0, gaveUp: 0 };
  #faultCount = 0;
  #membershipChangeCount = 0;
  #deadHostCount = 0;
  #locks: LockClients | undefined;
  #networks: NetworkClients | undefined;
  #reinstalls: ReinstallWorkload | undefined;
  #access: AccessClients | undefined;
  #agents: BrokenAgentWorkload | undefined;
  #nextCheckMs = 0;

  constructor(options: RunOptions) {
    const { seed, profile, tampering, onLine, onEvent } = options;
    this.#options = options;
    this.#random = new SeededRandom(seed);
    this.#history = new History(options.wholeHistory === true ? 'all' : 'recent');
    this.#linearizability = new LinearizabilityChecker(this.#history);
    this.#trace = new Trace(() => this.#world.timeline.nowMs, onLine, onEvent);
    const compaction = COMPACTIONS[this.#random.fork('compaction').below(COMPACTIONS.length)];
    assert(compaction !== undefined, 'there must be a compaction to choose');
    this.#compaction = compaction;
    // Leases prevent a second copy of a VM only while clocks stay within the error that they tolerate.
    const leasesHold = options.enforceVmOnce ?? profile.driftPpm <= DEFAULT_LEASE_TIMING.clockError * 1_000_000;
    this.#vmOnce = new VmOnceChecker(leasesHold);
    this.#volumeData = new VolumeDataChecker(() => this.#state, leasesHold);
    const view = { state: () => this.#state, hosts: () => this.#world.hosts };
    this.#data = options.workload.data && new DataCheckers(view, () => this.#world.timeline.nowMs, leasesHold);
    this.#features.push(...featuresOf(options, () => this.#world, view.state, this.#random, leasesHold));
    this.#singleFaults = hasSingleFaults(options) ? new SingleFaultChecker(() => this.#world, view.state) : undefined;
    const misbehaves =
      profile.faults.misbehave !== undefined ||
      options.faults?.some(({ fault }) => fault.type === 'misbehave') === true;
    // A stage that every message passes costs time, so add it only when needed.
    this.#misbehaving = misbehaves ? [new Misbehaviours(() => this.#world, this.#random.fork('misbehaviour'))] : [];
    const aims = { vote: 0, acknowledgement: 0, ...profile.aims, ...options.workload.aims };
    this.#faultAimer = new AimedFaults(
      this.#random.fork('aims'),
      aims,
      (delayMs, fault) => {
        const { nowMs } = this.#world.timeline;
        // Round as in a written schedule, so that the recorded faults can be repeated exactly.
        const timed = { atMs: Math.ceil((nowMs + delayMs - this.#workAtMs) * 1_000) / 1_000, fault };
        this.#aimedFaults.push(timed);
        this.#nemesis.plan([timed], this.#workAtMs);
      },
      () => this.#world.hosts,
      () => this.#world.timeline.nowMs,
    );
    const cluster = settingsOf(options);
    this.#membershipChecker = new MembershipChecker({
      nowMs: () => this.#world.timeline.nowMs,
      views: this.#checkers.views,
      settings: cluster,
    });
    this.#world = new World({
      random: this.#random.fork('world'),
      /** The setup uses faultless links. The profile's links apply once the load begins. */
      links: PROFILES['calm']?.links ?? profile.links,
      latency: profile.disk,
      driver: profile.driver,
      loop: { ...this.#compaction, ...profile.loop, ...(options.workload.isLoaded && { loadPerTick: 0 }) },
      codec: profile.codec ?? 'reference',
      cluster,
      clusterId: '5'.repeat(32),
      formats: profile.upgradesFrom ?? COMMAND_FORMATS,
      stateCodec: this.#stateCodec,
      snapshots: (host) => poolsOf(options.workload, seed, host),
      hasViews: options.workload.views === true,
      hasSources: options.workload.sources === true,
      clocksAgree: clocksAgree(options.workload, this.#random.fork('wall clocks')),
      observer: new Observers([
        this.#trace,
        this.#checkers,
        this.#membershipChecker,
        this.#vmOnce,
        this.#needlessEnds,
        this.#freezes,
        ...(this.#singleFaults === undefined ? [] : [this.#singleFaults]),
        this.#restarts,
        this.#guestTime,
        new StandstillChecker((id) => this.#world.hostById(id)),
        this.#volumeData,
        ...(this.#data?.observers ?? []),
        ...this.#features.flatMap(({ observer }) => observer ?? []),
        new GuestNetworkChecker(),
        new SetNameChecker(),
        new MissedWorkChecker(),
        ...(isAtRest(options) ? [new RestChecker()] : []),
        new GuestReachChecker(() => this.#world.timeline.nowMs, leasesHold),
        this.#adoptionChecker,
        this.#foreignDataChecker,
        this.#rollouts,
        this.#faultAimer,
        ...this.#misbehaving,
      ]),
      tampering: this.#features.reduce((inner, feature) => feature.around(inner), tampering ?? {}),
      onNetworkEvent: (event) => {
        this.#trace.network(event);
        this.#membershipChecker.network(event);
      },
      omitsSent: onEvent === undefined,
      onViolation: (violation) => {
        this.#violation ??= violation;
      },
      onRefused: (host, error) => this.#operators.refused(host, error),
    });
    this.#operators = new Operators({
      world: this.#world,
      trace: this.#trace,
      history: this.#history,
      membershipChanges: options.workload.membership,
      state: () => this.#state,
    });
    const recordFault = (fault: Fault): void => {
      this.#faultCount++;
      this.#singleFaults?.fault(fault);
      this.#situations.fault();
      const text = formatFault({ atMs: 0, fault }).slice('at 0s '.length);
      const leader = `leader (${this.#world.leader?.name ?? 'nobody'})`;
      this.#trace.record({ type: 'fault', text: text.replace(/\bleader\b/, leader) });
    };
    this.#nemesis = new Nemesis(this.#world, recordFault, {
      mayLose: (host) => this.#operators.mayLose(host),
      wipe: (host) => this.#operators.wipe(host),
      remove: (host) => this.#operators.remove(host),
      join: () => this.#operators.join(),
      misbehave: (host, how) => this.#misbehaving[0]?.begin(host.name, how) ?? (() => undefined),
    });
  }

  run(): RunResult {
    try {
      this.#setUp();
      this.#runLoadAndFaults();
      this.#runQuietSecond();
      this.#linearizability.finish();
      this.#linearizabilityCounts = { ...this.#linearizability.counts };
      // With `sharedLocks`, rollouts hold slots of the same locks. The clients' history lacks those, so it cannot be
      // checked.
      if (this.#locks !== undefined && this.#options.workload.sharedLocks !== true) {
        const { searched, gaveUp } = checkLinearizability(this.#locks.history);
        this.#linearizabilityCounts.searched += searched;
        this.#linearizabilityCounts.gaveUp += gaveUp;
      }
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      this.#violation ??= error;
    }
    return this.#result();
  }

  /** Founds the cluster and lets the other hosts join, without faults. */
  #setUp(): void {
    const { hosts, profile, workload } = this.#options;
    const agents = Math.max(profile.agents ?? 0, workload.agents ?? 0);
    this.#world.found();
    for (let number = 2; number <= hosts + agents; number++) {
      const joined: string[] = [];
      this.#world.join((host) => joined.push(host.name), number <= hosts ? 'server' : 'agent');
      this.#advanceUntil(
        () => joined.length > 0,
        () => SETUP_MS_PER_HOST,
        () => `host ${number} cannot join`,
      );
    }
    this.#advanceUntil(
      () => this.#whyNotConverged() === undefined,
      // After an election during the setup, agents avoid their best relays for a while.
      () => SETUP_MS_PER_HOST + (this.#options.workload.directHosts ? FAILURE_MEMORY_MS : 0),
      () => this.#whyNotConverged() ?? '',
    );
  }

  /** Runs the load and the faults for `durationMs`. Then ends both, and waits until the cluster has converged. */
  #runLoadAndFaults(): void {
    const { durationMs, profile, workload } = this.#options;
    const world = this.#world;
    this.#workAtMs = world.timeline.nowMs;
    world.network.setProfile(profile.links);
    const clocks = this.#random.fork('clocks');
    for (const host of world.hosts) host.clock.setRate(clocks.below(2 * profile.driftPpm + 1) - profile.driftPpm);
    const names = world.hosts.map((host) => host.name);
    this.#faults = this.#options.faults ?? drawSchedule(this.#random.fork('faults'), profile, names, durationMs);
    this.#nemesis.plan(this.#faults, this.#workAtMs);
    // A given schedule already contains the aimed faults of its run.
    this.#faultAimer.on = this.#options.faults === undefined;
    const clients = new Clients(world, workload, this.#random.fork('clients'), this.#history, this.#trace);
    clients.start(this.#options.operations);
    const membership = new MembershipWorkload(world, this.#random.fork('membership'), this.#trace, () => this.#state);
    if (workload.membership) membership.start();
    const lockChecker = this.#checkers.locks;
    const locks = new LockClients(world, this.#random.fork('locks'), this.#trace, lockChecker, profile.driftPpm);
    if (workload.locks === true) locks.start();
    const networks = new NetworkClients(world, this.#random.fork('networks'), this.#trace, this.#checkers.addresses);
    if (workload.networks === true) networks.start();
    this.#networks = workload.networks === true ? networks : undefined;
    const casualties = new HostDeathWorkload({
      world,
      random: this.#random.fork('casualties'),
      trace: this.#trace,
      state: () => this.#state,
      mayLose: (host) => this.#operators.mayLose(host),
      join: () => this.#operators.join(),
    });
    if (workload.casualties === true) casualties.start();
    const movers = makeMovers(world, this.#random.fork('movers'), this.#trace, workload.graces);
    if (workload.moves === true) movers.start();
    const rollers = makeRollers(world, this.#random.fork('rollers'), this.#trace, workload);
    if (workload.rollouts === true) rollers.start();
    const volumeKeepers = makeVolumeKeepers(world, this.#random.fork('volumes'), this.#trace);
    if (workload.volumeKeepers === true) volumeKeepers.start();
    const placers = makePlacers(world, this.#random.fork('placers'), this.#trace);
    if (workload.placers === true) placers.start();
    const cordons = startCordons(workload, world, this.#random.fork('cordons'), this.#trace);
    const attachers = makeAttachers(world, this.#random.fork('attachers'), this.#trace);
    if (workload.attachers === true) attachers.start();
    const setWorkload = new SetWorkload(world, this.#random.fork('sets'), this.#trace, () => this.#state);
    if (workload.sets === true) setWorkload.start(workload.published === true, workload.stuck === true);
    if (workload.sources === true) startSourceUsers(world, this.#random.fork('sources'), this.#options.durationMs);
    const adopters = new AdoptionWorkload(world, this.#random.fork('adopters'), this.#trace, this.#adoptionChecker);
    if (workload.adoption === true) adopters.start();
    const reinstalls = new ReinstallWorkload({
      world,
      random: this.#random.fork('reinstalls'),
      trace: this.#trace,
      operators: this.#operators,
      observer: this.#foreignDataChecker,
    });
    if (workload.reinstalls === true) reinstalls.start();
    if (workload.access === true) {
      this.#access = new AccessClients(world, this.#random.fork('access'), this.#trace, this.#checkers.access);
      this.#access.start();
    }
    if (workload.brokenAgents === true) {
      this.#agents = new BrokenAgentWorkload(
        world,
        this.#random.fork('agents'),
        this.#trace,
        this.#checkers.agents,
        this.#membershipChecker,
      );
      this.#agents.start();
    }
    const collectionAppliers = collectionUsers(
      world,
      this.#random.fork('collections'),
      this.#trace,
      this.#checkers.collections,
    );
    if (workload.collections === true) collectionAppliers.start();
    const snapshotTakers = snapshotUsers(world, this.#random.fork('snapshots'), this.#trace, workload);
    if (hasSnapshotUsers(workload)) snapshotTakers.start();
    for (const feature of this.#features) feature.start(this.#trace);
    this.#locks = locks;
    const endMs = world.timeline.nowMs + durationMs;
    this.#advance(endMs, () => membership.retireDeparted());
    const users = [clients, membership, locks, networks, placers, cordons, casualties, movers, rollers, volumeKeepers];
    for (const group of [...users, attachers, setWorkload, adopters, reinstalls, collectionAppliers, snapshotTakers])
      group.finish();
    for (const group of [this.#agents, this.#access, ...this.#features]) group?.finish();
    this.#reinstalls = workload.reinstalls === true ? reinstalls : undefined;
    this.#deadHostCount = casualties.dead;
    this.#membershipChangeCount = membership.changes;
    this.#faultAimer.on = false;
    this.#singleFaults?.faultsEnded();
    this.#nemesis.endAllFaults();
    // Replication never stops adding log entries. With slow links or disks, the hosts would never all have the last
    // entry.
    if (workload.data !== undefined) world.network.setProfile(PROFILES['calm']?.links ?? profile.links);
    if (workload.data === 'replicas') for (const host of world.hosts) host.slowDisk(SETTLING_DISK_FACTOR);
    for (const host of world.hosts)
      host.driver.setProfile({ ...profile.driver, failPermille: 0, hangPermille: 0, exitPermille: 0, illPermille: 0 });
    const faultsEndedMs = world.timeline.nowMs;
    this.#advanceUntil(
      () => {
        membership.retireDeparted();
        if (workload.sets === true && setWorkload.busy() !== undefined) return false;
        if (adopters.busy() !== undefined) return false;
        const usersAreDone =
          clients.busy === 0 && !membership.busy && !this.#operators.busy && locks.busy + networks.busy === 0;
        return usersAreDone && this.#whyNotConverged() === undefined;
      },
      timeToSettle(() => this.#state, Math.max(0, ...this.#features.map(({ settleMs = 0 }) => settleMs))),
      () => {
        if (clients.busy > 0) return `${clients.busy} clients still wait for an answer`;
        const setsReason = workload.sets === true ? setWorkload.busy() : undefined;
        if (setsReason !== undefined) return setsReason;
        const adoptersReason = adopters.busy();
        if (adoptersReason !== undefined) return adoptersReason;
        if (locks.busy > 0) return `${locks.busy} clients of locks have not finished`;
        if (networks.busy > 0) return `${networks.busy} clients of a network still wait for an answer`;
        if (this.#operators.busy) return 'a host that lost its data has no replacement yet';
        return membership.busy ? 'a host has not joined yet' : (this.#whyNotConverged() ?? '');
      },
    );
    this.#convergedAfterMs = world.timeline.nowMs - faultsEndedMs;
  }

  /** Runs a final second without load or faults, and then checks the invariants on the whole state. */
  #runQuietSecond(): void {
    this.#advance(this.#world.timeline.nowMs + SECOND_MS);
    this.#checkers.reference?.recount();
    this.#freezes.finish();
  }

  /** The cluster state according to the checkers' reference copy. */
  get #state() {
    return this.#checkers.reference?.state;
  }

  /** Returns the first reason why the cluster has not converged, or undefined once it has. */
  #whyNotConverged(): string | undefined {
    const state = this.#state;
    if (state === undefined) return 'there is no state yet';
    const why = whyNotConverged(this.#world, state, this.#restarts) ?? this.#data?.whyNotSettled();
    // Report only the first reason. A feature's `whyNotSettled` is called only after all earlier features have settled,
    // because it may clear away something that they wait for.
    return this.#features.reduce((first, feature) => first ?? feature.whyNotSettled(state), why);
  }

  /**
   * Advances time until `ready` returns true. Throws a convergence violation with the reason from `why` when the time
   * limit passes.
   */
  #advanceUntil(ready: () => boolean, limitMs: () => number, why: () => string): void {
    const { timeline } = this.#world;
    const beganMs = timeline.nowMs;
    while (!ready()) {
      const end = beganMs + limitMs();
      if (timeline.nowMs >= end) throw new Violation(CONVERGENCE, `after ${limitMs() / SECOND_MS} s: ${why()}`);
      this.#advance(Math.min(end, timeline.nowMs + SECOND_MS / 10));
    }
  }

  /** Advances time to `untilMs`, and runs the periodic checks once per virtual second. Throws the first violation. */
  #advance(untilMs: number, everySecond: () => void = () => undefined): void {
    const { timeline } = this.#world;
    while (timeline.nowMs < untilMs) {
      timeline.run(Math.min(untilMs, this.#nextCheckMs), () => {
        if (this.#violation !== undefined) throw this.#violation;
      });
      if (timeline.nowMs < this.#nextCheckMs) return;
      this.#nextCheckMs += SECOND_MS;
      checkQueues(this.#world, this.#checkers.views, this.#compaction.lagEntries);
      if (this.#state !== undefined) this.#fullDisks.check(this.#world, this.#state);
      this.#data?.failovers.check(this.#world.leader, this.#checkers.views);
      this.#situations.check(this.#checkers.views);
      this.#singleFaults?.check();
      this.#linearizability.check();
      this.#world.discardGone((id) => this.#state?.host(id) !== undefined);
      this.#options.onSecond?.(timeline.nowMs, this.#world);
      everySecond();
    }
  }

  #result(): RunResult {
    const { timeline, network, hosts } = this.#world;
    const violation = this.#violation;
    if (violation !== undefined) this.#trace.record({ type: 'note', text: `${violation.rule}: ${violation.message}` });
    return {
      seed: this.#options.seed,
      verdict: violation === undefined ? 'passed' : 'violated',
      ...(violation && { violation: { rule: violation.rule, message: violation.message, atMs: timeline.nowMs } }),
      ...(violation?.crashedBy === undefined ? {} : { crashedBy: violation.crashedBy }),
      digest: this.#trace.digest(),
      virtualMs: timeline.nowMs,
      ...(this.#convergedAfterMs === undefined ? {} : { convergedAfterMs: this.#convergedAfterMs }),
      workAtMs: this.#workAtMs,
      faults: [...this.#faults, ...this.#aimedFaults].sort((a, b) => a.atMs - b.atMs),
      history: this.#history,
      counts: {
        hosts: hosts.length,
        events: timeline.executed,
        messages: network.stats().delivered,
        faults: this.#faultCount,
        elections: this.#checkers.elections.elections,
        entries: this.#state?.index ?? 0,
        operations: this.#history.size,
        unanswered: this.#history.unknown,
        membershipChanges: this.#membershipChangeCount,
        voterChanges: this.#membershipChecker.changes,
        ...(this.#options.workload.casualties === true ? { dead: this.#deadHostCount } : {}),
        ...this.#locks?.counts,
        ...(this.#networks === undefined ? {} : { ...this.#checkers.addresses.counts, ...this.#networks.counts }),
        ...(this.#options.workload.sets === true ? { memberUpdates: this.#checkers.sets.updates } : {}),
        ...(this.#options.workload.sources === true ? { reportsWithSources: this.#checkers.sources.builds } : {}),
        historiesSearched: this.#linearizabilityCounts.searched,
        historiesGivenUp: this.#linearizabilityCounts.gaveUp,
        ...this.#restarts.counts,
        vmsFenced: hosts.reduce((sum, host) => sum + host.driver.fencedEnds, 0),
        vmsThawed: this.#needlessEnds.thaws,
        freezesTold: this.#freezes.toldCount,
        promisesKept: this.#situations.keptCount,
        ...(this.#singleFaults === undefined ? {} : { singleFaults: this.#singleFaults.checkedFaults }),
        illRestarts: this.#guestTime.restarts,
        goneFromFullDisks: this.#fullDisks.gone,
        vmCopiesAtOnce: this.#vmOnce.duplicatedVms,
        vmMoves: this.#vmOnce.moves,
        ...(this.#options.workload.adoption === true ? this.#adoptionChecker.counts : {}),
        ...(this.#options.workload.rollouts === true ? this.#rollouts.counts : {}),
        ...this.#reinstalls?.counts,
        ...this.#data?.counts,
        ...Object.fromEntries(this.#features.flatMap(({ checker }) => Object.entries(checker.counts))),
        ...(this.#options.workload.collections === true ? this.#checkers.collections.counts : {}),
        ...(this.#agents === undefined ? {} : { ...this.#checkers.agents.counts, ...this.#agents.counts }),
        ...(this.#access === undefined ? {} : { ...this.#checkers.access.counts, ...this.#access.counts }),
        restartsHeld: hosts.reduce((sum, host) => sum + host.orderly.stopsWithLease, 0),
        startsWithData: this.#volumeData.starts,
        startsWithMovedData: this.#volumeData.moved,
        startsWithDataHandedOn: this.#volumeData.handedOn,
      },
    };
  }
}
