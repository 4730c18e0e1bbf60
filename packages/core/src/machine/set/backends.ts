/** Selects the backends of a set: the members that get the connections to the set's name and ports. */

import { isConnected } from '../../model/network/vm-address.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { portClaims } from '../network/cluster-ports.ts';
import type { ClusterState } from '../state/state.ts';
import { effectivePhase } from '../vm/effective.ts';
import { isServing } from './spare.ts';

/** Whether clients can reach a member through the name or a port of its set. */
export function isBehindSet({ memberOf, spec, allocation }: Vm): boolean {
  return memberOf !== undefined && (portClaims(spec).length > 0 || allocation.addresses?.some(isConnected) === true);
}

/** Whether a guest is ready, and nothing is planned that would interrupt it. */
export function isSteady(state: ClusterState, vm: Vm): boolean {
  const host = state.host(vm.assignment?.hostId);
  return isServing(state, vm) && vm.moving === undefined && host?.shutdownIndex === undefined;
}

/**
 * Returns the members that get new connections: the steady ones, or else all ready ones. The last resort is guests that
 * were ready when their host became unreachable, because perhaps only n3xd is down there.
 */
export function backends(state: ClusterState, members: readonly Vm[]): readonly Vm[] {
  const ready = members.filter(({ assignment, status }) => assignment !== null && status.phase === 'running');
  const steady = ready.filter((vm) => isSteady(state, vm));
  if (steady.length > 0) return steady;
  const onReachableHosts = ready.filter((vm) => effectivePhase(vm, state.host(vm.assignment?.hostId)) === 'running');
  return onReachableHosts.length > 0 ? onReachableHosts : ready;
}
