/**
 * The worker that runs the reconciler of a host's VMs, starts its actions, and proposes its reports. It also reports
 * the host's own facts, and on the leader looks up sources for confined hosts.
 */

import type { LeaseState } from '../../lease/host-lease.ts';
import { withRelayMark } from '../../machine/relay-mark.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { graceMsOnHost } from '../../machine/vm/grace.ts';
import type { ClusterSources } from '../../model/cluster/sources.ts';
import type { HostFacts } from '../../model/host/host.ts';
import { streamOf } from '../../model/move/move.ts';
import { isOrderly } from '../../model/vm/run-state.ts';
import { asRunning, runningLinksOf } from '../../model/vm/running-links.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { isWatched } from '../../model/vm/vm.ts';
import type { DriverVm } from '../../ports/driver.ts';
import { CANCELLED, type DriverAction, type DriverOutcome, type ObservedVm } from '../../ports/driver.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import { disownForeignVms } from '../marks.ts';
import { MirrorWorker } from '../mirrors/worker.ts';
import { NeedsWorker } from '../needs/worker.ts';
import { keptPaths } from '../networks/paths.ts';
import { NetworkWorker } from '../networks/worker.ts';
import { unrecordedOn } from '../volumes/guest-volumes.ts';
import { VolumeWorker } from '../volumes/worker.ts';
import { type FindWorker, type Schedule, type WholeTurn, WORK_MISSED, Worker, type WorkerHost } from '../worker.ts';
import { FRESH_ACTIONS } from './assigned.ts';
import { Backoff } from './backoff.ts';
import { unmanagedGuests } from './claims.ts';
import { deviceReleases } from './devices.ts';
import { isLookup, Lookups } from './lookups.ts';
import { OrderWaits } from './order-waits.ts';
import type { Reconciliation } from './pass.ts';
import { reconcile } from './reconcile.ts';
import { RestingVms } from './resting.ts';
import { type HostSelf, selfReport } from './self-report.ts';
import { keptSources } from './sources.ts';
import { StopDelay } from './stop-delay.ts';
import { stopLimitOf } from './stop-limit.ts';
import { driverVm } from './want.ts';
import { needsNoQuorum } from './without-quorum.ts';

/** Time in ms after which the driver is told again which sources to keep, and retries a failed copy. */
const KEEP_SOURCES_MS = 60_000;
/** Maximum time in ms between two runs that counts towards the wait for a freeze. A stalled daemon observes nothing. */
const FREEZE_WAIT_STEP_MS = 5_000;
/** Maximum number of foreign microVMs that are reported. */
const FOREIGN_VMS_MAX = 64;
/** Maximum number of VMs in one report. */
const REPORTS_PER_COMMAND = 256;
/** Maximum number of lookup results that are proposed in one run. */
const LOOKUP_ANSWERS_MAX = 64;

function vmNameOf(action: DriverAction): string {
  return action.type === 'build' || action.type === 'start' ? action.vm.name : action.name;
}

/** A VM that the driver watches. */
interface Watched {
  readonly vm: Vm;
  readonly epoch: number;
  /**
   * Time in ms that it runs on after the fencing watchdog has fired. Set only if the watchdog freezes it instead of
   * killing it.
   */
  readonly graceMs: number | undefined;
  readonly stopLimit: DriverVm['stopLimit'];
}

/** Returns the VM's DHCP leases as one string, for comparison. */
function dhcpAddressesOf({ seenAddresses }: Vm): string | undefined {
  return seenAddresses?.map(({ leased }) => leased).join();
}

/** The facts about a host's networks that outlast a restart of its n3xd. */
function lastingNetworkFacts(facts: HostFacts | undefined): Partial<HostFacts> {
  const { trunk, bridges, blockedNetworks, networkProblems, listeners } = facts ?? {};
  return {
    ...(trunk && { trunk }),
    ...(bridges && { bridges }),
    ...(blockedNetworks && { blockedNetworks }),
    ...(networkProblems && { networkProblems }),
    ...(listeners && { listeners }),
  };
}

function isSameWatch({ vm, epoch, graceMs, stopLimit }: Watched, other: Watched | undefined): boolean {
  if (epoch !== other?.epoch || graceMs !== other.graceMs || stopLimit !== other.stopLimit) return false;
  if (vm === other.vm) return true;
  const { uid, generation, power, fenceChange } = other.vm;
  if (vm.fenceChange?.index !== fenceChange?.index) return false;
  if (runningLinksOf(vm)?.index !== runningLinksOf(other.vm)?.index) return false;
  return (
    vm.uid === uid &&
    vm.generation === generation &&
    vm.power === power &&
    dhcpAddressesOf(vm) === dhcpAddressesOf(other.vm)
  );
}

/** Runs one action at a time for each VM. */
export class VmWorker extends Worker<'driver', DriverAction, WholeTurn> {
  readonly #volumes: VolumeWorker;
  readonly #mirrors: MirrorWorker;
  readonly #networks: NetworkWorker;
  readonly #needs: NeedsWorker;
  readonly #backoff = new Backoff();
  readonly #stopDelay = new StopDelay();
  readonly #lookups = new Lookups();
  readonly #orderWaits = new OrderWaits();
  readonly #resting = new RestingVms(this.host.checksSkips);
  /** When each build and start began. */
  readonly #beganMs = new WeakMap<DriverAction, number>();
  /** Builds that the driver was told to cancel. */
  readonly #cancelled = new WeakSet<DriverAction>();
  #observed: readonly ObservedVm[] | null = null;
  #hostInfo: HostSelf | null = null;
  /** For each VM that is still frozen: the end of the lease with which the driver was last asked to thaw it. */
  #thawing = new Map<string, number>();
  #freezeWaits: ReadonlyMap<string, number> = new Map();
  #lastPassMs = 0;
  #ranHere: ReadonlySet<string> = new Set();
  protected override readonly schedule: Schedule = { runsAlone: true, settles: true };
  #watched: readonly Watched[] = [];
  /** A cache, because most VMs stay the same when one changes. */
  readonly #driverVms = new WeakMap<Vm, DriverVm>();
  /**
   * The inputs of the host's report when the log last matched it. While they stay the same, the report is not compared
   * again, because doing that for each log entry slows writes.
   */
  #lastReportInputs: readonly unknown[] = [];
  /** When the driver was last told which sources to keep, and the cluster's sources at that time. */
  #lastKeepSources: { readonly atMs: number; readonly sources: ClusterSources | undefined } | undefined;

  constructor(host: WorkerHost<'driver'>, find: FindWorker) {
    super(host);
    this.#volumes = find(VolumeWorker);
    this.#mirrors = find(MirrorWorker);
    this.#networks = find(NetworkWorker);
    this.#needs = find(NeedsWorker);
  }

  /** The driver's last observation; null before the first one. */
  get found(): readonly ObservedVm[] | null {
    return this.#observed;
  }

  override handle(input: DriverInput, nowMs: number): void {
    switch (input.type) {
      case 'driverDone':
        this.#done(input.token, input.outcome, nowMs);
        return;
      case 'observed':
        this.#observed = input.vms;
        this.#backoff.observed(input.vms, nowMs);
        break;
      case 'hostInfo':
        this.#hostInfo = input;
        break;
      // A VM may be waiting for one of these.
      case 'volumeDone':
      case 'volumesObserved':
      case 'mirrorsObserved':
      case 'networksObserved':
      case 'needsObserved':
        break;
      default:
        return;
    }
    this.wake();
  }

  #done(token: number, outcome: DriverOutcome, nowMs: number): void {
    const action = this.ended(token);
    if (action === undefined) return;
    if (isLookup(action)) {
      this.#lookups.ended(action, outcome);
      return;
    }
    this.#backoff.ended(action, outcome, nowMs);
    if (action.type === 'start') this.#networks.guestsChanged();
    if (action.type === 'start' && outcome.ok) this.#orderWaits.started(action.vm.uid);
    // The latest observation already shows the effect of the action.
    if (this.#observed !== null) this.#backoff.observed(this.#observed, nowMs);
    const fields = { vm: vmNameOf(action), action: action.type };
    if (outcome.ok) this.host.ports.journal.log('info', 'host.actionDone', fields);
    else if (outcome.reason !== CANCELLED)
      this.host.ports.journal.log('warn', 'host.actionFailed', {
        ...fields,
        reason: outcome.reason,
        message: outcome.message,
      });
  }

  protected reconcile({ state, current, isLeader = false, nowMs, wallMs, lease }: WholeTurn): void {
    const observed = this.#observed && disownForeignVms(state, this.host.id, this.#observed);
    if (current) this.#reportHost(state, observed, lease, wallMs);
    this.#watch(state);
    if (current) this.#keepSources(state, nowMs);
    if (this.#lastKeepSources !== undefined) this.runAgain(this.#lastKeepSources.atMs + KEEP_SOURCES_MS);
    if (current) this.#lookUp(state, isLeader, nowMs);
    if (this.#observed === null || observed === null) {
      this.runAgain();
      return;
    }
    this.#discountStall(nowMs);
    const input = {
      state,
      hostId: this.host.id,
      observed,
      facts: this.#hostInfo?.facts,
      configured: this.#hostInfo?.facts.sources,
      inFlight: this.#inFlight(),
      freshActions: this.#countFreshActions(nowMs),
      backoff: this.#backoff,
      volumes: this.#volumes,
      mirrors: this.#mirrors.observed,
      networks: this.#networks.observed,
      needs: this.#needs,
      nowMs,
      bootMs: lease.nowMs,
      wallMs,
      lease,
      isAlone: !current,
      startWaits: this.#orderWaits.startWaits,
      restarting: this.#orderWaits.restarting,
      stopWaits: this.#orderWaits.stopWaits,
      freezeWaits: this.#freezeWaits,
      ranHere: this.#ranHere,
    };
    const result = reconcile(input, this.#resting);
    for (const vm of this.#resting.missed) this.host.ports.journal.log('warn', WORK_MISSED, { vm });
    const isTimeless = lease.problem === null && this.#isTimeless(state, observed, result);
    this.runAgain(isTimeless ? this.#resting.nextFullPassMs : undefined);
    const { actions, thaw, reports, removed, built, live, dataFound, ports, sources, unwanted } = result;
    this.#orderWaits.remember(result, state, this.host.id, observed);
    if (result.freezeWaits.length + this.#freezeWaits.size > 0) this.#freezeWaits = new Map(result.freezeWaits);
    if (result.ranHere.length + this.#ranHere.size > 0) this.#ranHere = new Set(result.ranHere);
    this.#thaw(thaw, lease.untilMs);
    if (!current) {
      for (const action of actions) if (needsNoQuorum(state, action, this.#observed)) this.#perform(action, nowMs);
      return;
    }
    const found = this.#observed;
    this.#backoff.keep({ has: (name) => state.vm(name) !== undefined || found.some((vm) => vm.name === name) });
    for (const name of unwanted) this.#cancel((action) => vmNameOf(action) === name && !isLookup(action));
    const delayContext = { state, observed: this.#observed, nowMs, sentIndex: this.#networks.sentIndex };
    for (const action of this.#stopDelay.due(actions, delayContext)) this.#perform(action, nowMs);
    this.#releaseDevices(state, this.#observed);
    for (let at = 0; at < reports.length; at += REPORTS_PER_COMMAND) {
      const part = reports.slice(at, at + REPORTS_PER_COMMAND);
      this.host.offer(`vmReport/${at}`, { type: 'vmReport', hostId: this.host.id, reports: part });
    }
    for (const command of [...removed, ...dataFound, ...ports, ...sources, ...built, ...live, ...result.confirmed]) {
      this.host.offer(`${command.type}/${command.uid}`, command);
    }
    for (const command of result.compared) this.host.offer(command.type, command);
  }

  /** Whether time alone brings no work: no VM waits for it, none arrives, and none is left over. */
  #isTimeless(state: ClusterState, observed: readonly ObservedVm[], { actions }: Reconciliation): boolean {
    const { id } = this.host;
    if (!this.#resting.areAllTimeless || actions.length + state.indexes.lookups.size > 0) return false;
    if ([...state.vmsMovingTo(id)].length > 0) return false;
    const here = state.indexes.onHost(id);
    return observed.every(({ name, managed }) => managed === undefined || here.has(name));
  }

  #discountStall(nowMs: number): void {
    const stalledMs = nowMs - this.#lastPassMs - FREEZE_WAIT_STEP_MS;
    this.#lastPassMs = nowMs;
    if (stalledMs > 0 && this.#freezeWaits.size > 0)
      this.#freezeWaits = new Map([...this.#freezeWaits].map(([name, sinceMs]) => [name, sinceMs + stalledMs]));
  }

  #countFreshActions(nowMs: number): number {
    let count = 0;
    for (const action of this.running.values()) {
      const forMs = FRESH_ACTIONS.forMs[action.type === 'start' ? 'start' : 'build'];
      if (nowMs - (this.#beganMs.get(action) ?? Number.NEGATIVE_INFINITY) < forMs) count++;
    }
    return count;
  }

  /** The actions on this host's own VMs, by name. */
  #inFlight(): Map<string, DriverAction> {
    const byName = new Map<string, DriverAction>();
    for (const action of this.running.values()) if (!isLookup(action)) byName.set(vmNameOf(action), action);
    return byName;
  }

  #lookUp(state: ClusterState, isLeader: boolean, nowMs: number): void {
    if (state.indexes.lookups.size + this.running.size === 0) return;
    const running = [...this.running.values()].filter(isLookup);
    const { actions, answers, unwanted } = this.#lookups.plan(
      state,
      isLeader ? this.#hostInfo?.facts.sources : undefined,
      running,
      nowMs,
    );
    for (const lookup of unwanted) this.#cancel((action) => action === lookup);
    for (const action of actions) this.begin(this.host.ports.driver, action);
    for (const command of answers.slice(0, LOOKUP_ANSWERS_MAX))
      this.host.offer(`${command.type}/${command.uid}`, command);
  }

  #releaseDevices(state: ClusterState, observed: readonly ObservedVm[]): void {
    if (state.table('device').size === 0) return;
    const turn = { state, hostId: this.host.id, observed, inFlight: this.#inFlight(), backoff: this.#backoff };
    for (const command of deviceReleases(turn)) this.host.offer(`${command.type}/${command.name}`, command);
  }

  /** Asks the driver to thaw VMs, once for each lease. So a failed attempt is repeated with the next renewal. */
  #thaw(names: readonly string[], untilMs: number): void {
    if (names.length + this.#thawing.size === 0) return;
    const before = this.#thawing;
    this.#thawing = new Map(names.map((name) => [name, untilMs]));
    for (const name of names) if (before.get(name) !== untilMs) this.host.ports.driver.thaw(name, untilMs);
  }

  /** Cancels builds or lookups, each once. */
  #cancel(isUnwanted: (action: DriverAction) => boolean): void {
    for (const [token, action] of this.running) {
      if (!isUnwanted(action) || this.#cancelled.has(action)) continue;
      this.#cancelled.add(action);
      this.host.ports.journal.log('info', 'host.buildCancelled', { vm: vmNameOf(action) });
      this.host.ports.driver.cancel(token);
    }
  }

  #perform(action: DriverAction, nowMs: number): void {
    if (action.type === 'build' || action.type === 'start') this.#beganMs.set(action, nowMs);
    this.host.ports.journal.log('info', 'host.action', { vm: vmNameOf(action), action: action.type });
    if (action.type === 'stop' && action.crashed !== undefined && !isOrderly(action.crashed))
      this.host.ports.journal.log('warn', 'host.guestCrashed', { vm: action.name, runState: action.crashed });
    this.begin(this.host.ports.driver, action);
    // The new action should be reported.
    this.wake();
  }

  /** Proposes a `hostReport` if the host's addresses, settings or facts differ from the state. */
  #reportHost(
    state: ClusterState,
    observed: readonly ObservedVm[] | null,
    { isBroken, problem }: LeaseState,
    wallMs: number,
  ): void {
    const host = state.host(this.host.id);
    if (host === undefined || this.#hostInfo === null || state.cluster === undefined) return;
    const leftovers = this.#leftovers(observed) ?? host.facts?.others;
    const unmanaged = observed === null ? host.facts?.unmanaged : unmanagedGuests(observed);
    const { commandFormat } = state.cluster;
    const pools = this.#hostInfo.facts.pools && this.#volumes.poolFacts(this.#hostInfo.facts.pools, host, wallMs);
    const hasLooked = observed !== null && this.#volumes.observed !== null;
    const lostInRecovery = hasLooked
      ? unrecordedOn({ state, hostId: host.id, observed, volumes: this.#volumes })
      : host.facts?.unrecorded;
    // The inputs are compared by identity, so the parts that are new objects in each run become one JSON text.
    const needsNoJson = (pools ?? lostInRecovery ?? unmanaged) === undefined && typeof leftovers !== 'object';
    const findingsKey = needsNoJson ? leftovers : JSON.stringify([leftovers, pools, lostInRecovery, unmanaged]);
    const reportInputs = [host, this.#hostInfo, this.#networks.facts, commandFormat, isBroken, problem, findingsKey];
    if (reportInputs.every((part, at) => part === this.#lastReportInputs[at])) return;
    // Until the drivers have reported, keep the facts that the log has. A restart of n3xd must not make the host lose
    // its trunk, its bridges or its fencing watchdog for a moment.
    const networkFacts = this.#networks.facts ?? lastingNetworkFacts(host.facts);
    const fence = isBroken
      ? { works: false, message: problem ?? '' }
      : (this.#hostInfo.facts.fence ?? host.facts?.fence);
    const { setAside = host.facts?.setAside ?? [], paths: foundPaths, ...detected } = this.#hostInfo.facts;
    const facts = {
      ...detected,
      ...(setAside.length > 0 && { setAside }),
      ...(pools === undefined ? {} : { pools }),
      ...(fence === undefined ? {} : { fence }),
      ...(leftovers === undefined || leftovers === 'none' ? {} : { others: leftovers }),
      ...(unmanaged && { unmanaged }),
      ...keptPaths(state, host, foundPaths),
      ...(lostInRecovery && { unrecorded: lostInRecovery }),
      ...networkFacts,
    };
    const info = { ...this.#hostInfo, facts: withRelayMark(state, facts) };
    const report = selfReport(host, info, commandFormat);
    if (report === undefined) this.#lastReportInputs = reportInputs;
    else this.host.offer('hostReport', report);
  }

  /** Leftovers of other clusters and hosts on this host's disks; undefined until everything was examined. */
  #leftovers(observed: readonly ObservedVm[] | null): HostFacts['others'] | 'none' {
    const volumes = this.#volumes.others;
    if (observed === null || volumes === null) return undefined;
    const vms = observed.filter(({ leftBy }) => leftBy !== undefined).map(({ name }) => name.slice(0, 64));
    return vms.length === 0 && volumes === 0 ? 'none' : { vms: vms.sort().slice(0, FOREIGN_VMS_MAX), volumes };
  }

  #keepSources(state: ClusterState, nowMs: number): void {
    const sources = state.cluster?.sources;
    if (
      this.#lastKeepSources !== undefined &&
      nowMs - this.#lastKeepSources.atMs < KEEP_SOURCES_MS &&
      same(this.#lastKeepSources.sources, sources)
    )
      return;
    this.#lastKeepSources = { atMs: nowMs, sources };
    this.host.ports.driver.keepSources(keptSources(state, this.host.id));
  }

  /** The VMs with a stop in progress, by uid. Undefined if there are none. */
  #stopping(): ReadonlyMap<string | undefined, ObservedVm> | undefined {
    if (this.running.size === 0) return undefined;
    const inFlight = this.#inFlight();
    const found = this.#observed?.filter(({ name }) => inFlight.get(name)?.type === 'stop');
    return new Map(found?.map((one) => [one.managed?.uid, one]));
  }

  /** Tells the driver which VMs to watch, if that has changed. */
  #watch(state: ClusterState): void {
    const vms: Watched[] = [];
    const stopping = this.#stopping();
    const add = (vm: Vm, epoch: number | undefined): void => {
      if (epoch !== undefined)
        vms.push({
          vm,
          epoch,
          graceMs: isWatched(vm) ? graceMsOnHost(state, vm) : undefined,
          stopLimit: stopLimitOf(vm, stopping?.get(vm.uid)),
        });
    };
    for (const vm of state.vmsOnHost(this.host.id)) add(vm, vm.assignment?.epoch);
    for (const vm of state.vmsMovingTo(this.host.id)) add(vm, streamOf(vm)?.index);
    const before = this.#watched;
    this.#watched = vms;
    if (vms.length === before.length && vms.every((one, at) => isSameWatch(one, before[at]))) return;
    this.host.ports.driver.watch(vms.map((one) => ({ vm: this.#forDriver(one), power: one.vm.power })));
  }

  #forDriver({ vm, epoch, graceMs, stopLimit }: Watched): DriverVm {
    const cached = this.#driverVms.get(vm);
    if (cached?.epoch === epoch && cached.graceMs === graceMs && cached.stopLimit === stopLimit) return cached;
    // Probes must ask the guest at the addresses that it has now.
    const running = driverVm(asRunning(vm), epoch);
    const usual: DriverVm = graceMs === undefined ? running : { freezes: true, graceMs, ...running };
    const made = stopLimit === undefined ? usual : { ...usual, stopLimit };
    this.#driverVms.set(vm, made);
    return made;
  }
}
