/** Stores and removes the sealed copy of a VM's credential files and shares of secrets. */
import { ERROR_CODES } from '../../base/errors.ts';
import { carriedName } from '../../model/secret/carried.ts';
import type { Secret } from '../../model/secret/secret.ts';
import { SECRETS_MAX } from '../../model/secret/secret-limits.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, type Verdict } from '../verdict.ts';
import { carriedSecret, carriesSecrets, secretsOwner } from './carried.ts';
import type { SecretCommand } from './commands.ts';
import { isLocked, rewrapped } from './readers.ts';

type Carry = SecretCommand<'secretCarry'>;

function nextSecret(tx: Transaction, vm: Vm, { sealed, wraps }: NonNullable<Carry['value']>): Secret {
  const { state, index, atMs } = tx;
  const name = carriedName(vm);
  const before = carriedSecret(state, vm);
  const bare: Secret = {
    kind: 'secret',
    name,
    version: (before?.version ?? 0) + 1,
    createdAtMs: before?.createdAtMs ?? atMs,
    setAtMs: atMs,
    modifiedIndex: index,
    changedIndex: index,
    valueIndex: index,
    follow: 'none',
    hosts: [],
    sealed,
    wraps: [],
    toldHostIds: [],
    exposedBy: [],
  };
  // The owner may be an agent. Only servers make the wraps for the recovery key and for backup targets.
  const forHosts = wraps.filter(({ hostId }) => state.host(hostId) !== undefined);
  return rewrapped(state, bare, forHosts, new Map([[name, [vm]]]));
}

/** Applies `secretCarry`. Guests do not restart for a new copy, as they would not on the owner. */
export function applySecretCarry(tx: Transaction, command: Carry): Verdict {
  const { state, index } = tx;
  const { type: _, name, uid, baseIndex, value, ...reading } = command;
  const vm = state.vm(name);
  const outdated = no(ERROR_CODES.conflict, `VM ${name} or the readers of its secrets have changed`, { name });
  if (vm?.uid !== uid || !carriesSecrets(vm) || secretsOwner(state, vm)?.id !== reading.hostId) return outdated;
  const before = carriedSecret(state, vm);
  const lacksValue = reading.paths.length > 0 && (value ?? before) === undefined;
  if (baseIndex !== (vm.carried?.index ?? 0) || lacksValue) return outdated;
  const next: Vm = { ...vm, carried: { ...reading, index } };
  if (reading.paths.length === 0) {
    if (before !== undefined) tx.delete(before);
  } else if (before === undefined && state.table('secret').size >= SECRETS_MAX) {
    const message = `the cluster has ${SECRETS_MAX} secrets, which is its limit: delete one`;
    if (vm.carried?.paths.length === 0 && vm.carried.message !== undefined) return no(ERROR_CODES.refused, message);
    tx.put({ ...vm, carried: { ...reading, paths: [], message, index } });
    return done();
  } else if (value !== undefined) {
    const secret = nextSecret(tx, next, value);
    if (isLocked(state, secret)) return outdated;
    tx.put(secret);
    const message = `version ${secret.version} of its secrets is sealed for its other hosts`;
    tx.event({ kind: 'vm', name }, 'SecretsCarried', message);
  }
  tx.put(next);
  return done();
}

/** Removes the copy of each VM that the log entry has deleted, or whose option it has turned off. */
export function settleCarried(tx: Transaction): void {
  let carried: Vm[] | undefined;
  for (const { before } of tx.changesSoFar()) {
    if (before?.kind !== 'vm' || before.carried === undefined) continue;
    carried ??= [];
    carried.push(before);
  }
  if (carried === undefined) return;
  for (const { name, uid } of carried) {
    const named = tx.state.vm(name);
    // A renamed VM keeps its uid.
    const vm = named?.uid === uid ? named : [...tx.state.vms()].find((one) => one.uid === uid);
    if (vm !== undefined && carriesSecrets(vm)) continue;
    const secret = carriedSecret(tx.state, { uid });
    if (secret !== undefined) tx.delete(secret);
    if (vm === undefined) continue;
    const { carried: _, ...rest } = vm;
    tx.put(rest);
  }
}
