/**
 * Changes who can read secrets: applies new wraps, new keys and the removal of hosts. A "wrap" is the data key of a
 * secret, encrypted for one reader's public key (its "recipient").
 */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { EXPOSED_BY_MAX, SECRET_HOSTS_MAX, type Secret } from '../../model/secret/secret.ts';
import type { Entry } from '../kind.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notMember, unchanged, type Verdict } from '../verdict.ts';
import type { SecretCommand } from './commands.ts';
import { addWraps, canOpen, isLocked, rewrapped } from './readers.ts';
import { secretUses } from './uses.ts';

/** Applies `secretWrap`. Wraps that were made for another version of the value (`valueIndex`) are skipped. */
export function applySecretWrap(tx: Transaction, { secrets }: SecretCommand<'secretWrap'>): Verdict {
  const uses = secretUses(tx.state);
  let verdict = unchanged();
  for (const { name, valueIndex, wraps } of secrets) {
    const secret = tx.state.table('secret').get(name);
    if (secret?.valueIndex !== valueIndex) continue;
    const next = rewrapped(tx.state, secret, wraps, uses);
    if (same(next, secret)) continue;
    tx.put(next);
    verdict = done();
  }
  return verdict;
}

/** Applies `secretRecovery`, which sets the public half of the cluster's recovery key. */
export function applySecretRecovery(
  tx: Transaction,
  { recipient, replace }: SecretCommand<'secretRecovery'>,
  { cluster }: Entry,
): Verdict {
  const { recoveryRecipient: before, name } = cluster;
  if (before === recipient) return unchanged();
  if (before !== undefined && !replace) {
    const message = `the cluster has a recovery key already (${before}), and cannot show it again: add --force for a new one`;
    return no(ERROR_CODES.conflict, message, { recipient: before });
  }
  tx.put({ ...cluster, recoveryRecipient: recipient });
  tx.event({ kind: 'cluster', name }, 'RecoveryKeySet', `the recovery key for secrets is now ${recipient}`);
  return done();
}

/** Applies `hostSealKeys`, in which a host reports the public halves of its seal keys. */
export function applyHostSealKeys(tx: Transaction, { hostId, sealKeys }: SecretCommand<'hostSealKeys'>): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  if (same(host.sealKeys ?? [], sealKeys)) return unchanged();
  tx.put({ ...host, sealKeys });
  return done();
}

function wrapsWithoutHost({ wraps }: Secret, { id }: Host): Pick<Secret, 'wraps'> {
  return { wraps: wraps.filter(({ hostId }) => hostId !== id) };
}

/** The refusal for a host that wants to leave with the only readable copy of a secret. */
export function lastReaderRefusal(state: ClusterState, host: Host): Verdict | undefined {
  const secret = [...state.table('secret').all()].find(
    (one) => canOpen(host, one) && isLocked(state, wrapsWithoutHost(one, host)),
  );
  if (secret === undefined) return undefined;
  const message = `only host ${host.name} can read secret ${secret.name}: wait until \`n3xctl secret show ${secret.name}\` lists another server, or set the secret again`;
  return no(ERROR_CODES.refused, message, { name: host.name });
}

/**
 * Takes a removed host off all secrets, and marks each secret that it could ever read as exposed. Calling it again
 * changes nothing.
 */
export function exposeSecrets(tx: Transaction, host: Host): void {
  let count = 0;
  for (const secret of [...tx.state.table('secret').all()]) {
    const mayKnowValue = secret.toldHostIds.includes(host.id);
    // `droppedHosts` keeps the names of removed hosts that got the secret as a file, until a user decides about them.
    const isDropped = secret.hosts !== 'all' && secret.hosts.includes(host.name);
    const next: Secret = {
      ...secret,
      ...wrapsWithoutHost(secret, host),
      // A later host with the same name must not inherit the secret.
      hosts: secret.hosts === 'all' ? 'all' : secret.hosts.filter((name) => name !== host.name),
      ...(isDropped && { droppedHosts: [...(secret.droppedHosts ?? []), host.name].slice(-SECRET_HOSTS_MAX) }),
      toldHostIds: secret.toldHostIds.filter((id) => id !== host.id),
      exposedBy: mayKnowValue
        ? [...new Set([...secret.exposedBy, host.name])].slice(-EXPOSED_BY_MAX)
        : secret.exposedBy,
    };
    if (!same(next, secret)) tx.put(next);
    if (mayKnowValue) count++;
  }
  if (count === 0) return;
  const message = `could read ${count} secret${count === 1 ? '' : 's'}: see \`n3xctl secret exposed\``;
  tx.event({ kind: 'host', name: host.name }, 'SecretsExposed', message, 'warning');
}

/** Secrets that were opened for the first host of a restored cluster. */
export interface RescuedSecrets {
  /** The host's newest seal key. */
  readonly recipient: string;
  /** Data keys that are wrapped for it, by the name of their secret. */
  readonly keys: ReadonlyMap<string, string>;
}

/** Makes the first host of a restored cluster a reader. */
export function putRescued(tx: Transaction, host: Host, { recipient, keys }: RescuedSecrets): void {
  tx.put({ ...host, sealKeys: [recipient] });
  for (const secret of [...tx.state.table('secret').all()]) {
    const key = keys.get(secret.name);
    if (key !== undefined) tx.put(addWraps(secret, [{ hostId: host.id, recipient, key }]));
  }
}
