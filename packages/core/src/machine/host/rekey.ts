/** Applies the commands by which a host replaces its peer key, the key by which other hosts know it. */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, notMember, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';
import { bannedKeyRefusal } from './compromised.ts';

/**
 * Applies `hostRekeyAsk`. The request is stored until the host has carried it out, so the host may be unreachable now.
 */
export function applyHostRekeyAsk(tx: Transaction, { name }: HostCommand<'hostRekeyAsk'>): Verdict {
  const host = tx.state.hostByName(name);
  if (host === undefined) return notFound('host', name);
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

/** Applies `hostRekey`. It is accepted even without a stored request, because a recovery may have lost the request. */
export function applyHostRekey(tx: Transaction, { hostId, from, to }: HostCommand<'hostRekey'>): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  if (host.peerId === to) return unchanged();
  const { name } = host;
  if (host.peerId !== from || host.removed !== undefined || tx.state.hostByPeer(to) !== undefined) {
    const message = `host ${name} cannot change from key ${from} to ${to}: see \`n3xctl host show ${name}\``;
    return no(ERROR_CODES.conflict, message, { name });
  }
  const banned = bannedKeyRefusal(tx, to);
  if (banned !== undefined) return banned;
  const { rekeyIndex, ...rest } = host;
  tx.put({ ...rest, peerId: to });
  const [note, severity] =
    rekeyIndex === undefined ? ([', without a request', 'warning'] as const) : (['', 'info'] as const);
  tx.event({ kind: 'host', name }, 'Rekeyed', `has replaced key ${from} with ${to}${note}`, severity);
  return done();
}
