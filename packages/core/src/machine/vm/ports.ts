/** Replaces host ports that the cluster chose but that other programs on the VM's host already use. */

import type { Transaction } from '../state/transaction.ts';
import { done, notMember, unchanged, type Verdict } from '../verdict.ts';
import { replaceUsedPorts } from './allocation.ts';
import type { VmCommand } from './commands.ts';

/**
 * Applies `vmPortsInUse`. The VM gets other ports, and a new build that forwards them: `portsGeneration` marks older
 * builds as outdated. No user asked for this, so its revision stays the same. Ignored if the VM is running by now, or
 * is moving to another host.
 */
export function applyVmPortsInUse(tx: Transaction, command: VmCommand<'vmPortsInUse'>): Verdict {
  const { hostId, name, uid, epoch } = command;
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  const vm = tx.state.vm(name);
  if (vm?.uid !== uid || vm.assignment?.hostId !== hostId || vm.assignment.epoch !== epoch) return unchanged();
  if (vm.deleting || vm.moving !== undefined || vm.power !== 'running' || vm.status.pid !== undefined)
    return unchanged();
  const before = vm.allocation.hostPorts;
  const hostPorts = replaceUsedPorts(tx.state, vm, new Set(command.ports));
  if (hostPorts === undefined) return unchanged();
  const changes = hostPorts.flatMap((port, at) => (port === before[at] ? [] : [`${before[at]} becomes ${port}`]));
  if (changes.length === 0) return unchanged();
  const generation = vm.generation + 1;
  tx.put({ ...vm, generation, portsGeneration: generation, allocation: { ...vm.allocation, hostPorts } });
  const message = `other programs on ${host.name} use its host ports: ${changes.join(', ')}`;
  tx.event({ kind: 'vm', name }, 'PortsChanged', message);
  return done({ generation });
}
