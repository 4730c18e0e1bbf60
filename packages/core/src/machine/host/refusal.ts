/** Records that the commands of a host, or of its controllers, keep being refused. */
import { aboutHost } from '../about.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, notMember, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/**
 * Applies `hostRefusal`. `work` names the decision that is being refused, such as `set/web`. Without `refusal`, the
 * problem has ended.
 */
export function applyHostRefusal(tx: Transaction, { hostId, refusal }: HostCommand<'hostRefusal'>): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  const { refusal: before, ...rest } = host;
  if (before?.work === refusal?.work && before?.code === refusal?.code) return unchanged();
  tx.put({ ...rest, ...(refusal && { refusal }) });
  if (refusal !== undefined) tx.event(aboutHost(host), 'WorkRefused', `${refusal.work}: ${refusal.message}`, 'warning');
  return done();
}
