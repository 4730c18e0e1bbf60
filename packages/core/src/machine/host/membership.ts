/** Keeps the `membership` of each host (voter, learner, or not in the group) in step with the Raft configuration. */
import type { Host, Membership } from '../../model/host/host.ts';
import type { ConfState } from '../../raft/types.ts';
import type { ClusterState } from '../state/state.ts';
import { type Changes, Transaction } from '../state/transaction.ts';

/** A node's place in a configuration. `joining` means that the configuration does not have it yet. */
function membershipIn(confState: ConfState, id: number): 'voter' | 'learner' | 'joining' {
  if (confState.voters.includes(id) || confState.votersOutgoing.includes(id)) return 'voter';
  if (confState.learners.includes(id) || confState.learnersNext.includes(id)) return 'learner';
  return 'joining';
}

const EVENTS: Record<Exclude<Membership, 'leaving' | 'lost'>, readonly [reason: string, message: string]> = {
  voter: ['BecameVoter', 'votes in the Raft group'],
  learner: ['BecameLearner', 'follows the Raft group without a vote'],
  joining: ['LeftGroup', 'is no longer in the Raft group'],
};

/**
 * Applies the configuration change at `index`: sets each host's membership. A leaving host stays `leaving` until
 * `hostRemoved`, and a lost one stays `lost` until it joins again.
 */
export function applyConfState(state: ClusterState, index: number, confState: ConfState): Changes {
  state.advance(index);
  // A configuration change has no timestamp. The time of the newest event is the same on every host.
  const tx = new Transaction(state, index, state.lastEvent?.atMs ?? state.cluster?.createdAtMs ?? 0);
  const changedHosts: [Host, keyof typeof EVENTS][] = [];
  for (const host of state.hosts()) {
    const membership = membershipIn(confState, host.id);
    if (host.membership === 'leaving' || host.membership === 'lost' || host.membership === membership) continue;
    changedHosts.push([host, membership]);
  }
  for (const [{ mergeTicket: _, ...host }, membership] of changedHosts) {
    tx.put({ ...host, membership });
    const [reason, message] = EVENTS[membership];
    tx.event({ kind: 'host', name: host.name }, reason, message);
  }
  return tx.finish();
}
