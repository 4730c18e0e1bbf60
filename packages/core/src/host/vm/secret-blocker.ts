/** Blocks the start of a VM until its host can read its secrets. */
import { awaitedOwner } from '../../machine/secret/carried.ts';
import { canOpen, isLocked } from '../../machine/secret/readers.ts';
import { secretsOf } from '../../machine/secret/uses.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { carriedName } from '../../model/secret/carried.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { StartBlocker } from '../volumes/start-blocker.ts';

/** Reason of a VM whose host cannot give it a secret. */
export const SECRET_NOT_READY = 'SecretNotReady';

/** Says that no server can open a secret, and what helps. */
export function lockedText(name: string): string {
  return `no server can read secret ${name}: give the recovery key to \`n3xctl secret unlock\`, or set the secret again`;
}

/** The host that has read the files needs no copy. A copy that no server can open does not come by waiting. */
function carriedBlocker(state: ClusterState, vm: Vm, hostId: number): StartBlocker | undefined {
  const waits = (message: string): StartBlocker => ({ phase: 'building', reason: SECRET_NOT_READY, message });
  const owner = awaitedOwner(state, vm, hostId);
  if (owner !== undefined) return waits(`waits until ${owner.name} has read its secrets`);
  const host = state.host(hostId);
  const secret = state.table('secret').get(carriedName(vm));
  if (secret === undefined || vm.carried?.hostId === hostId || (host && canOpen(host, secret))) return undefined;
  if (!isLocked(state, secret)) return waits('waits until a server gives its carried secrets to its host');
  const message = 'no server can read its carried secrets: give the recovery key to `n3xctl secret unlock`';
  return { phase: 'failed', reason: SECRET_NOT_READY, message };
}

/** Why the VM must not start yet; undefined when it may. */
export function secretBlocker(state: ClusterState, vm: Vm, hostId: number): StartBlocker | undefined {
  const host = state.host(hostId);
  for (const name of secretsOf(vm.name, vm.spec)) {
    const secret = state.table('secret').get(name) ?? { wraps: [] };
    if (host !== undefined && canOpen(host, secret)) continue;
    if (isLocked(state, secret)) return { phase: 'failed', reason: SECRET_NOT_READY, message: lockedText(name) };
    return {
      phase: 'building',
      reason: SECRET_NOT_READY,
      message: `waits until a server gives secret ${name} to its host`,
    };
  }
  return vm.spec.carrySecrets && carriedBlocker(state, vm, hostId);
}
