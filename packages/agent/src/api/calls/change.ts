/** Helpers for the handlers that change objects. */
import type { RouteResult } from '@n3x/core/api/routes';
import { declarationOf } from '@n3x/core/machine/collection/members';
import { differences } from '@n3x/core/machine/state/difference';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Note, noteFields } from '@n3x/core/model/note';
import type { VmSet } from '@n3x/core/model/set/vm-set';
import type { Vm } from '@n3x/core/model/vm/vm';
import { notesOn } from '@n3x/core/notes/notes';
import { effectNotes } from '@n3x/core/notes/vm-change';
import { vmView } from '../../views/views.ts';
import type { Call } from './call.ts';
import { knownVm } from './unknown-object.ts';

/**
 * Returns the field `ifModifiedIndex` for a command, if the request's query has it. It makes the command conditional.
 */
export function condition(call: { readonly query: { readonly ifModifiedIndex?: number | undefined } }): {
  ifModifiedIndex?: number;
} {
  const { ifModifiedIndex } = call.query;
  return ifModifiedIndex === undefined ? {} : { ifModifiedIndex };
}

/** The answer to a change of a VM: the VM after it. Another change may already have followed. */
export async function changedVm(
  call: Pick<Call, 'stateAt'>,
  name: string,
  { changed, index }: { changed: boolean; index: number },
): Promise<RouteResult<'startVm'>> {
  const state = await call.stateAt(index);
  return { vm: vmView(state, knownVm(state, name)), changed, index };
}

/** The state before a change, for its checks and notes. A dry run shows the difference, so it needs the newest. */
export async function stateBefore(call: Pick<Call, 'dryRun' | 'stateFor' | 'stateNow'>): Promise<ClusterState> {
  return call.dryRun === undefined ? call.stateNow() : await call.stateFor('linearizable');
}

/**
 * Returns the notes for the answer to an update of a VM's or a set's spec. A dry run reports all that a plan of `apply`
 * would, including the changed fields.
 */
export function updateReport(
  call: Pick<Call, 'dryRun' | 'stateNow'>,
  before: Vm | VmSet | undefined,
  rebuild: boolean,
  notesOfCheck: readonly Note[],
): Pick<RouteResult<'updateVm'>, 'fields' | 'notes' | 'noteCodes'> {
  const state = call.stateNow();
  const after = before && state.table(before.kind).get(before.name);
  if (before === undefined || after === undefined) return noteFields(notesOfCheck);
  const notes = [...notesOn(state, before, after, rebuild), ...notesOfCheck];
  const effects = effectNotes(before, after, rebuild);
  if (call.dryRun === undefined)
    return noteFields([...effects.filter(({ code }) => code === 'GuestRestarts'), ...notes]);
  const fields = differences(declarationOf(before), declarationOf(after));
  return { fields, ...noteFields([...effects, ...notes]) };
}
