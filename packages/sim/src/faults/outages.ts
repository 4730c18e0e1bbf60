/**
 * Faults that make VMs fail over with their data. One host after the other is away for longer than a lease, and in
 * between the replicas of some hosts fall behind.
 */
import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isFenced, type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { ObservedHost } from '../world/observer.ts';
import type { Fault } from './fault.ts';

/** Least and most time in ms that a host is away, and that its replicas fall behind. */
const AWAY_MS = [9_000, 13_000] as const;
const LAG_MS = [8_000, 18_000] as const;
/** Time in ms at which most VMs have their first replica. */
const FIRST_MS = 7_000;
/** Least time in ms between the starts of two outages, and of two lags. */
const OUTAGE_APART_MS = 3_000;
const LAG_APART_MS = 5_000;
/** Time in ms for which an outage waits for a host whose VM has several replicas. */
const CHOOSY_MS = 3_000;
/** Maximum time in ms from an event to its fault. */
const DELAY_MS = 300;

/** The most replicas of different ages that any VM under the lease of this host has. */
function mostReplicas(state: ClusterState, hostId: number): number {
  const replicas = [...state.table('snapshot').all()].filter(
    ({ purpose, holders }) => purpose === 'replica' && holders.length > 1,
  );
  const vms = [...state.vmsOnHost(hostId)].filter(({ spec }) => isFenced(spec));
  const ofVm = (vm: Vm) => replicas.filter(({ parts }) => parts[0]?.uid === vmVolumes(vm)[0]?.uid);
  return Math.max(0, ...vms.map((vm) => ofVm(vm).length));
}

/** Decides when and how hosts are away. It leaves a majority of the hosts alone. */
export class Outages {
  readonly #random: Random;
  readonly #nowMs: () => number;
  readonly #later: (delayMs: number, fault: Fault) => void;
  /** When each host is back, by its name. */
  readonly #backMs = new Map<string, number>();
  #nextOutageMs = FIRST_MS;
  #nextLagMs = 0;

  /** `later` schedules a fault. */
  constructor(random: Random, nowMs: () => number, later: (delayMs: number, fault: Fault) => void) {
    this.#random = random;
    this.#nowMs = nowMs;
    this.#later = later;
  }

  /** A guest has written on this host. It may now be away, with writes that no replica has. */
  written(host: ObservedHost): void {
    const state = host.loop?.state;
    const lateMs = this.#nowMs() - this.#nextOutageMs;
    if (lateMs < 0 || state === undefined) return;
    if (mostReplicas(state, host.id) >= (lateMs < CHOOSY_MS ? 2 : 1)) this.#takeAway(host);
  }

  /** This host has restored a volume, or transfers one. It may be away before its VM has a new replica, or before it has even started. */
  restored(host: ObservedHost): void {
    if (this.#random.below(8) === 0) this.#takeAway(host);
  }

  /** This host has fetched a snapshot. It may miss the next ones, because its pool is full or the source is cut off. */
  fetched({ name: host, loop }: ObservedHost, id: string): void {
    const source = loop?.state.table('snapshot').get(id)?.holders[0]?.host;
    if (this.#nowMs() < this.#nextLagMs || source === undefined) return;
    this.#nextLagMs = this.#nowMs() + LAG_APART_MS;
    const forMs = this.#between(LAG_MS);
    const full = { type: 'full-driver', host, forMs } as const;
    // A host that cannot reach the leader is away, and one more of those may cost the quorum.
    const mayCut = ![host, source].includes(loop?.state.host(loop.status.leaderId)?.name ?? host);
    this.#plan(mayCut ? [full, { type: 'cut', from: source, to: host, both: true, forMs }] : [full]);
  }

  #takeAway({ name: host, loop }: ObservedHost): void {
    const nowMs = this.#nowMs();
    const away = [...this.#backMs].flatMap(([name, backMs]) => (backMs > nowMs ? [name] : []));
    if (away.includes(host) || 2 * (away.length + 1) >= [...(loop?.state.hosts() ?? [])].length) return;
    const forMs = this.#between(AWAY_MS);
    this.#backMs.set(host, nowMs + forMs);
    this.#nextOutageMs = nowMs + OUTAGE_APART_MS;
    // After all but the first of these, the guests continue to write until the lease ends.
    this.#plan([
      { type: 'power', host, downMs: forMs },
      { type: 'crash', host, downMs: forMs },
      ...(['isolate', 'isolate', 'isolate', 'mute', 'deaf', 'stall'] as const).map((type) => ({ type, host, forMs })),
    ]);
  }

  #between([least, most]: readonly [number, number]): number {
    return least + this.#random.below(most - least);
  }

  /** Schedules one of these faults. */
  #plan(faults: readonly Fault[]): void {
    const fault = faults[this.#random.below(faults.length)];
    if (fault !== undefined) this.#later(this.#random.below(DELAY_MS), fault);
  }
}
