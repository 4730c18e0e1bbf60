/** Hosts replace their keys. */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';
import { bannedKey } from './compromised.ts';

/** `hostRekeyAsk`. The request stays until the host has followed it, so the host may be away. */
export function applyHostRekeyAsk(tx: Transaction, { name }: HostCommand<'hostRekeyAsk'>): Verdict {
  const host = tx.state.hostByName(name);
  if (host === undefined) return notFound('host', name, '`n3xctl host list` shows all hosts');
  const { membership, peerId } = host;
  if (membership !== 'voter' && membership !== 'learner') {
    const message = `host ${name} is ${membership}, and only members replace their keys: see \`n3xctl host list\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  if (host.rekeyIndex !== undefined) return unchanged({ peerId });
  tx.put({ ...host, rekeyIndex: tx.index });
  tx.event({ kind: 'host', name }, 'Rekeying', 'asked to replace its keys');
  return done({ peerId });
}

/** `hostRekey`. It needs no request, because a recovery may have lost that. */
export function applyHostRekey(tx: Transaction, { hostId, from, to }: HostCommand<'hostRekey'>): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notFound('host', String(hostId), 'it is no member');
  if (host.peerId === to) return unchanged();
  const { name } = host;
  if (host.peerId !== from || host.removed !== undefined || tx.state.hostByPeer(to) !== undefined) {
    const message = `host ${name} cannot change from key ${from} to ${to}: see \`n3xctl host show ${name}\``;
    return no(ERROR_CODES.conflict, message, { name });
  }
  const banned = bannedKey(tx, to);
  if (banned !== undefined) return banned;
  const { rekeyIndex, ...rest } = host;
  tx.put({ ...rest, peerId: to });
  const [note, severity] =
    rekeyIndex === undefined ? ([', without a request', 'warning'] as const) : (['', 'info'] as const);
  tx.event({ kind: 'host', name }, 'Rekeyed', `has replaced key ${from} with ${to}${note}`, severity);
  return done();
}
