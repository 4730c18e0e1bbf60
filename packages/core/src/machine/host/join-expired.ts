/** Undoes the join of a host that was admitted but never connected. */

import { exposeSecrets } from '../secret/wraps.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/**
 * Applies `hostJoinExpired`, and frees the host's token. A host that a recovery of the cluster had left out (`lost`)
 * becomes lost again. Any other is deleted.
 */
export function applyHostJoinExpired(tx: Transaction, { hostId }: HostCommand<'hostJoinExpired'>): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined || host.membership !== 'joining' || host.mergeTicket !== undefined) return unchanged();
  for (const token of tx.state.table('token').all()) {
    if (token.usedBy?.hostId !== hostId || token.usedBy.peerId !== host.peerId) continue;
    const { usedBy: _, ...free } = token;
    tx.put(free);
  }
  const wasMemberBefore = host.generation > 1 || tx.state.indexes.onHost(hostId).size > 0;
  if (wasMemberBefore) tx.put({ ...host, membership: 'lost', reachable: false, reachableSinceMs: tx.atMs });
  else {
    exposeSecrets(tx, host);
    tx.delete(host);
  }
  const message = 'was admitted but never connected: its join is cancelled, and its token may be used again';
  tx.event({ kind: 'host', name: host.name }, 'JoinExpired', message, 'warning');
  return done();
}
