/**
 * Plans moves that balance the hosts, by finding VMs that would be placed elsewhere if they were placed now. A plan is
 * plain data made from one state. All its moves fit at the same time, even before any VM has left its host.
 */

import { failingHosts } from '../machine/move/starts.ts';
import { misfits, needsOf } from '../machine/placement/fit.ts';
import { findProject } from '../machine/project/find.ts';
import { spareBlocker } from '../machine/set/spare.ts';
import { type Loads, Occupancy, withoutVm } from '../machine/state/occupancy.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { strategyOf } from '../model/cluster/cluster.ts';
import { type Host, hostCapacity, hostZone } from '../model/host/host.ts';
import type { LabelPair } from '../model/placement/placement.ts';
import type { Vm } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { isDisposable } from '../model/volume/vm-data.ts';
import { whyStays } from './held.ts';
import { PassLoads } from './loads.ts';
import { hostPoints, shownPoints, zonePoints } from './score.ts';

/** One move of a plan. */
export interface PlannedMove {
  readonly name: string;
  readonly uid: string;
  /** Epoch of the assignment that the plan was based on. */
  readonly epoch: number;
  readonly from: string;
  readonly to: string;
  readonly targetId: number;
  /** How many points the new host scores higher. The strategy alone gives up to 100. */
  readonly gain: number;
}

/** A plan based on one state. */
export interface RebalancePlan {
  readonly moves: readonly PlannedMove[];
  /**
   * Number of VMs that were examined. Lower than the total if some VMs may not move, or there are too many for one
   * plan.
   */
  readonly considered: number;
}

/** The minimum gain of a move, in the points that users see. Less is not worth a restart. */
export const GAIN_MIN = 10;

/** Maximum number of pairs of VM and host that are scored for one plan. */
const PAIRS_MAX = 200_000;

/** Resource usage after the moves of the plan. */
class Later implements Loads {
  readonly #now: Loads;
  readonly #hosts = new Map<number, Occupancy>();
  readonly #zones = new Map<string, Occupancy>();

  constructor(now: Loads) {
    this.#now = now;
  }

  of(hostId: number): Occupancy {
    return this.#hosts.get(hostId) ?? this.#now.of(hostId);
  }

  zone(name: string): Occupancy {
    return this.#zones.get(name) ?? this.#now.zone(name);
  }

  placed(pair: LabelPair): number {
    return this.#now.placed(pair);
  }

  stored(hostId: number, pool: string): number {
    return this.#now.stored(hostId, pool);
  }

  get snapshots(): Loads['snapshots'] {
    return this.#now.snapshots;
  }

  get unused(): Loads['unused'] {
    return this.#now.unused;
  }

  get devices(): Loads['devices'] {
    return this.#now.devices;
  }

  get images(): Loads['images'] {
    return this.#now.images;
  }

  #change(host: Host, change: (occupancy: Occupancy) => void): void {
    const there = this.#hosts.get(host.id) ?? new Occupancy('host', this.#now.of(host.id));
    this.#hosts.set(host.id, there);
    change(there);
    const name = hostZone(host);
    const zone = this.#zones.get(name) ?? new Occupancy('zone', this.#now.zone(name));
    this.#zones.set(name, zone);
    change(zone);
  }

  move(vm: Vm, from: Host, to: Host): void {
    this.#change(from, (occupancy) => occupancy.remove(vm));
    this.#change(to, (occupancy) => occupancy.add(vm));
  }
}

/** The used share of the host's scarcer resource. */
function usedShare(state: ClusterState, host: Host): number {
  const capacity = hostCapacity(host);
  const load = state.load(host.id);
  const share = (part: number, whole: number) => (whole <= 0 ? 1 : part / whole);
  return Math.max(share(load.vcpu, capacity.vcpu), share(load.memoryMib, capacity.memoryMib));
}

/** Whether a VM may be moved only because it would score higher elsewhere. */
export function mayMove(state: ClusterState, vm: Vm): boolean {
  if (vm.moving !== undefined || vm.power === 'stopped' || vm.assignment === null) return false;
  const { placement } = vm.spec;
  if (placement.host !== undefined || !isDisposable(vm) || whyStays(state, vm, 'rebalance') !== undefined) return false;
  // A VM that was just placed is still being built or started.
  if (vm.status.phase !== 'running') return false;
  const strategy = strategyOf(state.cluster, findProject(state, projectOf(vm.name)), placement);
  return strategy === 'most-available' || strategy === 'least-available';
}

/**
 * Returns the best move of one VM; undefined when none gains enough. The VM must fit into `reservedLoads`, the usage with
 * planned moves counted on both hosts. Scores use `loadsAfterMoves`, the usage after those moves.
 */
function bestMove(
  state: ClusterState,
  vm: Vm,
  from: Host,
  hosts: readonly Host[],
  reservedLoads: Loads,
  loadsAfterMoves: Loads,
) {
  const strategy = strategyOf(state.cluster, findProject(state, projectOf(vm.name)), vm.spec.placement);
  const at = { hostId: from.id, zone: hostZone(from) };
  const loadsForFit = withoutVm(reservedLoads, vm, at);
  const loadsForScore = withoutVm(loadsAfterMoves, vm, at);
  const needs = needsOf(vm);
  const points = (host: Host) =>
    hostPoints(strategy, needs, host, loadsForScore.of(host.id)) + zonePoints(vm, hostZone(host), loadsForScore);
  const currentPoints = points(from);
  const failing = failingHosts(state, vm, 'rebalance');
  let best: { readonly to: Host; readonly gain: number } | undefined;
  for (const to of hosts) {
    if (to.id === from.id || failing.has(to.id)) continue;
    const gain = shownPoints(points(to) - currentPoints);
    if (gain < GAIN_MIN || (best !== undefined && gain <= best.gain)) continue;
    if (misfits(vm, to, loadsForFit).length === 0) best = { to, gain };
  }
  return best;
}

/** Whether a move to `to` would gain enough. */
export function isBetterOn(state: ClusterState, vm: Vm, to: Host): boolean {
  const from = state.host(vm.assignment?.hostId);
  return from !== undefined && bestMove(state, vm, from, [to], state.indexes, state.indexes) !== undefined;
}

/** Plans at most `max` moves, starting with the fullest hosts. Deterministic. Empty when nothing gains enough. */
export function planRebalance(state: ClusterState, max: number): RebalancePlan {
  const moves: PlannedMove[] = [];
  const hosts = [...state.hosts()].filter(({ membership }) => membership !== 'leaving');
  const sources = hosts
    .filter(({ reachable, drain }) => reachable && drain === undefined)
    .map((host) => ({ host, taken: usedShare(state, host) }))
    .sort((a, b) => b.taken - a.taken || a.host.id - b.host.id);
  const reservedLoads = new PassLoads(state);
  const loadsAfterMoves = new Later(state.indexes);
  let pairs = 0;
  let considered = 0;
  const isAboutToMove = (vm: Vm) => vm.moving !== undefined || moves.some(({ name }) => name === vm.name);
  for (const { host: from } of sources) {
    for (const vm of [...state.vmsOnHost(from.id)].sort((a, b) => (a.name < b.name ? -1 : 1))) {
      if (moves.length >= max || pairs >= PAIRS_MAX) return { moves, considered };
      if (vm.assignment === null || !mayMove(state, vm)) continue;
      pairs += hosts.length;
      considered += 1;
      const best = bestMove(state, vm, from, hosts, reservedLoads, loadsAfterMoves);
      // Skip a VM whose set cannot do without it now.
      if (best === undefined || spareBlocker(state, [vm], isAboutToMove) !== undefined) continue;
      reservedLoads.reserve(vm, best.to.id);
      loadsAfterMoves.move(vm, from, best.to);
      const { name, uid, assignment } = vm;
      const gain = Math.round(best.gain * 10) / 10;
      const { to } = best;
      moves.push({ name, uid, epoch: assignment.epoch, from: from.name, to: to.name, targetId: to.id, gain });
    }
  }
  return { moves, considered };
}
