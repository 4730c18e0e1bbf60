/**
 * Applies a VM's pending changes (updates that wait for its next start) when a user asks for a stop, a start, a
 * restart, or an update that restarts the guest. They then become an ordinary update, which is tried and can be rolled
 * back. An automatic start, as after a crash or a failover, must need neither a quorum nor a build, so it keeps the
 * spec that is known to work.
 */

import { ERROR_CODES, type ErrorBody } from '../../base/errors.ts';
import { wantedSpec } from '../../model/pending/pending.ts';
import { type Vm, vmSpecSchema } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import { isBusy } from '../activity/busy.ts';
import { startRefusal } from '../placement/start-room.ts';
import type { ClusterState } from '../state/state.ts';
import { Transaction } from '../state/transaction.ts';
import { no, type Verdict } from '../verdict.ts';
import type { VmCommand } from '../vm/commands.ts';
import { causesText } from '../vm/spec-changes.ts';
import { awaitingStart } from '../vm/split-update.ts';
import { applyVmUpdate, changeSpec, draftUpdate } from '../vm/update.ts';
import { applyDeclaredPower, applyVmRestart, applyVmSetPower, setPower } from '../vm/vm.ts';

/**
 * Returns the VM as it would be with its pending changes, or the error that prevents them now. No capacity is reserved
 * for pending changes.
 */
export function draftPending(state: ClusterState, vm: Vm): { readonly vm: Vm } | { readonly error: ErrorBody } {
  const spec = wantedSpec(vm);
  // A rollback may have brought back a probe that needs what a pending change removes.
  const [issue] = vmSpecSchema.safeParse(spec).error?.issues ?? [];
  if (issue !== undefined) return { error: { code: ERROR_CODES.refused, message: issue.message } };
  const draft = draftUpdate(new Transaction(state, state.index, 0), vm, { spec, isFenceConfirmed: true });
  if ('vm' in draft) return draft;
  return draft.refusal.ok ? { vm } : draft.refusal;
}

/**
 * Applies the pending changes after a successful request that stops or starts the guest's process, and returns that
 * request's verdict. If they are refused, they stay pending.
 */
function takePending(tx: Transaction, name: string, verdict: Verdict): Verdict {
  const vm = verdict.ok && verdict.changed ? tx.state.vm(name) : undefined;
  const fields = vm === undefined || vm.deleting ? [] : awaitingStart(vm);
  if (vm === undefined || fields.length === 0) return verdict;
  const draft = draftPending(tx.state, vm);
  const outcome = 'error' in draft ? draft : changeSpec(tx, vm, { spec: wantedSpec(vm), rebuild: false, when: 'now' });
  if ('error' in outcome) {
    const message = `the change of ${causesText(fields)} stays pending: ${outcome.error.message}`;
    tx.event(aboutVm(name), 'StaysPending', message, 'warning');
  }
  return verdict;
}

/**
 * Retries a refused start with the pending changes applied, because they may shrink the VM enough to fit. Undefined if
 * they do not help.
 */
function startSmaller(tx: Transaction, name: string, verdict: Verdict): Verdict | undefined {
  const { state } = tx;
  const vm = !verdict.ok && verdict.error.code === ERROR_CODES.refused ? state.vm(name) : undefined;
  if (vm === undefined || vm.overQuota !== undefined || awaitingStart(vm).length === 0) return undefined;
  // Try the pending changes only if the VM does not fit as it is.
  const draft = startRefusal(state, vm) && draftPending(state, vm);
  if (draft === undefined || 'error' in draft) return undefined;
  const refusal = startRefusal(state, draft.vm);
  if (refusal !== undefined) return refusal;
  // The update itself starts a guest that has powered itself off.
  const outcome = changeSpec(tx, vm, { spec: wantedSpec(vm), rebuild: false, when: 'now' });
  return outcome.ok && vm.power === 'stopped' ? setPower(tx, state.vm(name) ?? vm, 'running') : outcome;
}

/**
 * Applies `vmSetPower`. A stop also applies the pending changes, so that the next start looks for the capacity that the
 * VM really needs.
 */
export function setPowerWithPending(tx: Transaction, command: VmCommand<'vmSetPower'>): Verdict {
  const verdict = applyVmSetPower(tx, command);
  return startSmaller(tx, command.name, verdict) ?? takePending(tx, command.name, verdict);
}

/** Like {@link setPowerWithPending}, for a step of `n3xctl apply`, but without retrying a refused start. */
export function declarePowerWithPending(tx: Transaction, command: VmCommand<'vmSetPower'>): Verdict {
  return takePending(tx, command.name, applyDeclaredPower(tx, command));
}

/** `vmUpdate`, which may start or stop the VM too. */
export function updateWithPending(tx: Transaction, command: VmCommand<'vmUpdate'>): Verdict {
  const { name, power } = command;
  const changesPower = power !== undefined && power !== tx.state.vm(name)?.power;
  const verdict = applyVmUpdate(tx, command);
  return changesPower ? takePending(tx, name, verdict) : verdict;
}

/** Applies `vmRestart`. A reboot is refused if the pending changes cannot take effect. A reset (`force`) is not. */
export function restartWithPending(tx: Transaction, command: VmCommand<'vmRestart'>): Verdict {
  const { name, force } = command;
  const vm = tx.state.vm(name);
  const mustApplyPending = vm?.power === 'running' && !vm.deleting && force !== true && awaitingStart(vm).length > 0;
  const draft = mustApplyPending ? draftPending(tx.state, vm) : undefined;
  if (draft === undefined || 'vm' in draft) {
    const verdict = applyVmRestart(tx, command);
    return (vm?.power === 'running' && startSmaller(tx, name, verdict)) || takePending(tx, name, verdict);
  }
  // A busy VM cannot revert its pending changes either, so do not advise that.
  if (draft.error.code === ERROR_CODES.conflict && vm !== undefined && isBusy(tx.state, vm, 'update'))
    return no(draft.error.code, draft.error.message, { name });
  const wayOut = `To restart without them, first run \`n3xctl vm revert ${name}\``;
  return no(draft.error.code, `the pending changes cannot take effect: ${draft.error.message}. ${wayOut}`, { name });
}
