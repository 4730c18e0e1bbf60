/** The status that a loop reports about itself. */

import type { ConfState, NodeId } from '../raft/types.ts';

/** The state of a loop for display. */
export interface LoopStatus {
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader';
  readonly leaderId: NodeId;
  /** The server that this agent uses as its relay, or tries, in a large cluster. */
  readonly relayId?: NodeId | undefined;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly confState: ConfState;
  /** Whether this host knows a leader with a quorum. */
  readonly hasQuorum: boolean;
  /** Whether the other members say that this host is no longer a member. */
  readonly takenOut?: boolean;
  /** Whether n3xd gets too little processor time (`overload.ts`). */
  readonly isOverloaded?: boolean;
  readonly pendingRequests: number;
}
