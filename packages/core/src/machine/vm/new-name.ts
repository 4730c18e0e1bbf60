/**
 * Checks shared by clones and renames: the source VM must exist, and the new name must be free and in the same project.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { busyRefusal } from '../activity/busy.ts';
import type { ClusterState } from '../state/state.ts';
import { no, notFound, type Verdict } from '../verdict.ts';

/** The VM after a request, and what the user should know about it. Nothing has changed yet. */
export interface NamedDraft {
  readonly vm: Vm;
  readonly notes: readonly string[];
}

/** Returns the VM `name`, or a refusal if `to` cannot be its new name or the name of its clone. */
export function findSourceVm(state: ClusterState, name: string, to: string, request: 'clone' | 'rename'): Vm | Verdict {
  const vm = state.vm(name);
  if (vm === undefined) return notFound('vm', name);
  // Other activities end, so the caller names them after the problems that last.
  const deleted = vm.deleting ? busyRefusal(state, vm, request) : undefined;
  if (deleted !== undefined) return deleted;
  if (projectOf(to) !== projectOf(name)) {
    const message = `${to} is not in the project of VM ${name}: take a VM to another project with \`n3xctl vm export\` and \`n3xctl vm import\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  const other = state.vm(to) ?? state.table('vmset').get(to);
  if (other === undefined) return vm;
  const wayOut = other.deleting ? 'wait until it is gone' : 'choose another name';
  return no(ERROR_CODES.conflict, `there is a ${other.kind === 'vm' ? 'VM' : 'set'} ${to}: ${wayOut}`, { name: to });
}
