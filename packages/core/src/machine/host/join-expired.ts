/** Joins that were never completed. */

import { exposeSecrets } from '../secret/wraps.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/**
 * `hostJoinExpired`. Undoes the join of a host that never came, and frees its token. If the host was lost before it
 * tried to come back, it is lost again.
 */
export function applyHostJoinExpired(tx: Transaction, { hostId }: HostCommand<'hostJoinExpired'>): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined || host.membership !== 'joining') return unchanged();
  for (const token of tx.state.table('token').all()) {
    if (token.usedBy?.hostId !== hostId || token.usedBy.peerId !== host.peerId) continue;
    const { usedBy: _, ...free } = token;
    tx.put(free);
  }
  const cameBack = host.generation > 1 || tx.state.indexes.onHost(hostId).size > 0;
  if (cameBack) tx.put({ ...host, membership: 'lost', reachable: false, reachableSinceMs: tx.atMs });
  else {
    exposeSecrets(tx, host);
    tx.delete(host);
  }
  const message = 'was admitted but never connected: its join is cancelled, and its token may be used again';
  tx.event({ kind: 'host', name: host.name }, 'JoinExpired', message, 'warning');
  return done();
}
