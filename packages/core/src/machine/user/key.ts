/**
 * Applies the commands about API keys. A key is an invitation, a login, or a machine key for a program. Its `hostIds`
 * are the hosts that have seen it, in case one of them turns out to be compromised.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { SOCKET_PRINCIPAL } from '../../model/user/actor.ts';
import { grantText } from '../../model/user/role.ts';
import {
  DAY_MS,
  fullKeyName,
  KEYS_MAX,
  type Key,
  keyIdOf,
  LOGIN_LIFE_MS,
  principalOf,
  USER_KEYS_MAX,
} from '../../model/user/user.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { UserCommand } from './commands.ts';
import { cannotGive } from './grants.ts';

/** Time in ms for which an expired key stays in the list, so that people can see why a job has stopped. */
const EXPIRED_KEPT_MS = 30 * DAY_MS;

/** The machine key with this name, or with this `PROJECT.NAME`. The cost grows with the number of keys. */
export function machineKey(state: ClusterState, name: string): Key | undefined {
  for (const key of state.table('key').all()) {
    if (key.type === 'machine' && (key.name === name || fullKeyName(key) === name)) return key;
  }
  return undefined;
}

function isLongExpired(tx: Transaction, key: Key): boolean {
  return key.expiresAtMs + EXPIRED_KEPT_MS < tx.atMs;
}

/** Why a key cannot be added; undefined when it can. */
export function addKeyRefusal(tx: Transaction, secretHash: string, user: string | undefined): Verdict | undefined {
  const keys = tx.state.table('key');
  if (keys.get(keyIdOf(secretHash)) !== undefined) {
    return no(ERROR_CODES.conflict, 'a key with this secret exists already: use a new secret');
  }
  const remaining = [...keys.all()].filter((key) => !isLongExpired(tx, key));
  const wayOut = 'revoke one with `n3xctl key revoke`';
  if (remaining.length >= KEYS_MAX) return no(ERROR_CODES.refused, `the cluster has ${KEYS_MAX} keys: ${wayOut}`);
  if (user === undefined || remaining.filter((key) => key.user === user).length < USER_KEYS_MAX) return undefined;
  return no(ERROR_CODES.refused, `user ${user} has ${USER_KEYS_MAX} keys, which is the limit: ${wayOut}`);
}

/** Adds a key, and drops the keys that expired long ago. */
export function addKey(
  tx: Transaction,
  key: Pick<Key, 'type' | 'secretHash' | 'user' | 'name' | 'grant' | 'madeWith'>,
  lifeMs: number,
  hostIds: readonly number[] = [],
): Key {
  for (const old of [...tx.state.table('key').all()]) if (isLongExpired(tx, old)) tx.delete(old);
  const host = tx.state.hostByName(tx.by?.host);
  return tx.put<Key>({
    ...key,
    kind: 'key',
    id: keyIdOf(key.secretHash),
    maker: tx.by?.user ?? tx.by?.principal ?? SOCKET_PRINCIPAL,
    createdIndex: tx.index,
    modifiedIndex: tx.index,
    createdAtMs: tx.atMs,
    expiresAtMs: tx.atMs + lifeMs,
    hostIds: [...new Set([...hostIds, ...(host === undefined ? [] : [host.id])])],
  });
}

function nameTakenRefusal(tx: Transaction, name: string, { user, grant }: Key): Verdict {
  const where = grant?.project !== undefined ? ` in project ${grant.project}` : '';
  const message =
    tx.by?.user !== undefined && tx.by.user !== user
      ? `somebody else has a key ${name}${where}: choose another name`
      : `key ${name} exists already${where}: choose another name, or revoke it first`;
  return no(ERROR_CODES.conflict, message, { name });
}

/**
 * `keyCreate`. The new key replaces an expired one with the same name. Each project has its own names. But policies and
 * the audit log must tell all keys apart, so a key whose name is taken outside its project is called `PROJECT.NAME`.
 */
export function applyKeyCreate(tx: Transaction, command: UserCommand<'keyCreate'>): Verdict {
  const { name, grant, secretHash, ttlSeconds } = command;
  const { user, key: used = '' } = tx.by ?? {};
  if (tx.state.table('key').get(used)?.type === 'machine') {
    return no(
      ERROR_CODES.forbidden,
      'a machine key cannot create keys, because they could outlive it: log in as a user',
    );
  }
  const refusal = cannotGive(tx, grant) ?? addKeyRefusal(tx, secretHash, user);
  if (refusal !== undefined) return refusal;
  const fullName = fullKeyName(command);
  const former = machineKey(tx.state, fullName);
  if (former !== undefined && former.expiresAtMs > tx.atMs) return nameTakenRefusal(tx, name, former);
  // Reuse the name of the expired key. Otherwise take the short name if it is free.
  const storedName = former?.name ?? (machineKey(tx.state, name) === undefined ? name : fullName);
  if (former !== undefined) tx.delete(former);
  const owner = user === undefined ? {} : { user };
  const { id } = addKey(tx, { type: 'machine', name: storedName, grant, secretHash, ...owner }, ttlSeconds * 1000);
  tx.event({ kind: 'key', name: id }, 'Created', `${storedName}, as ${grantText(grant)}`);
  return done();
}

/**
 * `keyInvite`. Only a login may call it: an invitation has all rights of its user, so any other caller could gain
 * rights.
 */
export function applyKeyInvite(tx: Transaction, { secretHash, ttlSeconds }: UserCommand<'keyInvite'>): Verdict {
  const login = tx.state.table('key').get(tx.by?.key);
  if (login?.type !== 'login' || login.user === undefined) {
    return no(
      ERROR_CODES.forbidden,
      'only a login can invite another device: ask an admin for `n3xctl user link NAME`',
    );
  }
  const { user, id: madeWith, hostIds } = login;
  const refusal = addKeyRefusal(tx, secretHash, user);
  if (refusal !== undefined) return refusal;
  // The invitation inherits the login's `hostIds`, because each host that has seen the login could have sent this
  // request.
  const { id } = addKey(tx, { type: 'invitation', secretHash, user, madeWith }, ttlSeconds * 1000, hostIds);
  tx.event({ kind: 'user', name: user }, 'Invited', `with invitation ${id}, by key ${madeWith}`);
  return done();
}

/**
 * Applies `keyLogin`: uses up an invitation, and creates a login. The invitation's `usedFor` is the id of that login.
 */
export function applyKeyLogin(tx: Transaction, command: UserCommand<'keyLogin'>): Verdict {
  const { secretHash, device } = command;
  const invitation = tx.state.table('key').get(command.invitation);
  if (invitation?.type !== 'invitation' || invitation.user === undefined) {
    return no(ERROR_CODES.tokenInvalid, 'this is not an invitation: ask for one, `n3xctl user invite` creates it');
  }
  const { user, usedFor, hostIds } = invitation;
  if (usedFor !== undefined) {
    if (tx.state.table('key').get(usedFor)?.secretHash === secretHash) return unchanged();
    const message = `the invitation was used already, for key ${usedFor}: ask for a new one. If that was not you, have the key revoked`;
    return no(ERROR_CODES.tokenUsed, message, { key: usedFor });
  }
  const refusal = addKeyRefusal(tx, secretHash, user);
  if (refusal !== undefined) return refusal;
  const id = keyIdOf(secretHash);
  tx.put({ ...invitation, usedFor: id, usedAtMs: tx.atMs });
  const named = device === undefined ? {} : { name: device };
  addKey(tx, { type: 'login', secretHash, user, ...named }, LOGIN_LIFE_MS, hostIds);
  tx.event({ kind: 'user', name: user }, 'LoggedIn', `with invitation ${invitation.id}, as key ${id}`);
  return done();
}

/**
 * Deletes a key, and the invitations that it may have made. An invitation's `madeWith` is the id of the key that made
 * it, and its `maker` is the user or principal.
 */
export function revokeKey(tx: Transaction, key: Key, why: string): void {
  const keys = tx.state.table('key');
  if (keys.get(key.id) === undefined) return;
  tx.delete(key);
  tx.event({ kind: 'key', name: key.id }, 'Revoked', `${key.type} of ${principalOf(key)}: ${why}`);
  for (const made of [...keys.all()]) if (made.madeWith === key.id) tx.delete(made);
  if (key.type !== 'machine') return;
  // A user's machine key makes its invitations in that user's name.
  const maker = key.user ?? principalOf(key);
  for (const made of [...keys.all()]) if (made.type === 'invitation' && made.maker === maker) tx.delete(made);
}

export function applyKeyRevoke(tx: Transaction, { id }: UserCommand<'keyRevoke'>): Verdict {
  const key = tx.state.table('key').get(id);
  if (key === undefined) return notFound('key', id);
  revokeKey(tx, key, 'revoked');
  return done();
}

/** Applies `keyUsed`: records that a host has seen the key, and renews a login. An expired key stays expired. */
export function applyKeyUsed(tx: Transaction, { id, hostId }: UserCommand<'keyUsed'>): Verdict {
  const key = tx.state.table('key').get(id);
  if (key === undefined || key.expiresAtMs <= tx.atMs) return unchanged();
  // Keeps the ids of former hosts, because such a host may still turn out to be compromised.
  const former = new Set(tx.state.cluster?.formerHosts?.map((host) => host.id));
  const hostIds = [...new Set([...key.hostIds, hostId])].filter(
    (one) => former.has(one) || tx.state.host(one) !== undefined,
  );
  const expiresAtMs = key.type === 'login' ? Math.max(key.expiresAtMs, tx.atMs + LOGIN_LIFE_MS) : key.expiresAtMs;
  tx.put({ ...key, hostIds, expiresAtMs, usedAtMs: Math.max(key.usedAtMs ?? 0, tx.atMs) });
  return done();
}
