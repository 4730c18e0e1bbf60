/**
 * Injects faults that make VMs fail over with their data. In an outage, a host is unavailable for longer than a lease.
 * Outages hit one host after another. Between them, lags make the replicas on some hosts fall behind.
 */
import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isFenced, type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { ObservedHost } from '../world/observer.ts';
import type { Fault } from './fault.ts';

/** Minimum and maximum durations in ms of an outage and of a lag. */
const OUTAGE_MS = [9_000, 13_000] as const;
const LAG_MS = [8_000, 18_000] as const;
/** Time in ms by which most VMs have their first replica. */
const FIRST_OUTAGE_MS = 7_000;
/** Minimum time in ms between the starts of two outages, and of two lags. */
const OUTAGE_APART_MS = 3_000;
const LAG_APART_MS = 5_000;
/**
 * Time in ms for which a due outage waits for a host whose VM has several replicas. After that, one replica is enough.
 */
const PREFER_SEVERAL_MS = 3_000;
/** Maximum time in ms from an event to its fault. */
const MAX_DELAY_MS = 300;

/** Returns the highest number of replicas that any fenced VM on this host has. */
function maxReplicas(state: ClusterState, hostId: number): number {
  const replicas = [...state.table('snapshot').all()].filter(
    ({ purpose, holders }) => purpose === 'replica' && holders.length > 1,
  );
  const vms = [...state.vmsOnHost(hostId)].filter(({ spec }) => isFenced(spec));
  // A snapshot's parts are its volumes. The first volume identifies the VM.
  const replicasOf = (vm: Vm) => replicas.filter(({ parts }) => parts[0]?.uid === vmVolumes(vm)[0]?.uid);
  return Math.max(0, ...vms.map((vm) => replicasOf(vm).length));
}

/** Decides when and how hosts become unavailable. A majority of the hosts is always spared. */
export class Outages {
  readonly #random: Random;
  readonly #nowMs: () => number;
  readonly #schedule: (delayMs: number, fault: Fault) => void;
  /** When each host is back, by its name. */
  readonly #returnMsByHost = new Map<string, number>();
  #nextOutageMs = FIRST_OUTAGE_MS;
  #nextLagMs = 0;

  /** `later` schedules a fault. */
  constructor(random: Random, nowMs: () => number, later: (delayMs: number, fault: Fault) => void) {
    this.#random = random;
    this.#nowMs = nowMs;
    this.#schedule = later;
  }

  /**
   * Called when a guest has written on this host. May start an outage, so that the host fails with writes that no
   * replica has.
   */
  written(host: ObservedHost): void {
    const state = host.loop?.state;
    const overdueMs = this.#nowMs() - this.#nextOutageMs;
    if (overdueMs < 0 || state === undefined) return;
    if (maxReplicas(state, host.id) >= (overdueMs < PREFER_SEVERAL_MS ? 2 : 1)) this.#startOutage(host);
  }

  /**
   * Called when this host has restored a volume or is transferring one. May start an outage before the VM has a new
   * replica, or before it has even started.
   */
  restored(host: ObservedHost): void {
    if (this.#random.below(8) === 0) this.#startOutage(host);
  }

  /**
   * Called when this host has fetched a snapshot. May start a lag: the host misses the next snapshots, because its pool
   * is full or the source is cut off.
   */
  fetched({ name: host, loop }: ObservedHost, id: string): void {
    const source = loop?.state.table('snapshot').get(id)?.holders[0]?.host;
    if (this.#nowMs() < this.#nextLagMs || source === undefined) return;
    this.#nextLagMs = this.#nowMs() + LAG_APART_MS;
    const forMs = this.#randomBetween(LAG_MS);
    const full = { type: 'full-driver', host, forMs } as const;
    // Never cut a link to the leader. That would amount to another outage, which may cost the quorum.
    const mayCut = ![host, source].includes(loop?.state.host(loop.status.leaderId)?.name ?? host);
    this.#plan(mayCut ? [full, { type: 'cut', from: source, to: host, both: true, forMs }] : [full]);
  }

  /** Starts an outage of the host, unless it already has one or no majority would remain. */
  #startOutage({ name: host, loop }: ObservedHost): void {
    const nowMs = this.#nowMs();
    const away = [...this.#returnMsByHost].flatMap(([name, backMs]) => (backMs > nowMs ? [name] : []));
    if (away.includes(host) || 2 * (away.length + 1) >= [...(loop?.state.hosts() ?? [])].length) return;
    const forMs = this.#randomBetween(OUTAGE_MS);
    this.#returnMsByHost.set(host, nowMs + forMs);
    this.#nextOutageMs = nowMs + OUTAGE_APART_MS;
    // With every fault except `power`, the guests continue to write until the lease ends.
    this.#plan([
      { type: 'power', host, downMs: forMs },
      { type: 'crash', host, downMs: forMs },
      ...(['isolate', 'isolate', 'isolate', 'mute', 'deaf', 'stall'] as const).map((type) => ({ type, host, forMs })),
    ]);
  }

  #randomBetween([min, max]: readonly [number, number]): number {
    return min + this.#random.below(max - min);
  }

  /** Schedules one of these faults. */
  #plan(faults: readonly Fault[]): void {
    const fault = faults[this.#random.below(faults.length)];
    if (fault !== undefined) this.#schedule(this.#random.below(MAX_DELAY_MS), fault);
  }
}
