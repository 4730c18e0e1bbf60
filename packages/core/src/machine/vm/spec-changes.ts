/**
 * Lists the fields in which two specs differ, and how each new value reaches a running guest:
 *
 * - `immediate`: without a build or a restart.
 * - `build`: by a new build, and a restart if the runner differs.
 * - `system`: likewise, but the guest may be able to switch to its new NixOS system in place.
 * - `start`: by a new build and a restart, even if the runner is the same.
 *
 * {@link Change} has the other kinds.
 */

import { firstFew } from '../../base/first-few.ts';
import { fieldWord } from '../../model/pending/pending.ts';
import type { Change } from '../../model/vm/fields/field.ts';
import { VM_FIELDS } from '../../model/vm/fields/table.ts';
import type { VmSpec } from '../../model/vm/vm.ts';
import { same } from '../state/difference.ts';

/** Maximum number of fields that the cause of a restart names. */
const MAX_NAMED_CAUSES = 4;

interface SpecChange {
  readonly path: readonly string[];
  readonly change: Change;
}

/** Returns the fields that differ between two specs, in the order of `VM_FIELDS`. */
export function specChanges(before: VmSpec, after: VmSpec): SpecChange[] {
  const changed = VM_FIELDS.filter((field) => !same(field.valueIn(before), field.valueIn(after)));
  return changed.map((field) => ({ path: field.path, change: field.changeIn(after) }));
}

/** The changed fields, such as `source.forwards`. */
export function changedFields(before: VmSpec, after: VmSpec): string[] {
  return [...new Set(specChanges(before, after).map(({ path }) => path.join('.')))];
}

/** The changed fields whose kind of change is one of these. */
function fieldsWith(kinds: readonly Change[], before: VmSpec, after: VmSpec): string[] {
  const found = specChanges(before, after).filter(({ change }) => kinds.includes(change));
  return [...new Set(found.map(({ path }) => path.join('.')))];
}

/** The fields of a spec, such as `source.forwards`, whose change needs a new build. */
export function buildCauses(before: VmSpec, after: VmSpec): string[] {
  return fieldsWith(['build', 'system', 'start'], before, after);
}

/** The changed fields that need a new build and that no guest can switch to in place. */
export function rebootCauses(before: VmSpec, after: VmSpec): string[] {
  return fieldsWith(['build', 'start'], before, after);
}

/** Names the first few of these fields for a message, in the words of their CLI flags. */
export function causesText(paths: readonly string[]): string {
  return firstFew(paths.map(fieldWord), MAX_NAMED_CAUSES);
}

/** Whether a change of the spec needs a new build. */
export function needsBuild(before: VmSpec, after: VmSpec): boolean {
  return buildCauses(before, after).length > 0;
}

/** Whether the guest must restart, even if the new build gives the same runner. */
export function needsRestart(before: VmSpec, after: VmSpec): boolean {
  return specChanges(before, after).some(({ change }) => change === 'start');
}

/** The changed fields that are no part of a build, such as `labels`. */
export function changedSettings(before: VmSpec, after: VmSpec): string[] {
  return specChanges(before, after).flatMap(({ path, change }) => (change === 'immediate' ? path.join('.') : []));
}
