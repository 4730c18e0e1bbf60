/** Turns a VM's protection against deletion on or off. `guard.ts` enforces the protection. */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import { busyProblem } from '../activity/busy.ts';
import { activeJobs } from '../backup/queue.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import type { VmCommand } from '../vm/commands.ts';
import { isUnwanted } from './guard.ts';

/** Why the VM cannot be protected, or undefined if it can. A deletion that is under way cannot be stopped. */
function whyUnprotectable(state: ClusterState, vm: Vm): string | undefined {
  const { name, memberOf } = vm;
  const busy = busyProblem(state, vm, 'protection');
  if (busy !== undefined) return busy;
  if (isUnwanted(state, vm)) return 'it is being deleted';
  if (vm.spec.disposable === true) {
    return `it is disposable. First run \`n3xctl vm update ${memberOf?.set ?? name} --no-disposable\``;
  }
  const job = activeJobs(state).find((one) => one.type === 'delete' && one.vm === name);
  return job && `job ${job.name} deletes one of its backups. Wait until that ends`;
}

/** Applies `vmProtect`. The generation stays the same, because no host has to act on it. */
export function applyVmProtect(tx: Transaction, { name, isOn, ifModifiedIndex }: VmCommand<'vmProtect'>): Verdict {
  const vm = tx.state.vm(name);
  if (vm === undefined) return notFound('vm', name);
  const conflict = staleRequestRefusal('VM', vm, ifModifiedIndex);
  if (conflict !== undefined) return conflict;
  const { protected: isProtected = false, ...rest } = vm;
  if (isProtected === isOn) return unchanged();
  if (!isOn) {
    tx.put(rest);
    tx.event(aboutVm(name), 'Unprotected', 'it and its data can be deleted again', 'warning');
    return done();
  }
  const why = whyUnprotectable(tx.state, vm);
  if (why !== undefined) return no(ERROR_CODES.refused, `VM ${name} cannot be protected: ${why}`, { name });
  tx.put({ ...rest, protected: true });
  tx.event(aboutVm(name), 'Protected', 'nobody can delete it or its data');
  return done();
}
