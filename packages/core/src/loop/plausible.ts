/**
 * Detects impossible messages: no correct build sends numbers so far ahead that following them would exhaust the range
 * of exact integers. A term is durable immediately and only rises. So a single message with the highest possible term
 * would leave a cluster without a leader forever.
 */
import type { LogIndex, Term } from '../raft/types.ts';
import type { PeerMessage } from '../wire/peer-message.ts';

/**
 * Maximum number of terms or entries by which a peer can be ahead. A host that campaigns twice a second needs 68 years
 * to get that far. A faulty host that leaps this far with every message needs two million messages to exhaust the
 * range. A host that was away while a faulty one drove the others further than this stays out, and has to join again.
 */
export const LEAP_MAX = 2 ** 32;

/** Whether a message can be genuine, for a host in `term` whose state is at `index`. */
export function isPlausible(message: PeerMessage, term: Term, index: LogIndex): boolean {
  switch (message.type) {
    case 'raft':
      return message.message.term <= term + LEAP_MAX;
    case 'feed':
    case 'snapshotChunk':
      return message.term <= term + LEAP_MAX;
    case 'members':
      return message.index <= index + LEAP_MAX;
    case 'confirm':
    case 'leaseGrant':
      return message.index <= index + LEAP_MAX;
    case 'subscribe':
      return message.applied <= index + LEAP_MAX;
    case 'resync':
      return isPlausible(message.message, term, index);
    case 'reports':
    case 'grants':
    case 'slowLeader':
    case 'leaseRenew':
    case 'snapshotAck':
      // These need no limit, because the receiver compares their numbers with what it has sent.
      return true;
  }
}
