/** Finds the VMs that must move together with a VM because of its affinity. */

import { NONE } from '../base/none.ts';
import { loadsBeside } from '../machine/move/together.ts';
import { misfits } from '../machine/placement/fit.ts';
import { describeMisfit } from '../machine/placement/fit-text.ts';
import type { Loads } from '../machine/state/occupancy.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import { type MoveCause, TOGETHER_MAX } from '../model/move/move.ts';
import { hasPair } from '../model/placement/placement.ts';
import type { Vm } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { remediesText } from './feasible.ts';
import { whyStays } from './held.ts';

/**
 * A company is a group of VMs on one host that affinities tie together, so that they can only move together. The VM in
 * question comes first.
 */
export interface Company {
  readonly vms: readonly Vm[];
  /** The affinity labels that tie them together: `app=db`. */
  readonly labels: readonly string[];
}

/** Why a VM cannot move together with others, as text to follow its name. */
export interface NoCompany {
  readonly message: string;
}

/** Why another VM cannot move along; undefined when it can. */
function whyCannotMoveAlong(state: ClusterState, vm: Vm, cause: MoveCause): string | undefined {
  if (vm.moving !== undefined) return 'is already moving elsewhere';
  return whyStays(state, vm, cause)?.message;
}

/**
 * The smallest group of VMs that `vm` can move with so that all affinities still hold. Undefined when its affinities
 * refer to no VM on its host.
 */
export function companyOf(state: ClusterState, vm: Vm, cause: MoveCause): Company | NoCompany | undefined {
  const hostId = vm.assignment?.hostId;
  if (hostId === undefined || (vm.spec.placement.near ?? []).length === 0) return undefined;
  const project = projectOf(vm.name);
  const projectVmsOnHost = [...state.vmsOnHost(hostId)]
    .filter((other) => projectOf(other.name) === project)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const vms = [vm];
  const labels = new Set<string>();
  // The list grows during the loop. Each affinity that no VM in it satisfies adds one VM that can move along.
  for (let at = 0; at < vms.length; at++) {
    const one = vms[at];
    for (const label of one?.spec.placement.near ?? []) {
      const others = projectVmsOnHost.filter((other) => other.name !== one?.name && hasPair(other.spec.labels, label));
      if (others.length === 0) continue;
      labels.add(label);
      if (others.some((other) => vms.includes(other))) continue;
      const [companion] = others.filter((other) => whyCannotMoveAlong(state, other, cause) === undefined);
      if (companion === undefined) {
        const [first] = others;
        const why = first === undefined ? '' : `, and ${first.name} ${whyCannotMoveAlong(state, first, cause)}`;
        return { message: `can only move together with ${first?.name} (near ${label})${why}` };
      }
      vms.push(companion);
      if (vms.length > TOGETHER_MAX) {
        return { message: `can only move together with more than ${TOGETHER_MAX - 1} others that are near each other` };
      }
    }
  }
  return vms.length === 1 ? undefined : { vms, labels: [...labels] };
}

/**
 * Returns the hosts on which the whole group fits. If there are none, returns the reason, as text to follow the first
 * VM's name.
 */
export function hostsTogether(
  state: ClusterState,
  { vms, labels }: Company,
  hosts: readonly Host[],
  loads: Loads,
): { readonly hosts: readonly Host[] } | { readonly message: string } {
  const sourceId = vms[0]?.assignment?.hostId ?? NONE;
  const misfitsByHost = hosts.map((host) => {
    const loadsOf = loadsBeside(state, loads, vms, sourceId, host.id);
    const found = vms.flatMap((vm) => misfits(vm, host, loadsOf(vm)).map((misfit) => ({ vm, misfit })));
    return { host, found };
  });
  const fitting = misfitsByHost.filter(({ found }) => found.length === 0).map(({ host }) => host);
  if (fitting.length > 0) return { hosts: fitting };
  const others = vms.slice(1).map(({ name }) => name);
  const intro = `can only move together with ${others.join(', ')} (near ${labels.join(', ')})`;
  const [closest] = [...misfitsByHost].sort((a, b) => a.found.length - b.found.length);
  if (closest === undefined) return { message: `${intro}, but there is no other host` };
  const reasons = misfitsByHost.map(({ host, found }) => {
    const [first] = found;
    return first === undefined ? host.name : `${host.name} ${describeMisfit(first.misfit)} (for ${first.vm.name})`;
  });
  const shown = reasons.length > 4 ? [...reasons.slice(0, 4), `and ${reasons.length - 4} more hosts`] : reasons;
  const advice = remediesText({ host: closest.host, misfits: closest.found.map(({ misfit }) => misfit) });
  return { message: `${intro}, but they fit on no other host: ${shown.join('; ')}. To make them fit: ${advice}` };
}
