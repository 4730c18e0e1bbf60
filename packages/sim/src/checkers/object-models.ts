/**
 * Models each kind of object as a sequential machine, from its users' point of view, for the linearizability check. A
 * model maps a state and an operation with its answer to the possible next states, or to none if the answer was
 * impossible. The models follow the rules, not the code that they check.
 */

import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { VmCommand } from '@n3x/core/machine/vm/commands';
import { QUOTA_RESOURCES, type QuotaChanges } from '@n3x/core/model/project/project';
import type { RecordedOperation } from '../workloads/history.ts';
import type { VmView } from '../workloads/operation.ts';

/** A sequential machine over states that are plain data. */
export interface ObjectModel<State> {
  readonly initial: State;
  /** A text that is equal for equal states. */
  key(state: State): string;
  step(state: State, recorded: RecordedOperation): readonly State[];
  /** Whether an operation may be ignored although it may have had an effect. */
  saysNothing?(recorded: RecordedOperation): boolean;
}

/** A VM: absent, or as users have requested it. A VM that is being deleted disappears at some later time. */
export const VM_MODEL: ObjectModel<VmView | null> = {
  initial: null,
  key: (vm) => (vm === null ? '' : `${vm.uid} ${vm.vcpu} ${vm.power} ${vm.restarts} ${vm.deleting}`),
  step: (vm, recorded) => {
    if (vm === null || !(vm.deleting || hasQuotas(recorded))) return stepVm(vm, recorded);
    // A VM that exceeds its project's quotas is stopped whenever this is detected.
    return [...stepVm(vm, recorded), ...stepVm(vm.deleting ? null : { ...vm, power: 'stopped' }, recorded)];
  },
};

/** A token: absent, or with the hash of its secret. */
export const TOKEN_MODEL: ObjectModel<string | null> = {
  initial: null,
  key: (token) => token ?? '',
  step: (token, { operation, answer }) => {
    if (operation.type === 'read') return answer?.type === 'read' && answer.found.token !== token ? [] : [token];
    const result = answer?.type === 'written' ? answer.result : undefined;
    const { command } = operation;
    if (command.type === 'tokenCreate') {
      if (token === null) return ifFits(result, 'changed', command.secretHash);
      return ifFits(result, token === command.secretHash ? 'unchanged' : 'N3X_CONFLICT', token);
    }
    if (token === null) return ifFits(result, 'N3X_NOT_FOUND', null);
    return ifFits(result, 'changed', null);
  },
};

/**
 * Whether the operation concerns a VM in a project that may have quotas. In the simulator, that is every project except
 * `default`.
 */
function hasQuotas({ operation }: RecordedOperation): boolean {
  return operation.object.includes('.');
}

/**
 * A project: absent, or its quotas as text. The usage by VMs and hosts is unknown here, so a refusal is always
 * possible.
 */
export const PROJECT_MODEL: ObjectModel<string | null> = {
  initial: null,
  key: (project) => project ?? '',
  step: (project, { operation, answer }) => {
    if (operation.type === 'read') return [project];
    const result = answer?.type === 'written' ? answer.result : undefined;
    const { command } = operation;
    if (command.type === 'projectCreate') {
      const newQuotas = quotasKey(command.quotas);
      if (project === null) return ifFits(result, 'changed', newQuotas);
      return ifFits(result, project === newQuotas ? 'unchanged' : 'N3X_CONFLICT', project);
    }
    if (project === null) return ifFits(result, 'N3X_NOT_FOUND', null);
    const refused = fits(result, 'N3X_REFUSED') ? [project] : [];
    if (command.type === 'projectDelete') return fits(result, 'changed') ? [...refused, null] : refused;
    if (command.type !== 'projectSet') return [];
    const after = quotasKey(command.quotas);
    return fits(result, after === project ? 'unchanged' : 'changed') ? [...refused, after] : refused;
  },
};

/** All quotas as one string. In the simulator, every change sets all of them. */
function quotasKey(quotas: QuotaChanges): string {
  return QUOTA_RESOURCES.map((resource) => {
    const { guaranteed, maximum } = quotas[resource] ?? {};
    return `${resource} ${guaranteed ?? '-'}..${maximum ?? '-'}`;
  }).join();
}

/** Whether the answer, if there is one, is the expected one: `changed`, `unchanged` or an error code. */
function fits(result: CommandResult | undefined, expectedAnswer: string): boolean {
  if (result === undefined) return true;
  if (result.ok) return expectedAnswer === (result.changed ? 'changed' : 'unchanged');
  return expectedAnswer === result.error.code;
}

/** `next` as the only possible state if the answer fits, and no state otherwise. */
function ifFits<State>(result: CommandResult | undefined, expectedAnswer: string, next: State): State[] {
  return fits(result, expectedAnswer) ? [next] : [];
}

function stepVm(vm: VmView | null, recorded: RecordedOperation): (VmView | null)[] {
  const { operation, answer } = recorded;
  if (operation.type === 'read') {
    if (answer?.type !== 'read') return [vm];
    return VM_MODEL.key(answer.found.vm) === VM_MODEL.key(vm) ? [vm] : [];
  }
  const result = answer?.type === 'written' ? answer.result : undefined;
  const { command, expected } = operation;
  if (command.type === 'hostRemove') {
    // This also affects its VM: one that is being deleted disappears, and any other stops.
    return vm === null || vm.deleting ? [null] : [{ ...vm, power: 'stopped' }];
  }
  if (command.type === 'vmCreate') return afterCreate(vm, command, recorded, result);
  if (vm === null) return ifFits(result, 'N3X_NOT_FOUND', vm);
  if (command.type === 'vmDelete' && vm.deleting) return ifFits(result, 'unchanged', vm);
  const after = afterChange(vm, command, recorded, result);
  return expected === undefined ? after : afterConditional(vm, expected, after, result);
}

/** The VM after a command that applies only if the VM is still as `expected`. `after` is its effect if it does. */
function afterConditional(
  vm: VmView,
  expected: VmView | null,
  after: readonly (VmView | null)[],
  result: CommandResult | undefined,
): (VmView | null)[] {
  // Reports from the host also change the VM's index, so a refusal is always possible. A success shows that nothing had
  // changed.
  const refused = result === undefined || (!result.ok && result.error.code === 'N3X_CONFLICT') ? [vm] : [];
  return VM_MODEL.key(vm) === VM_MODEL.key(expected) ? [...refused, ...after] : refused;
}

function afterCreate(
  vm: VmView | null,
  command: VmCommand<'vmCreate'>,
  recorded: RecordedOperation,
  result: CommandResult | undefined,
): (VmView | null)[] {
  if (vm === null) {
    const { uid, spec, power } = command;
    // A quota may refuse it, or its project may not exist.
    const refusal = result?.ok === false ? result.error.code : '';
    if (hasQuotas(recorded) && (refusal === 'N3X_REFUSED' || refusal === 'N3X_NOT_FOUND')) return [null];
    return ifFits(result, 'changed', { uid, vcpu: spec.vcpu, power, restarts: 0, deleting: false });
  }
  const same = !vm.deleting && vm.vcpu === command.spec.vcpu;
  return ifFits(result, same ? 'unchanged' : 'N3X_CONFLICT', vm);
}

/** The VM after an unconditional command that found it. */
function afterChange(
  vm: VmView,
  command: Command,
  recorded: RecordedOperation,
  result: CommandResult | undefined,
): (VmView | null)[] {
  if (command.type === 'vmSetPower' && command.force === true) {
    // It also cuts short a stop or a deletion. Users cannot tell whether the guest was still shutting down.
    const isDone = fits(result, 'changed') || (vm.power === 'stopped' && fits(result, 'unchanged'));
    return isDone ? [{ ...vm, power: 'stopped' }] : [];
  }
  if (vm.deleting) return ifFits(result, 'N3X_CONFLICT', vm);
  switch (command.type) {
    case 'vmDelete':
      // Without a host, it disappears immediately.
      return ifFits(result, 'changed', { ...vm, deleting: true });
    case 'vmRestart':
      if (vm.power === 'stopped') return ifFits(result, 'N3X_REFUSED', vm);
      return ifFits(result, 'changed', { ...vm, restarts: vm.restarts + 1 });
    case 'vmSetPower':
      return afterSetPower(vm, command, recorded, result);
    default:
      return [];
  }
}

function afterSetPower(
  vm: VmView,
  command: VmCommand<'vmSetPower'>,
  recorded: RecordedOperation,
  result: CommandResult | undefined,
): (VmView | null)[] {
  if (vm.power === command.power) {
    // Setting `running` again starts a VM that has exited and does not restart by itself. Users cannot tell that from
    // its power state.
    const started = command.power === 'running' && fits(result, 'changed');
    return started || fits(result, 'unchanged') ? [vm] : [];
  }
  // A VM that exceeds its project's quotas does not start.
  if (hasQuotas(recorded) && command.power === 'running' && result?.ok === false) {
    return result.error.code === 'N3X_REFUSED' ? [vm] : [];
  }
  return ifFits(result, 'changed', { ...vm, power: command.power });
}
