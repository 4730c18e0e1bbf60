/** Checks a user's order to switch the power of a host. Fencing never depends on this. */
import type { Host } from '../../model/host/host.ts';
import { moveTargetId } from '../../model/move/move.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { listed } from '../rollout/guard.ts';
import type { ClusterState } from '../state/state.ts';
import { rebootObstacle } from './reboot-obstacle.ts';

/** An order to switch the power. */
export type PowerOrder = 'on' | 'off' | 'cycle';

/** Whether the leader is in contact with the host, even if the host does not keep up with the log. */
export function isHeard({ reachable, trouble }: Host): boolean {
  return reachable || trouble !== undefined;
}

function mayRun({ power, status: { phase } }: Vm): boolean {
  return power === 'running' || ['starting', 'running', 'unhealthy', 'stopping'].includes(phase);
}

/**
 * Why cutting a host's power must be forced, as one line with advice. Undefined if it need not be, as for a host that
 * hangs.
 */
export function whyNoPowerCut(state: ClusterState, host: Host): string | undefined {
  if (!isHeard(host)) return undefined;
  const { id, name } = host;
  const vms = [...state.vms()].filter((vm) => mayRun(vm) && [vm.assignment?.hostId, moveTargetId(vm)].includes(id));
  if (vms.length > 0) {
    return `host ${name} is up and runs ${listed(vms.map((vm) => vm.name).sort())}: first run \`n3xctl host drain ${name}\``;
  }
  // True if this host votes, and no other does. In an orderly shutdown, the only voter would first hand its vote to
  // another host.
  if ([...state.hosts()].every((one) => (one.membership === 'voter') === (one.id === id)))
    return `${name} is the only voter, so the cluster would stop: shut it down cleanly`;
  const obstacle = rebootObstacle(state, host);
  return obstacle && `${obstacle}; try again later`;
}

/**
 * Returns the order to send to a BMC whose machine is in the state `power`, or undefined if none is needed. A cycle of
 * a machine that is off becomes `on`, because BMCs may refuse it.
 */
export function orderForBmc(order: PowerOrder, power: 'on' | 'off'): PowerOrder | undefined {
  if (order === power) return undefined;
  return power === 'off' ? 'on' : order;
}
