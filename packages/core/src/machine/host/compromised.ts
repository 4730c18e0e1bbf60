/** Records former hosts, and revokes the credentials that a compromised host may have seen. */
import { ERROR_CODES } from '../../base/errors.ts';
import { FORMER_HOSTS_MAX, type FormerHost } from '../../model/cluster/cluster.ts';
import { principalOf } from '../../model/user/user.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { targetReaders } from '../secret/readers.ts';
import { exposeSecrets } from '../secret/wraps.ts';
import { same } from '../state/difference.ts';
import type { Transaction } from '../state/transaction.ts';
import { revokeKey } from '../user/key.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';

/** Maximum number of revoked keys that a result names. */
const NAMED_MAX = 32;

/** Records a former host. Returns false if the record already says this. */
export function rememberHost(
  tx: Transaction,
  { id, name, peerId }: Omit<FormerHost, 'compromised'>,
  compromised: boolean,
): boolean {
  const { cluster } = tx.state;
  const known = cluster?.formerHosts ?? [];
  if (cluster === undefined || known.some((one) => one.id === id && (one.compromised || !compromised))) return false;
  const formerHosts = [...known.filter((one) => one.id !== id), { id, name, peerId, compromised }];
  // A full list forgets its oldest host that was not compromised, or else the oldest of all.
  const oldestUncompromised = formerHosts.findIndex((one) => !one.compromised);
  if (formerHosts.length > FORMER_HOSTS_MAX) formerHosts.splice(Math.max(0, oldestUncompromised), 1);
  tx.put({ ...cluster, formerHosts });
  return true;
}

/** The refusal for the key of a compromised host; undefined for any other key. */
export function bannedKeyRefusal(tx: Pick<Transaction, 'state'>, peerId: string): Verdict | undefined {
  const name = tx.state.cluster?.formerHosts?.find((one) => one.compromised && one.peerId === peerId)?.name;
  if (name === undefined) return undefined;
  const message = `this is the key of host ${name}, which was removed as compromised: reinstall the machine, and join with an empty data directory`;
  return no(ERROR_CODES.refused, message, { name });
}

function withoutBuild<T extends { built?: unknown; runner?: unknown }>({
  built: _built,
  runner: _runner,
  ...rest
}: T): Omit<T, 'built' | 'runner'> {
  return rest;
}

/**
 * Removes the builds that the compromised host has reported for a VM. The VM's next host would otherwise run them, and
 * must build from the spec instead.
 */
function forgetBuilds(tx: Transaction, vm: Vm): void {
  const { status, revision, revisions } = vm;
  const next: Vm = {
    ...vm,
    status: withoutBuild(status),
    ...(revision === undefined ? {} : { revision: withoutBuild(revision) }),
    ...(revisions === undefined ? {} : { revisions: revisions.map(withoutBuild) }),
  };
  if (!same(vm, next)) tx.put(next);
}

/**
 * Bans the peer key of a host, and revokes the API keys that it has seen and all unused join tokens. Repeating it
 * changes nothing.
 */
export function distrust(tx: Transaction, host: Omit<FormerHost, 'compromised'>): Verdict {
  const { state } = tx;
  const { id: hostId, name } = host;
  const vms = [...state.vmsOnHost(hostId)].sort((a, b) => (a.name < b.name ? -1 : 1));
  const values = { hostId, vms: vms.length };
  // The machine may have been a member before, under another id.
  const earlier = (state.cluster?.formerHosts ?? []).filter(({ peerId }) => peerId === host.peerId);
  const ids = new Set([hostId, ...earlier.map(({ id }) => id)]);
  if (!rememberHost(tx, host, true)) return unchanged(values);
  const targets = targetReaders(state).map(({ target }) => target);
  if (targets.length > 0) {
    const advice = 'run `n3xctl backup target rotate` for each, change its login, and then rotate the secrets';
    tx.event(
      { kind: 'host', name },
      'SecretsExposed',
      `could read all secrets if it had the key of ${targets.join(' or ')}: ${advice}`,
      'warning',
    );
  }
  const byId = (a: { id: string }, b: { id: string }): number => (a.id < b.id ? -1 : 1);
  const why = `host ${name} is compromised`;
  const allKeys = [...state.table('key').all()].sort(byId);
  for (const key of allKeys) if (key.hostIds.some((id) => ids.has(id))) revokeKey(tx, key, why);
  const revokedKeys = allKeys.filter(({ id }) => state.table('key').get(id) === undefined);
  const tokens = [...state.table('token').all()].filter(({ usedBy }) => usedBy === undefined).sort(byId);
  for (const token of tokens) {
    tx.delete(token);
    tx.event({ kind: 'token', name: token.id }, 'TokenRevoked', `revoked: ${why}`);
  }
  for (const vm of vms) forgetBuilds(tx, vm);
  // A former member's secrets were dealt with when it left, and its name may belong to another host now.
  const member = state.host(hostId);
  if (member !== undefined) exposeSecrets(tx, member);
  const message = `its key is banned; revoked keys: ${revokedKeys.length}, revoked join tokens: ${tokens.length}`;
  tx.event({ kind: 'host', name }, 'Compromised', message, 'error');
  const named = revokedKeys.slice(0, NAMED_MAX).map((key) => `${key.id} ${key.type} ${principalOf(key)}`);
  return done({ ...values, keys: revokedKeys.length, tokens: tokens.length, named: named.join('\n') });
}
