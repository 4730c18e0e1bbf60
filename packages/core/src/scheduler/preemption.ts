/**
 * Chooses VMs to preempt for a more important VM that fits nowhere: as few as possible, the least important, the
 * youngest.
 */

import { isBusy } from '../machine/activity/busy.ts';
import { PREEMPT_MAX } from '../machine/placement/commands.ts';
import { isLasting, misfits } from '../machine/placement/fit.ts';
import { protectingGuarantee } from '../machine/project/quota.ts';
import { type Loads, withoutVms } from '../machine/state/occupancy.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { type Host, hostZone } from '../model/host/host.ts';
import { type Vm, vmPriority } from '../model/vm/vm.ts';
import { isDisposable } from '../model/volume/vm-data.ts';
import { whyHeld } from './held.ts';

/** VMs on one host to preempt. */
export interface Preemption {
  readonly host: Host;
  /** Least harmful first. */
  readonly victims: readonly Vm[];
}

/** Up to this many candidate VMs, all pairs are tried. With more, the search goes straight to its greedy step. */
const ALL_PAIRS_UP_TO = 48;

/** Sorts by harm: stopped VMs first, then the least important, then the youngest. */
function byHarm(a: Vm, b: Vm): number {
  const stopped = Number(b.power === 'stopped') - Number(a.power === 'stopped');
  return stopped || vmPriority(a) - vmPriority(b) || (b.assignment?.epoch ?? 0) - (a.assignment?.epoch ?? 0);
}

/** Whether `a` does less harm than `b`. Compares victim by victim, starting with the most important ones. */
function isLessHarm(a: readonly Vm[], b: readonly Vm[]): boolean {
  if (a.length !== b.length) return a.length < b.length;
  for (let at = a.length - 1; at >= 0; at--) {
    const one = a[at];
    const other = b[at];
    const order = one === undefined || other === undefined ? 0 : byHarm(one, other);
    if (order !== 0) return order < 0;
  }
  return false;
}

/**
 * Returns a small set of VMs from `movable` whose removal frees enough capacity; the smallest set if it can be found
 * with little effort. `movable` is sorted by harm. The first callback says whether a set of VMs may be preempted
 * together. If it may, so may every subset. The second says whether removing the set frees enough.
 */
function fewestVictims(
  movable: readonly Vm[],
  mayPreempt: (victims: readonly Vm[]) => boolean,
  freesEnough: (without: readonly Vm[]) => boolean,
): readonly Vm[] | undefined {
  const fits = (victims: readonly Vm[]) => mayPreempt(victims) && freesEnough(victims);
  for (const one of movable) if (fits([one])) return [one];
  if (movable.length <= ALL_PAIRS_UP_TO) {
    for (let second = 1; second < movable.length; second++) {
      for (let first = 0; first < second; first++) {
        const pair = [movable[first], movable[second]].filter((vm) => vm !== undefined);
        if (fits(pair)) return pair;
      }
    }
  }
  // The greedy step: add the least harmful VMs until they free enough.
  let chosen: Vm[] = [];
  for (const vm of movable) {
    if (chosen.length >= PREEMPT_MAX) break;
    const more = [...chosen, vm];
    if (!mayPreempt(more)) continue;
    chosen = more;
    if (freesEnough(chosen)) break;
  }
  if (!fits(chosen)) return undefined;
  // Spare the VMs that turn out not to be needed, starting with the most important.
  for (const vm of [...chosen].reverse()) {
    const rest = chosen.filter((other) => other !== vm);
    if (rest.length > 0 && fits(rest)) chosen = rest;
  }
  return chosen;
}

/**
 * The VMs to preempt for `vm`, all on one host; undefined when even that would not help. `alreadyChosen` are the names of VMs
 * that are already being preempted for others.
 */
export function planPreemption(
  state: ClusterState,
  vm: Vm,
  hosts: Iterable<Host>,
  loads: Loads,
  alreadyChosen: ReadonlySet<string>,
): Preemption | undefined {
  const priority = vmPriority(vm);
  if (state.indexes.lowestPriority() >= priority) return undefined;
  let best: Preemption | undefined;
  const alreadyPreempted = [...alreadyChosen].map((name) => state.vm(name)).filter((other) => other !== undefined);
  const mayPreempt = (victims: readonly Vm[]) =>
    protectingGuarantee(state, vm, victims, alreadyPreempted) === undefined;
  for (const host of hosts) {
    // Skip a host that no preemption can make fit.
    if (misfits(vm, host, loads).some(isLasting)) continue;
    const movable: Vm[] = [];
    for (const other of state.vmsOnHost(host.id)) {
      if (vmPriority(other) >= priority || !isDisposable(other) || alreadyChosen.has(other.name)) continue;
      if (!isBusy(state, other, 'preemption') && whyHeld(state, other) === undefined && mayPreempt([other]))
        movable.push(other);
    }
    if (movable.length === 0) continue;
    const zone = hostZone(host);
    const freesEnough = (without: readonly Vm[]) =>
      misfits(vm, host, withoutVms(loads, host.id, zone, without)).length === 0;
    if (!freesEnough(movable)) continue;
    const victims = fewestVictims(movable.sort(byHarm), mayPreempt, freesEnough);
    if (victims !== undefined && (best === undefined || isLessHarm(victims, best.victims))) best = { host, victims };
  }
  return best;
}
