/**
 * Simulates diverging states. It alters one record outside the log, on the leader, on another host, or on all agents.
 * The cluster's comparison of states must name those hosts, and a simulated operator then resyncs them, which replaces
 * their state.
 */
import { assert } from '@n3x/core/base/assert';
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { isOutvoted, isServer } from '@n3x/core/machine/host/divergence';
import { CLUSTER_KEY } from '@n3x/core/machine/state/record';
import { encodeRecord, readRecord } from '@n3x/core/machine/state/record-codec';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Cluster } from '@n3x/core/model/cluster/cluster';
import { DIVERGENCE_NAMED, hasCorruption, RESYNC_DURABLE, withCorruption } from '../checkers/divergence.ts';
import type { Trace } from '../trace/trace.ts';
import { Violation, type WorldObserver } from '../world/observer.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

const ALTER_WITHIN_MS = 5_000;
const DETECT_WITHIN_MS = 60_000;
/** Time in ms for which a disk delays the write of a resynced state. */
const STALL_MS = 300;

function decodeCluster(bytes: Uint8Array): Cluster {
  const record = readRecord(CLUSTER_KEY, bytes);
  assert(record.kind === 'cluster', 'the key says so');
  return record;
}

function hasAlteredState(host: SimulatedHost | undefined): boolean {
  return hasCorruption(host?.loop?.state.cluster);
}

/**
 * Adds divergence to a run. Without other faults, the comparison must find the altered hosts within a minute, and
 * `SingleFaultChecker` checks that no VM is disturbed.
 */
export class DivergenceFeature implements WorkloadFeature {
  readonly #counts = { statesAltered: 0, leadersAltered: 0, divergencesNamed: 0, resyncs: 0, resyncsInterrupted: 0 };
  readonly checker: WorkloadFeature['checker'] = {
    counts: this.#counts,
    applied: (_changes, applied) => {
      if (applied?.result.ok && applied.result.changed) this.#applied(applied.proposal.command);
    },
  };
  readonly observer: WorldObserver = {
    writing: ({ id }, { applied }) => {
      if (applied?.replacesAll) this.#disturbResyncWrite(id);
    },
  };
  readonly #world: () => World;
  readonly #random: Random;
  readonly #hasNoFaults: boolean;
  readonly #mayCrash: boolean;
  /** The altered hosts that no comparison has found yet. */
  readonly #undetected = new Set<SimulatedHost>();

  constructor(world: () => World, random: Random, hasNoFaults: boolean, mayCrash: boolean) {
    this.#world = world;
    this.#random = random;
    this.#hasNoFaults = hasNoFaults;
    this.#mayCrash = mayCrash;
  }

  around(inner: Tampering): Tampering {
    return inner;
  }

  start(trace: Trace): void {
    const world = this.#world();
    world.timeline.after(this.#random.below(ALTER_WITHIN_MS), () => {
      for (const host of this.#pickHostsToAlter()) this.#alter(host, trace);
      world.timeline.after(DETECT_WITHIN_MS, () => {
        const [missed] = this.#undetected;
        if (this.#hasNoFaults && missed !== undefined)
          throw new Violation(DIVERGENCE_NAMED, `the state of ${missed.name} has differed for a minute, unnoticed`);
      });
    });
    new SimulatedUsers(world, this.#random.fork('operator'), trace, {
      name: 'resync',
      pauseMs: 1_500,
      choose: (state) => this.#requests(state),
      text: ({ name }) => `asks for a fresh state for ${name}`,
    }).start();
  }

  finish(): void {
    // The operator keeps working, because a comparison can take longer than the load.
  }

  whyNotSettled(state: ClusterState): string | undefined {
    const diverged = [...state.hosts()].find(({ divergence, reachable }) => reachable && divergence !== undefined);
    if (diverged !== undefined) return `${diverged.name} still counts as differing`;
    const members = this.#world().hosts.filter(({ id, isUp }) => isUp && state.host(id) !== undefined);
    return new Set(members.map(hasAlteredState)).size > 1 ? 'the states still differ' : undefined;
  }

  #pickHostsToAlter(): SimulatedHost[] {
    const { hosts, leader } = this.#world();
    const agents = hosts.filter(({ id, loop }) => loop?.state.host(id)?.settings.role === 'agent');
    const choice = this.#random.below(4);
    if (choice < 2 && agents.length > 0) return agents;
    const victim = choice % 2 === 0 ? leader : hosts[this.#random.below(hosts.length)];
    return victim === undefined ? [] : [victim];
  }

  /** Alters the cluster record of a host, both in memory and on its disk. */
  #alter(host: SimulatedHost, trace: Trace): void {
    const state = host.loop?.state;
    if (state?.cluster === undefined) return;
    const cluster = withCorruption(state.cluster);
    state.put(cluster);
    state.seal([[CLUSTER_KEY, cluster]]);
    host.disk.alter(CLUSTER_KEY, (bytes) => encodeRecord(withCorruption(decodeCluster(bytes))));
    trace.record({ type: 'note', text: `a record changes on ${host.name}` });
    this.#undetected.add(host);
    this.#counts.statesAltered++;
    if (host === this.#world().leader) this.#counts.leadersAltered++;
  }

  /**
   * Returns the operator's resync requests. If no majority has outvoted a host, the operator names a server with an
   * unaltered state as the source, or any server if all are altered.
   */
  #requests(state: ClusterState): Extract<Command, { type: 'hostResync' }>[] {
    const hosts = [...state.hosts()];
    const isHostAltered = (id: number): boolean => hasAlteredState(this.#world().hostById(id));
    const servers = hosts.filter((host) => isServer(host) && host.reachable);
    const trusted = servers.find(({ id }) => !isHostAltered(id)) ?? servers[0];
    if (trusted === undefined) return [];
    return hosts.flatMap((host) => {
      const { id, name, divergence } = host;
      if (divergence === undefined || divergence.resync !== undefined) return [];
      // A resync is pointless if the host already has the same state as its source: the first witness (a server of the
      // majority), or else the trusted server.
      if (isHostAltered(id) === isHostAltered(divergence.witnessIds[0] ?? trusted.id)) return [];
      return { type: 'hostResync' as const, name, ...(!isOutvoted(host) && { from: trusted.name }) };
    });
  }

  /** Delays the write of a resynced state, and sometimes cuts the power before the write ends. */
  #disturbResyncWrite(id: number): void {
    const host = this.#world().hostById(id);
    if (host === undefined) return;
    host.disk.stall();
    this.#world().timeline.after(STALL_MS, () => {
      const crashes = this.#mayCrash && host.isUp && this.#counts.resyncsInterrupted < 2 && this.#random.below(2) === 0;
      if (crashes) {
        this.#counts.resyncsInterrupted++;
        host.crash('power');
        host.start();
      }
      host.disk.resume();
    });
  }

  /**
   * Counts detected divergences and resyncs. Checks that a host reports a resync only once the new state is on its
   * disk.
   */
  #applied(command: Command): void {
    if (command.type === 'hostStatesCompared') {
      for (const host of this.#undetected) {
        if (command.differingIds.includes(host.id) && this.#undetected.delete(host)) this.#counts.divergencesNamed++;
      }
    }
    if (command.type !== 'hostResynced') return;
    this.#counts.resyncs++;
    const host = this.#world().hostById(command.hostId);
    const stored = host?.disk.record(CLUSTER_KEY);
    if (
      host?.loop !== undefined &&
      stored !== undefined &&
      hasCorruption(decodeCluster(stored)) &&
      !hasAlteredState(host)
    )
      throw new Violation(RESYNC_DURABLE, `${host.name} reports a fresh state, but its disk has the former one`);
  }
}
