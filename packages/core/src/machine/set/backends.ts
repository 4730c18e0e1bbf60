/** The members of a set to which its name and its ports lead. */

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
 * The members that get new connections. Without a steady one, any ready guest is better than none. The last choice is
 * a guest that was ready when its host was last heard: perhaps only n3xd is down there.
 */
export function backends(state: ClusterState, members: readonly Vm[]): readonly Vm[] {
  const ready = members.filter(({ assignment, status }) => assignment !== null && status.phase === 'running');
  const steady = ready.filter((vm) => isSteady(state, vm));
  if (steady.length > 0) return steady;
  const heard = ready.filter((vm) => effectivePhase(vm, state.host(vm.assignment?.hostId)) === 'running');
  return heard.length > 0 ? heard : ready;
}
