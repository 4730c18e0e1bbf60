/**
 * Divides an update of a VM into the part that takes effect now, and the part that stays pending: until the next start
 * or, for newly enabled failover, until the host confirms its fencing watchdog.
 */

import { switchObstacle } from '../../model/follow/switching.ts';
import { FENCE_FIELDS, wantedSpec, withFieldsOf } from '../../model/pending/pending.ts';
import { VM_FIELDS } from '../../model/vm/fields/table.ts';
import { isFenced, type Vm, type VmSpec } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import { notStoppedRefusal } from '../volume/quiet.ts';
import type { VmCommand } from './commands.ts';
import { buildCauses, changedFields, rebootCauses } from './spec-changes.ts';

/**
 * A requested update. Its spec is complete, so a pending change that it lacks is dropped. With `when: 'nextStart'`,
 * changes that need a restart wait. With `'now'`, nothing waits for a start. Without `when`, pending changes keep
 * waiting, unless this update restarts the guest.
 */
export type UpdateRequest = Pick<VmCommand<'vmUpdate'>, 'spec' | 'rebuild' | 'when'>;

/** The two parts of an update. */
export interface Split {
  /** The spec that the VM gets now. */
  readonly now: VmSpec;
  readonly pending?: Vm['pending'];
}

/** The fields that must match the build, and so wait for the next start together with it. */
const BUILD_BOUND_FIELDS = VM_FIELDS.filter(({ suitsBuild }) => suitsBuild).map(({ path }) => path.join('.'));

/** Whether the VM's host may have a process for it. */
export function mayBeRunning(state: ClusterState, vm: Vm): boolean {
  // The empty string is wording for the refusal's message, which is not used here.
  return vm.assignment !== null && notStoppedRefusal(state, vm, '') !== undefined;
}

/**
 * Whether changes can wait for the next start. They cannot if the VM is stopped or has never had a host, because then
 * no guest needs protecting from a restart.
 */
function canWait({ power, assignment, takenFrom, pending }: Vm): boolean {
  return power === 'running' && (assignment ?? takenFrom ?? pending) !== undefined;
}

/**
 * Whether the change from `wanted` restarts the guest, as far as the specs tell. `causes` are the newly changed fields
 * that need a build.
 */
function restarts(wanted: VmSpec, { spec, rebuild }: UpdateRequest, causes: readonly string[]): boolean {
  if (causes.length === 0 && !rebuild) return false;
  const switchesInPlace = spec.switch === true && switchObstacle(spec) === undefined;
  return !switchesInPlace || rebootCauses(wanted, spec).some((field) => causes.includes(field));
}

/** The fields that wait for the next start. */
function waitingFields(vm: Vm, asked: UpdateRequest): string[] {
  const { spec, when } = asked;
  const waits = when === 'nextStart' && canWait(vm);
  if (when === 'now' || (!waits && vm.pending === undefined)) return [];
  const causes = buildCauses(vm.spec, spec);
  // The current spec with the changes that are already pending.
  const wanted = wantedSpec(vm);
  const newlyChanged = changedFields(wanted, spec);
  const freshCauses = causes.filter((field) => newlyChanged.includes(field));
  // If this update restarts the guest anyway, that restart is the next start, so nothing waits.
  if (!waits && restarts(wanted, asked, freshCauses)) return [];
  // A new change waits if the request defers it and it needs a build or must match one. A change that was already
  // pending keeps waiting, except a failover setting, which does not wait for a start.
  const waiting = changedFields(vm.spec, spec).filter((field) =>
    newlyChanged.includes(field)
      ? waits && (causes.includes(field) || BUILD_BOUND_FIELDS.includes(field))
      : !FENCE_FIELDS.includes(field),
  );
  // Nothing waits unless at least one of these fields needs a build.
  return waiting.some((field) => causes.includes(field)) ? waiting : [];
}

/**
 * Returns `spec` without newly enabled failover if the guest may be running. Failover is enabled only once its host has
 * confirmed the fencing watchdog.
 */
function withoutNewFence(state: ClusterState, vm: Vm, spec: VmSpec): VmSpec {
  if (!isFenced(spec) || isFenced(vm.spec) || !mayBeRunning(state, vm)) return spec;
  const unfenced = withFieldsOf(vm.spec, FENCE_FIELDS, spec);
  // Without an explicit `failover`, the other changed settings may turn it on by default.
  return isFenced(unfenced) ? { ...unfenced, failover: 'off' } : unfenced;
}

/** Divides an update into the spec that the VM gets now and its pending changes. It refuses nothing. */
export function splitUpdate(state: ClusterState, vm: Vm, asked: UpdateRequest): Split {
  const { spec } = asked;
  const waiting = waitingFields(vm, asked);
  const now = withoutNewFence(state, vm, waiting.length === 0 ? spec : withFieldsOf(vm.spec, waiting, spec));
  return now === spec ? { now } : { now, pending: { spec, fields: changedFields(now, spec) } };
}

/** Returns the VM with its pending changes replaced, or removed if there are none. */
export function withPending({ pending: _, ...vm }: Vm, pending: Vm['pending']): Vm {
  return pending === undefined || pending.fields.length === 0 ? vm : { ...vm, pending };
}

/** The pending changes that wait for a start. */
export function awaitingStart(vm: Vm): string[] {
  const fields = vm.pending === undefined ? [] : changedFields(vm.spec, wantedSpec(vm));
  return fields.filter((field) => !FENCE_FIELDS.includes(field));
}

/** Whether the VM has pending failover settings, which take effect once its host confirms the fencing watchdog. */
export function awaitsFence({ spec, pending }: Vm): boolean {
  return pending?.fields.some((field) => FENCE_FIELDS.includes(field)) === true && !isFenced(spec);
}
