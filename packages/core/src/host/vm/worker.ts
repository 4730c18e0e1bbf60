/**
 * Runs the reconciler of the host: compares what the cluster wants with what the driver finds, and produces driver
 * actions and reports. It acts only while the state is known to be current, so that a host that was away does not act
 * on an old assignment.
 */

import { Backoff } from './backoff.ts';
import { withoutOthers } from '../marks.ts';
import { reconcile } from './reconcile.ts';
import { type HostSelf, selfReport } from './self-report.ts';
import { keptSources } from './sources.ts';
import type { VolumeView } from '../volumes/gate.ts';
import { driverVm } from './want.ts';
import type { LeaseState } from '../../lease/host-lease.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { HostFacts } from '../../model/host.ts';
import type { ClusterSources } from '../../model/sources.ts';
import { CANCELLED, type DriverAction, type DriverOutcome, type ObservedVm } from '../../ports/driver.ts';
import type { Ports } from '../../ports/ports.ts';
import type { MirrorWorker } from '../mirrors/worker.ts';
import type { NetworkWorker } from '../networks/worker.ts';
import type { OwnProposals } from '../../loop/own-proposals.ts';

/** Ticks between two checks of things that depend on time alone: back-off delays and boot times. */
const LOOK_TICKS = 10;
/** Time in ms after which the driver hears again which sources to keep, and repeats a copy that failed. */
const KEEP_MS = 60_000;
/** Most foreign microVMs that are reported. */
const OTHERS_MAX = 64;
/** Most VMs in one report. */
const REPORTS_PER_COMMAND = 256;

/** The clocks of one run, and whether it may act. */
export interface AgentRun {
  readonly nowMs: number;
  readonly wallMs: number;
  /** Whether the state was confirmed to be current. */
  readonly current: boolean;
  readonly lease: LeaseState;
}

/** The volumes of this host, and the number of foreign ones; null before the first look. */
type HostVolumes = VolumeView & { readonly others: number | null };

/** The parts of the host that a VM needs before it may start. */
export interface HostParts {
  readonly volumes: HostVolumes;
  readonly mirrors: Pick<MirrorWorker, 'observed'>;
  readonly networks: Pick<NetworkWorker, 'observed' | 'facts' | 'guestsChanged'>;
}

function actionName(action: DriverAction): string {
  return action.type === 'build' || action.type === 'start' ? action.vm.name : action.name;
}

/** The reconciler of one host, with its memory. */
export class VmWorker {
  readonly #hostId: number;
  readonly #ports: Pick<Ports, 'driver' | 'journal'>;
  readonly #own: OwnProposals;
  readonly #volumes: HostVolumes;
  readonly #mirrors: HostParts['mirrors'];
  readonly #networks: HostParts['networks'];
  readonly #backoff = new Backoff();
  readonly #inFlight = new Map<string, DriverAction>();
  readonly #byToken = new Map<number, DriverAction>();
  /** Builds that the driver was told to cancel. */
  readonly #cancelled = new WeakSet<DriverAction>();
  #observed: readonly ObservedVm[] | null = null;
  #info: HostSelf | null = null;
  #nextToken = 1;
  #dirty = true;
  #ticks = 0;
  #watched = '';
  #kept: { readonly atMs: number; readonly sources: ClusterSources | undefined } | undefined;

  constructor(hostId: number, ports: Pick<Ports, 'driver' | 'journal'>, own: OwnProposals, parts: HostParts) {
    this.#hostId = hostId;
    this.#ports = ports;
    this.#own = own;
    this.#volumes = parts.volumes;
    this.#mirrors = parts.mirrors;
    this.#networks = parts.networks;
  }

  /** The driver's last observation; null before the first one. */
  get found(): readonly ObservedVm[] | null {
    return this.#observed;
  }

  /** Handles a new observation of the driver. */
  observed(vms: readonly ObservedVm[], nowMs: number): void {
    this.#observed = vms;
    this.#backoff.observed(vms, nowMs);
    this.#dirty = true;
  }

  /** Handles new information about the host itself. */
  hostInfo(info: HostSelf): void {
    this.#info = info;
    this.#dirty = true;
  }

  /** Call this when the applied state has changed. */
  stateChanged(): void {
    this.#dirty = true;
  }

  /** Call this on every tick. */
  tick(): void {
    this.#ticks++;
    if (this.#ticks >= LOOK_TICKS) this.#dirty = true;
  }

  /** Handles the end of an action. */
  driverDone(token: number, outcome: DriverOutcome, nowMs: number): void {
    const action = this.#byToken.get(token);
    if (action === undefined) return;
    this.#byToken.delete(token);
    this.#inFlight.delete(actionName(action));
    this.#backoff.ended(action, outcome, nowMs);
    if (action.type === 'start') this.#networks.guestsChanged();
    // The latest observation already shows the effect of the action.
    if (this.#observed !== null) this.#backoff.observed(this.#observed, nowMs);
    const fields = { vm: actionName(action), action: action.type };
    if (outcome.ok) this.#ports.journal.log('info', 'host.actionDone', fields);
    else if (outcome.reason !== CANCELLED)
      this.#ports.journal.log('warn', 'host.actionFailed', {
        ...fields,
        reason: outcome.reason,
        message: outcome.message,
      });
    this.#dirty = true;
  }

  /** Reconciles, acts and reports, if anything has changed since the last run. */
  run(state: ClusterState, { nowMs, wallMs, current, lease }: AgentRun): void {
    if (!this.#dirty || !current || state.cluster === undefined) return;
    this.#dirty = false;
    this.#ticks = 0;
    this.#reportHost(state, nowMs);
    this.#watch(state);
    this.#keepSources(state, nowMs);
    if (this.#observed === null) return;
    const { actions, reports, removed, built, back, ports, sources, unwanted } = reconcile({
      state,
      hostId: this.#hostId,
      observed: withoutOthers(state, this.#hostId, this.#observed),
      configured: this.#info?.facts.sources,
      inFlight: this.#inFlight,
      backoff: this.#backoff,
      volumes: this.#volumes,
      mirrors: this.#mirrors.observed,
      networks: this.#networks.observed,
      nowMs,
      bootMs: lease.nowMs,
      wallMs,
      lease,
    });
    for (const name of unwanted) this.#cancel(name);
    for (const action of actions) this.#perform(action);
    for (let at = 0; at < reports.length; at += REPORTS_PER_COMMAND) {
      const part = reports.slice(at, at + REPORTS_PER_COMMAND);
      this.#own.offer(`vmReport/${at}`, { type: 'vmReport', hostId: this.#hostId, reports: part }, nowMs);
    }
    for (const command of removed) this.#own.offer(`vmRemoved/${command.uid}`, command, nowMs);
    for (const command of back) this.#own.offer(`vmDataFound/${command.uid}`, command, nowMs);
    for (const command of ports) this.#own.offer(`vmPortsInUse/${command.uid}`, command, nowMs);
    for (const command of sources) this.#own.offer(`vmSourcesFound/${command.uid}`, command, nowMs);
    for (const command of built) this.#own.offer(`vmMoveBuilt/${command.uid}`, command, nowMs);
  }

  /** Cancels the build of a VM, once. */
  #cancel(name: string): void {
    const action = this.#inFlight.get(name);
    if (action === undefined || this.#cancelled.has(action)) return;
    this.#cancelled.add(action);
    this.#ports.journal.log('info', 'host.buildCancelled', { vm: name });
    for (const [token, one] of this.#byToken) if (one === action) this.#ports.driver.cancel(token);
  }

  #perform(action: DriverAction): void {
    const token = this.#nextToken++;
    this.#byToken.set(token, action);
    this.#inFlight.set(actionName(action), action);
    this.#ports.journal.log('info', 'host.action', { vm: actionName(action), action: action.type });
    this.#ports.driver.perform(token, action);
    // The new action should be reported.
    this.#dirty = true;
  }

  #reportHost(state: ClusterState, nowMs: number): void {
    const host = state.host(this.#hostId);
    if (host === undefined || this.#info === null || state.cluster === undefined) return;
    const others = this.#others(state) ?? host.facts?.others;
    // A restart of n3xd must not make the host lose its trunk for a moment.
    const trunk = host.facts?.trunk;
    const facts = {
      ...this.#info.facts,
      ...(others === undefined || others === 'none' ? {} : { others }),
      ...(this.#networks.facts ?? (trunk === undefined ? {} : { trunk })),
    };
    const info = { ...this.#info, facts };
    const report = selfReport(host, info, state.cluster.commandFormat);
    if (report !== undefined) this.#own.offer('hostReport', report, nowMs);
  }

  /** Leftovers of other clusters and hosts on this host's disks; undefined until everything was examined. */
  #others(state: ClusterState): HostFacts['others'] | 'none' {
    const volumes = this.#volumes.others;
    if (this.#observed === null || volumes === null) return undefined;
    const found = withoutOthers(state, this.#hostId, this.#observed);
    const vms = found.flatMap(({ name, leftBy }) => (leftBy === undefined ? [] : [name.slice(0, 64)])).sort();
    return vms.length === 0 && volumes === 0 ? 'none' : { vms: vms.slice(0, OTHERS_MAX), volumes };
  }

  #keepSources(state: ClusterState, nowMs: number): void {
    const sources = state.cluster?.sources;
    if (this.#kept !== undefined && nowMs - this.#kept.atMs < KEEP_MS && same(this.#kept.sources, sources)) return;
    this.#kept = { atMs: nowMs, sources };
    this.#ports.driver.keepSources(keptSources(state, this.#hostId));
  }

  #watch(state: ClusterState): void {
    const vms = [...state.vmsOnHost(this.#hostId)].flatMap((vm) =>
      vm.assignment === null ? [] : [{ vm: driverVm(vm, vm.assignment.epoch), power: vm.power }],
    );
    const watched = vms.map(({ vm, power }) => `${vm.uid}.${vm.epoch}.${vm.generation}.${power}`).join(' ');
    if (watched === this.#watched) return;
    this.#watched = watched;
    this.#ports.driver.watch(vms);
  }
}
