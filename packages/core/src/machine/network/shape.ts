/** Sets the link profile of one VM: the named settings with which its host shapes the VM's network traffic. */
import { ERROR_CODES } from '../../base/errors.ts';
import { isConnected } from '../../model/network/vm-address.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { NetworkCommand } from './commands.ts';
import { profileRefusal } from './profiles.ts';

/** `vmShape`. The profile is no part of the spec, so the VM keeps its revision and keeps running. */
export function applyVmShape(tx: Transaction, { name, shape }: NetworkCommand<'vmShape'>): Verdict {
  const vm = tx.state.vm(name);
  if (vm === undefined) return notFound('vm', name);
  const { shape: before = null, ...rest } = vm;
  if (before === shape) return unchanged();
  const refusal = profileRefusal(tx.state, shape);
  if (refusal !== undefined) return refusal;
  if (vm.allocation.addresses?.some(isConnected) !== true) {
    const message = `VM ${name} has no link that n3x can shape: it needs a network with --vxlan, --vlan or --bridge`;
    return no(ERROR_CODES.refused, message, { kind: 'vm', name });
  }
  tx.put(shape === null ? rest : { ...rest, shape });
  tx.event({ kind: 'vm', name }, 'Shaped', `its links have the profile ${shape ?? 'of their networks'}`);
  return done();
}
