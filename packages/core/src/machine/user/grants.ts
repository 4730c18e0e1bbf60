/** Rules for all commands that give or take away rights. */
import { ERROR_CODES } from '../../base/errors.ts';
import { covers, type Grant, grantText } from '../../model/user/role.ts';
import { findProject } from '../project/find.ts';
import type { Transaction } from '../state/transaction.ts';
import { no, notFound, type Verdict } from '../verdict.ts';

/** Refuses if the requester lacks one of these grants. Nobody may give or take away more rights than they have. */
export function escalationRefusal({ state, by }: Transaction, grants: readonly Grant[]): Verdict | undefined {
  // A request without `checkedAt` came through the socket or from a host, and needs no permission.
  if (by?.checkedAt === undefined) return undefined;
  const userGrants = state.table('user').get(by.user)?.grants;
  const keyGrant = state.table('key').get(by.key)?.grant;
  // The user and the key must each cover a grant. A requester with neither has no rights.
  const grantSets = [
    ...(userGrants === undefined ? [] : [userGrants]),
    ...(keyGrant === undefined ? [] : [[keyGrant]]),
  ];
  const missing = grants.find((grant) => grantSets.length === 0 || grantSets.some((held) => !covers(held, grant)));
  if (missing === undefined) return undefined;
  const message = `${by.principal} does not have the role ${grantText(missing)}, and so cannot give or take it: ask an admin`;
  return no(ERROR_CODES.forbidden, message, { ...missing });
}

/** Why the requester cannot give this grant; undefined when they can. */
export function cannotGive(tx: Transaction, grant: Grant): Verdict | undefined {
  const { project } = grant;
  const refusal = escalationRefusal(tx, [grant]);
  if (refusal !== undefined || project === undefined || findProject(tx.state, project) !== undefined) return refusal;
  return notFound('project', project);
}

/**
 * Records that access rules have changed. Requests that were authorised before this entry then have an outdated permit.
 */
export function accessChanged(tx: Transaction): void {
  const { cluster } = tx.state;
  if (cluster !== undefined) tx.put({ ...cluster, accessIndex: tx.index });
}

/** Removes the grants and machine keys of a deleted project. */
export function dropGrantsIn(tx: Transaction, project: string): void {
  for (const user of [...tx.state.table('user').all()]) {
    const grants = user.grants.filter((one) => one.project !== project);
    if (grants.length < user.grants.length) tx.put({ ...user, grants });
  }
  for (const key of [...tx.state.table('key').all()]) if (key.grant?.project === project) tx.delete(key);
}
