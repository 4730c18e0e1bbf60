/** Warnings about the secrets that n3x carries for a VM. */
import type { Vm } from '../../model/vm/vm.ts';
import type { WarningCode } from '../../model/warning/warning.ts';
import { carriedSecret } from '../secret/carried.ts';
import type { ClusterState } from '../state/state.ts';

/** Yields the code and message of each. */
export function* carriedProblems(state: ClusterState, vm: Vm): Generator<[WarningCode, string]> {
  if (vm.carried === undefined) return;
  const { hostId, message } = vm.carried;
  const owner = state.host(hostId)?.name;
  if (message !== undefined && owner !== undefined)
    yield ['SecretsNotCarried', `${owner} cannot carry its secrets: ${message}`];
  const { exposedBy = [] } = carriedSecret(state, vm) ?? {};
  if (exposedBy.length > 0) {
    const where = owner === undefined ? 'declare the VM with new ones on another host' : `replace them on ${owner}`;
    yield ['CarriedSecretsExposed', `the former host ${exposedBy.join(', ')} could read its secrets: ${where}`];
  }
}
