/**
 * Finds another host for an assigned VM, or the reason why there is none. Used for drains, evacuations and users'
 * migrations.
 */

import { NONE } from '../base/none.ts';
import { loadsWithout } from '../machine/move/moving.ts';
import { liveObstacle } from '../machine/move/obstacles.ts';
import { isParked } from '../machine/move/parked.ts';
import { failingHosts } from '../machine/move/starts.ts';
import { loadsBeside } from '../machine/move/together.ts';
import { misfits } from '../machine/placement/fit.ts';
import { findProject } from '../machine/project/find.ts';
import type { Loads } from '../machine/state/occupancy.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { volumesToCopy } from '../machine/volume/volumes.ts';
import { strategyOf } from '../model/cluster/cluster.ts';
import type { Host } from '../model/host/host.ts';
import type { MoveCause } from '../model/move/move.ts';
import { isIdle, withRoom } from '../model/placement/reservation.ts';
import type { Weighing } from '../model/placement/weighing.ts';
import type { Vm } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { bestOf } from './candidates.ts';
import { companyOf, hostsTogether } from './company.ts';
import { explainUnplaceable, type Unplaceable } from './feasible.ts';
import { whyStays } from './held.ts';
import { weighAll } from './weighing.ts';

/** What can be done with a VM that should leave its host. */
export type Relocation =
  /**
   * It can move to `host`. `weigh` returns the record of how the hosts compared, given the id of the host that decides.
   */
  | { readonly type: 'to'; readonly host: Host; readonly weigh: (by: number) => Weighing }
  /**
   * It can only move together with others. It is the first of `vms`, and `weigh` returns one record for each, in their
   * order.
   */
  | {
      readonly type: 'together';
      readonly host: Host;
      readonly vms: readonly Vm[];
      readonly labels: readonly string[];
      readonly weigh: (by: number) => readonly Weighing[];
    }
  /** It is stopped and fits nowhere now. It needs no capacity until it starts, so it may leave without a target. */
  | { readonly type: 'release' }
  /** It cannot move. `message` follows the VM's name: `fits nowhere else: n3 has 1 vcpu free of 8`. */
  | {
      readonly type: 'stuck';
      readonly reason: string;
      readonly message: string;
      readonly parts?: Unplaceable['parts'];
    };

/** Returns the VM without its placement preferences, which an evacuation ignores. */
function withoutPreferences(vm: Vm): Vm {
  const { prefer: _1, spread: _2, pack: _3, costWeight: _4, ...placement } = vm.spec.placement;
  return { ...vm, spec: { ...vm.spec, placement: { ...placement, strategy: 'most-available' } } };
}

/**
 * Finds a new host for an assigned VM. `loads` come from a pass that has reserved capacity for other VMs. Default: the
 * loads of the state. The cost grows with the number of hosts.
 */
export function relocate(state: ClusterState, vm: Vm, cause: MoveCause, loads?: Loads): Relocation {
  const reasonToStay = whyStays(state, vm, cause);
  if (reasonToStay !== undefined) return { type: 'stuck', ...reasonToStay };
  const sourceId = vm.assignment?.hostId;
  const source = state.host(sourceId);
  const { placement } = vm.spec;
  if (placement.host !== undefined && placement.host === source?.name) {
    const message = `may run on ${placement.host} only, according to its spec`;
    return { type: 'stuck', reason: 'Pinned', message };
  }
  const strategy = strategyOf(state.cluster, findProject(state, projectOf(vm.name)), placement);
  if (strategy === 'manual' && cause !== 'evacuate' && placement.host === undefined) {
    const message = `has manual placement: n3xctl vm migrate ${vm.name} --to HOST`;
    return { type: 'stuck', reason: 'Manual', message };
  }
  const loadsWithoutVm = loadsWithout(state, vm, loads);
  const others = [...state.hosts()].filter(({ id }) => id !== sourceId);
  const failing = failingHosts(state, vm, cause);
  const allowedHosts = others.filter(({ id }) => !failing.has(id));
  const hostsThatFit = allowedHosts.filter((host) => misfits(vm, host, loadsWithoutVm).length === 0);
  // An idle VM uses no capacity now. It prefers a host on which it could also start.
  const hostsWithRoomToStart = isIdle(vm)
    ? hostsThatFit.filter((host) => misfits(withRoom(vm), host, loadsWithoutVm).length === 0)
    : [];
  const fitting = hostsWithRoomToStart.length > 0 ? hostsWithRoomToStart : hostsThatFit;
  const scoredVm = cause === 'evacuate' ? withoutPreferences(vm) : vm;
  const scoringStrategy = cause === 'evacuate' ? 'most-available' : strategy;
  // Hosts that allow a live migration are preferred, because no higher score is worth a restart.
  const live = cause === 'evacuate' ? [] : fitting.filter((host) => liveObstacle(state, vm, host) === undefined);
  const host = bestOf(
    scoredVm,
    scoringStrategy,
    live.length > 0 ? live : fitting,
    loadsWithoutVm,
    state.cluster?.lastTurnHostId ?? NONE,
  );
  if (host !== undefined) {
    const question = {
      vm: scoredVm,
      strategy: scoringStrategy,
      hosts: allowedHosts,
      loads: loadsWithoutVm,
      from: state.index,
    };
    return { type: 'to', host, weigh: (by) => weighAll({ ...question, by }, host) };
  }
  // Only a VM without data on its host may leave without a target.
  if (vm.power === 'stopped' && volumesToCopy(vm, 0).length === 0) return { type: 'release' };
  if (others.length === 0)
    return { type: 'stuck', reason: 'NoHostFits', message: 'cannot move: there is no other host' };
  const groupMove = relocateTogether(state, vm, cause, allowedHosts, loads);
  // If the VM would fit on a host that is only blocked for now, report that it waits.
  for (const other of groupMove?.type === 'together' ? [] : others) {
    const why = failing.get(other.id);
    if (why === undefined) continue;
    const fits = misfits(vm, other, loadsWithoutVm).length === 0;
    if (fits || relocateTogether(state, vm, cause, [other], loads)?.type === 'together') {
      return { type: 'stuck', reason: 'NoHostFits', message: `waits, because ${why}` };
    }
  }
  if (groupMove !== undefined) return groupMove;
  const why = explainUnplaceable(vm, others, loadsWithoutVm);
  const nowhere = (text = 'it fits on no other host'): string => `fits nowhere else: ${text}`;
  const parts = why?.parts && { parts: { ...why.parts, cause: nowhere(why.parts.cause) } };
  return { type: 'stuck', reason: 'NoHostFits', message: nowhere(why?.message), ...parts };
}

/** Like {@link relocate}, but moves the VM together with those it has an affinity to. Undefined when there are none. */
export function relocateTogether(
  state: ClusterState,
  vm: Vm,
  cause: MoveCause,
  others: readonly Host[],
  passLoads?: Loads,
): Relocation | undefined {
  const loads = passLoads ?? state.indexes;
  // A VM without an assignment is "parked", and moves alone.
  const company = isParked(state, vm) ? undefined : companyOf(state, vm, cause);
  if (company === undefined) return undefined;
  if ('message' in company) return { type: 'stuck', reason: 'NoHostFits', message: company.message };
  const found = hostsTogether(state, company, others, loads);
  if ('message' in found) return { type: 'stuck', reason: 'NoHostFits', message: found.message };
  const strategy = strategyOf(state.cluster, findProject(state, projectOf(vm.name)), vm.spec.placement);
  const scoredVm = cause === 'evacuate' ? withoutPreferences(vm) : vm;
  const scoringStrategy = cause === 'evacuate' ? 'most-available' : strategy;
  const loadsWithoutVm = loadsWithout(state, vm, passLoads);
  const host = bestOf(
    scoredVm,
    scoringStrategy,
    [...found.hosts],
    loadsWithoutVm,
    state.cluster?.lastTurnHostId ?? NONE,
  );
  if (host === undefined) return undefined;
  const { vms, labels } = company;
  const loadsOf = loadsBeside(state, loads, vms, vm.assignment?.hostId ?? NONE, host.id);
  const weigh = (by: number) =>
    vms.map((one) => {
      const own = strategyOf(state.cluster, findProject(state, projectOf(one.name)), one.spec.placement);
      const question = { vm: one, strategy: own, hosts: [host], loads: loadsOf(one), from: state.index };
      return weighAll({ ...question, by }, host);
    });
  return { type: 'together', host, vms, labels, weigh };
}
