/** Applies the commands that create, invite, disable and delete users, and that give and revoke their grants. */
import { ERROR_CODES } from '../../base/errors.ts';
import { covers, type Grant, grantText } from '../../model/user/role.ts';
import { GRANTS_MAX, keyIdOf, USERS_MAX, type User } from '../../model/user/user.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, limitReached, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { UserCommand } from './commands.ts';
import { cannotGive, escalationRefusal } from './grants.ts';
import { addKey, addKeyRefusal } from './key.ts';

function unknownUser(name: string): Verdict {
  return notFound('user', name, `\`n3xctl user invite ${name}\` creates the user`);
}

function isSameGrant(a: Grant, b: Grant): boolean {
  return a.role === b.role && a.project === b.project;
}

function isAdmin({ disabled, grants }: User): boolean {
  return !disabled && covers(grants, { role: 'admin' });
}

/**
 * Refuses to remove the last admin, because nobody else could undo that. A request from the socket, which has no
 * `checkedAt`, may do it.
 */
function lastAdminRefusal(tx: Transaction, user: User): Verdict | undefined {
  if (tx.by?.checkedAt === undefined || !isAdmin(user)) return undefined;
  for (const other of tx.state.table('user').all()) if (other.name !== user.name && isAdmin(other)) return undefined;
  const message = `${user.name} is the last admin: grant the role to another user first, or run this as root on a server`;
  return no(ERROR_CODES.refused, message, { name: user.name });
}

function tooManyUsers({ state }: Transaction): Verdict | undefined {
  if (state.table('user').size < USERS_MAX) return undefined;
  return limitReached('the cluster', USERS_MAX, 'users');
}

function tooManyGrants(user: User | undefined, grant: Grant): Verdict | undefined {
  if (user === undefined || user.grants.length < GRANTS_MAX) return undefined;
  if (user.grants.some((one) => isSameGrant(one, grant))) return undefined;
  return no(ERROR_CODES.refused, `user ${user.name} has ${GRANTS_MAX} grants, which is the limit: revoke one first`);
}

function createUser(tx: Transaction, name: string): User {
  tx.event({ kind: 'user', name }, 'Created', 'created');
  return tx.put<User>({
    kind: 'user',
    name,
    modifiedIndex: tx.index,
    createdAtMs: tx.atMs,
    disabled: false,
    grants: [],
  });
}

function addGrant(tx: Transaction, user: User, grant: Grant): Verdict {
  if (user.grants.some((one) => isSameGrant(one, grant))) return unchanged();
  tx.put({ ...user, grants: [...user.grants, grant] });
  tx.event({ kind: 'user', name: user.name }, 'Granted', grantText(grant));
  return done();
}

/** Deletes the invitations that this principal has made, so that they cannot use one to regain access. */
function dropInvitationsBy(tx: Transaction, name: string): void {
  const keys = [...tx.state.table('key').all()];
  for (const key of keys) if (key.type === 'invitation' && key.maker === name) tx.delete(key);
}

export function applyUserCreate(tx: Transaction, { name }: UserCommand<'userCreate'>): Verdict {
  if (tx.state.table('user').get(name) !== undefined) return unchanged();
  const refusal = tooManyUsers(tx);
  if (refusal !== undefined) return refusal;
  createUser(tx, name);
  return done();
}

/** `userInvite`. An invitation gives all rights of the user, so the requester must have them too. */
export function applyUserInvite(tx: Transaction, command: UserCommand<'userInvite'>): Verdict {
  const { name, grant, secretHash, ttlSeconds } = command;
  const existing = tx.state.table('user').get(name);
  if (existing?.disabled === true) {
    return no(ERROR_CODES.refused, `user ${name} is disabled: run \`n3xctl user enable ${name}\` first`, { name });
  }
  const refusal =
    (existing === undefined ? tooManyUsers(tx) : escalationRefusal(tx, existing.grants)) ??
    (grant === undefined ? undefined : (cannotGive(tx, grant) ?? tooManyGrants(existing, grant))) ??
    addKeyRefusal(tx, secretHash, name);
  if (refusal !== undefined) return refusal;
  const user = existing ?? createUser(tx, name);
  if (grant !== undefined) addGrant(tx, user, grant);
  addKey(tx, { type: 'invitation', secretHash, user: name }, ttlSeconds * 1000);
  tx.event({ kind: 'user', name }, 'Invited', `with invitation ${keyIdOf(secretHash)}`);
  return done();
}

/** Applies `userSet`, which disables or enables a user. */
export function applyUserSet(tx: Transaction, { name, disabled }: UserCommand<'userSet'>): Verdict {
  const user = tx.state.table('user').get(name);
  if (user === undefined) return unknownUser(name);
  if (user.disabled === disabled) return unchanged();
  const refusal = escalationRefusal(tx, user.grants) ?? lastAdminRefusal(tx, user);
  if (refusal !== undefined) return refusal;
  tx.put({ ...user, disabled });
  dropInvitationsBy(tx, name);
  tx.event({ kind: 'user', name }, disabled ? 'Disabled' : 'Enabled', disabled ? 'disabled' : 'enabled');
  return done();
}

export function applyUserDelete(tx: Transaction, { name }: UserCommand<'userDelete'>): Verdict {
  const user = tx.state.table('user').get(name);
  if (user === undefined) return unknownUser(name);
  const refusal = escalationRefusal(tx, user.grants) ?? lastAdminRefusal(tx, user);
  if (refusal !== undefined) return refusal;
  for (const key of [...tx.state.table('key').all()]) if (key.user === name) tx.delete(key);
  dropInvitationsBy(tx, name);
  tx.delete(user);
  tx.event({ kind: 'user', name }, 'Deleted', 'deleted, with all keys');
  return done();
}

export function applyUserGrant(tx: Transaction, { name, grant }: UserCommand<'userGrant'>): Verdict {
  const user = tx.state.table('user').get(name);
  const refusal = cannotGive(tx, grant) ?? tooManyGrants(user, grant);
  if (refusal !== undefined) return refusal;
  return user === undefined ? unknownUser(name) : addGrant(tx, user, grant);
}

/** `userRevoke`. Refuses if the user has the role only through another grant, since success would mislead. */
export function applyUserRevoke(tx: Transaction, { name, grant }: UserCommand<'userRevoke'>): Verdict {
  const user = tx.state.table('user').get(name);
  if (user === undefined) return unknownUser(name);
  const refusal = escalationRefusal(tx, [grant]) ?? (grant.role === 'admin' ? lastAdminRefusal(tx, user) : undefined);
  if (refusal !== undefined) return refusal;
  const grants = user.grants.filter((one) => !isSameGrant(one, grant));
  if (grants.length === user.grants.length) {
    // The user lacks exactly this grant. Look for one that includes it, or for the same role in a project.
    const relatedGrant = grants.find(
      (one) => covers([one], grant) || (grant.project === undefined && one.role === grant.role),
    );
    if (relatedGrant === undefined) return cannotGive(tx, grant) ?? unchanged();
    const message = `user ${name} is not ${grantText(grant)}, but ${grantText(relatedGrant)}: revoke that grant instead`;
    return no(ERROR_CODES.conflict, message, { name });
  }
  tx.put({ ...user, grants });
  dropInvitationsBy(tx, name);
  tx.event({ kind: 'user', name }, 'Revoked', `no longer ${grantText(grant)}`);
  return done();
}
