/** Applies the commands that set and delete Cedar policies. The state machine stores their text and never parses it. */
import { ERROR_CODES } from '../../base/errors.ts';
import { POLICIES_MAX, type Policy } from '../../model/user/user.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, limitReached, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { UserCommand } from './commands.ts';
import { accessChanged } from './grants.ts';

/** The version of the Cedar language that is assumed for hosts that report none. 405 means 4.5. */
const FIRST_LANGUAGE = 405;

/** `policySet`. Refused until all hosts support the policy's version of Cedar. */
export function applyPolicySet(tx: Transaction, { name, text, language }: UserCommand<'policySet'>): Verdict {
  const policies = tx.state.table('policy');
  const existing = policies.get(name);
  if (existing?.text === text) return unchanged();
  // A host whose membership is `lost` was left out when the cluster was recovered or restored.
  const hosts = [...tx.state.hosts()]
    .filter(({ facts, membership }) => membership !== 'lost' && (facts?.policyLanguage ?? FIRST_LANGUAGE) < language)
    .map((host) => host.name)
    .slice(0, 8);
  if (hosts.length > 0) {
    const message = `policy ${name} was validated with a newer Cedar than some hosts have: install this n3x version on ${hosts.join(', ')} first`;
    return no(ERROR_CODES.version, message, { hosts });
  }
  if (existing === undefined && policies.size >= POLICIES_MAX)
    return limitReached('the cluster', POLICIES_MAX, 'policies');
  const createdAtMs = existing?.createdAtMs ?? tx.atMs;
  tx.put<Policy>({ kind: 'policy', name, text, language, createdAtMs, modifiedIndex: tx.index });
  accessChanged(tx);
  tx.event({ kind: 'policy', name }, existing === undefined ? 'Created' : 'Changed', 'in force');
  return done();
}

export function applyPolicyDelete(tx: Transaction, { name }: UserCommand<'policyDelete'>): Verdict {
  const policy = tx.state.table('policy').get(name);
  if (policy === undefined) return notFound('policy', name);
  tx.delete(policy);
  accessChanged(tx);
  tx.event({ kind: 'policy', name }, 'Deleted', 'deleted');
  return done();
}
