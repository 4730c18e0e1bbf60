/** Decides about a user's order to switch the power of a host. Fencing never depends on it. */
import type { Host } from '../../model/host/host.ts';
import { moveTargetId } from '../../model/move/move.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { listed } from '../rollout/guard.ts';
import type { ClusterState } from '../state/state.ts';
import { rebootObstacle } from './reboot-obstacle.ts';

/** An order to switch the power. */
export type PowerOrder = 'on' | 'off' | 'cycle';

/** Whether the leader hears the host, even if it does not keep up. */
export function isHeard({ reachable, trouble }: Host): boolean {
  return reachable || trouble !== undefined;
}

function mayRun({ power, status: { phase } }: Vm): boolean {
  return power === 'running' || ['starting', 'running', 'unhealthy', 'stopping'].includes(phase);
}

/** Why a power cut needs force, in one line with a way out. Undefined if it needs none, as for a host that hangs. */
export function cutObstacle(state: ClusterState, host: Host): string | undefined {
  if (!isHeard(host)) return undefined;
  const { id, name } = host;
  const vms = [...state.vms()].filter((vm) => mayRun(vm) && [vm.assignment?.hostId, moveTargetId(vm)].includes(id));
  if (vms.length > 0) {
    return `host ${name} is up and runs ${listed(vms.map((vm) => vm.name).sort())}: first run \`n3xctl host drain ${name}\``;
  }
  // In an orderly shutdown it would pass its vote on.
  if ([...state.hosts()].every((one) => (one.membership === 'voter') === (one.id === id)))
    return `${name} is the only voter, so the cluster would stop: shut it down cleanly`;
  const obstacle = rebootObstacle(state, host);
  return obstacle && `${obstacle}; try again later`;
}

/** What a BMC must be told; undefined if nothing. BMCs may refuse to cycle a machine that is off. */
export function orderForBmc(order: PowerOrder, power: 'on' | 'off'): PowerOrder | undefined {
  if (order === power) return undefined;
  return power === 'off' ? 'on' : order;
}
