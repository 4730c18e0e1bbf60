/** Applies the commands that create and revoke join tokens. */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Token } from '../../model/cluster/cluster.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/** Maximum number of tokens that are kept. Above that, used and expired ones are removed, oldest first. */
export const TOKEN_LIMIT = 1024;

/** Compares two hashes in constant time, so that the time taken reveals nothing about the secret. */
export function equalHashes(a: string, b: string): boolean {
  let difference = a.length ^ b.length;
  for (let i = 0; i < b.length; i++) difference |= a.charCodeAt(i % Math.max(1, a.length)) ^ b.charCodeAt(i);
  return difference === 0;
}

/** The oldest token that is used or expired. */
function oldestSpentToken(tx: Transaction): Token | undefined {
  return [...tx.state.table('token').all()]
    .filter((token) => token.usedBy !== undefined || tx.atMs >= token.expiresAtMs)
    .sort((a, b) => a.modifiedIndex - b.modifiedIndex || (a.id < b.id ? -1 : 1))[0];
}

export function applyTokenCreate(tx: Transaction, command: HostCommand<'tokenCreate'>): Verdict {
  const { id, secretHash, expiresAtMs, role } = command;
  const existing = tx.state.table('token').get(id);
  if (existing !== undefined) {
    if (existing.secretHash === secretHash) return unchanged();
    return no(ERROR_CODES.conflict, `join token ${id} exists: make one with another id`, { kind: 'token', name: id });
  }
  if (expiresAtMs <= tx.atMs) {
    return no(ERROR_CODES.invalid, 'the join token would expire immediately: give it a longer lifetime', {
      issues: [{ path: 'expiresAtMs', message: 'is in the past' }],
    });
  }
  if (tx.state.table('token').size >= TOKEN_LIMIT) {
    const old = oldestSpentToken(tx);
    if (old === undefined) {
      return no(ERROR_CODES.refused, `the cluster has ${TOKEN_LIMIT} unused join tokens: revoke some first`);
    }
    tx.delete(old);
  }
  tx.put({
    kind: 'token',
    id,
    secretHash,
    ...(role === undefined ? {} : { role }),
    createdAtMs: tx.atMs,
    expiresAtMs,
    modifiedIndex: tx.index,
  });
  tx.event(
    { kind: 'token', name: id },
    'TokenCreated',
    role === undefined ? 'made' : `created for a host with the role ${role}`,
  );
  return done();
}

export function applyTokenRevoke(tx: Transaction, command: HostCommand<'tokenRevoke'>): Verdict {
  const token = tx.state.table('token').get(command.id);
  if (token === undefined) return notFound('token', command.id);
  tx.delete(token);
  tx.event({ kind: 'token', name: token.id }, 'TokenRevoked', 'revoked');
  return done();
}
