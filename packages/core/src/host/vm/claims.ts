/** Holds a build back until the log has granted its claims, and lists the guests that n3x does not manage. */

import { CLAIMS_SINCE, collisionsOf, collisionText, missingClaims } from '../../machine/claim/collisions.ts';
import { inForce } from '../../machine/in-force.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { HostFacts } from '../../model/host/host.ts';
import { UNMANAGED_MAX } from '../../model/vm/claim.ts';
import { AWAITS_CLAIMS } from '../../model/vm/claims.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { stopsForTransfer } from '../../model/volume/vm-data.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import { foreignRunnerOf, withUnknownData } from './foreign-runner.ts';
import type { Step } from './step.ts';
import { isForced } from './stop-limit.ts';

/** Whether an action starts the installed build, or ends a healthy guest only to make way for it. */
function leadsToBuild(vm: Vm, { managed, process }: ObservedVm, action: DriverAction | undefined): boolean {
  if (action?.type !== 'stop') return action?.type === 'start' || action?.type === 'switch';
  const isWanted = vm.power === 'running' && !stopsForTransfer(vm) && managed?.epoch === vm.assignment?.epoch;
  return isWanted && process !== undefined && action.unhealthy !== true && managed?.restarts === vm.restarts;
}

/** Replaces a step that would run a build whose claims the VM does not hold. */
export function withClaims(state: ClusterState, vm: Vm, found: ObservedVm | undefined, step: Step): Step {
  if (found === undefined || !leadsToBuild(vm, found, step.action) || !inForce(state, CLAIMS_SINCE)) return step;
  // The log does not learn the places of a build while the guest runs a runner that n3x did not build.
  const { evaluated } = found;
  const missing = missingClaims(vm, evaluated && foreignRunnerOf(vm, found) ? withUnknownData(evaluated) : evaluated);
  if (missing.length === 0 || (found.process !== undefined && isForced(vm, found))) return step;
  const collisions = collisionsOf(state, vm, missing);
  const message =
    collisions.length === 0
      ? 'waits until the cluster has checked its MACs, addresses and paths'
      : `waits, because ${collisionText(vm.name, collisions)}`;
  return {
    seen: {
      phase: found.process !== undefined && found.ready ? 'running' : 'starting',
      reason: AWAITS_CLAIMS,
      message,
    },
  };
}

/** The running microVMs of this host that n3x does not manage. Undefined if there are none. */
export function unmanagedGuests(observed: readonly ObservedVm[]): HostFacts['unmanaged'] {
  let guests: HostFacts['unmanaged'];
  for (const { name, unmanagedRun } of observed) {
    if (unmanagedRun === undefined || name.length > 128) continue;
    guests ??= [];
    guests.push({ name, macs: [...unmanagedRun.macs] });
  }
  return guests?.sort((a, b) => (a.name < b.name ? -1 : 1)).slice(0, UNMANAGED_MAX);
}

/** Whether the log has yet to learn that a released guest runs on. Until then its VM must keep its name and its claims. */
export function isUnreported(state: ClusterState, hostId: number, found: ObservedVm | undefined): boolean {
  if (found?.unmanagedRun === undefined || !inForce(state, CLAIMS_SINCE)) return false;
  const reported = state.host(hostId)?.facts?.unmanaged ?? [];
  return reported.length < UNMANAGED_MAX && !reported.some(({ name }) => name === found.name);
}
