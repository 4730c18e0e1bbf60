/** Estimates the size of a message for the bandwidth, without encoding it. */
import type { ConfState, Entry, ProposedEntry } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';

/** Frame header and the common fields of all messages. */
const BASE_BYTES = 24;

/** A peer id and an address. */
const MEMBER_BYTES = 90;

/**
 * Returns the approximate length in bytes of the frame with `message`. The plain numbers in this file are rough sizes
 * of the fixed fields.
 */
export function messageBytes(message: PeerMessage): number {
  switch (message.type) {
    case 'subscribe':
    case 'confirm':
    case 'slowLeader':
    case 'snapshotAck':
    case 'leaseRenew':
    case 'leaseGrant':
      return BASE_BYTES;
    case 'snapshotChunk': {
      let bytes = BASE_BYTES + confStateBytes(message.snapshot.confState);
      for (const [key, value] of message.records) bytes += key.length + value.length + 6;
      return bytes;
    }
    case 'resync':
      return messageBytes(message.message);
    case 'members':
      return BASE_BYTES + message.members.length * MEMBER_BYTES;
    case 'feed':
      return message.entries.reduce((bytes, entry) => bytes + entryBytes(entry), BASE_BYTES);
    case 'reports':
      return BASE_BYTES * (1 + message.reports.length);
    case 'grants':
      return BASE_BYTES * (1 + message.grants.length);
    case 'raft':
      return BASE_BYTES + raftBytes(message.message);
  }
}

function raftBytes(message: Extract<PeerMessage, { type: 'raft' }>['message']): number {
  switch (message.type) {
    case 'MsgApp':
    case 'MsgProp': {
      let bytes = 12;
      for (const entry of message.entries) bytes += entryBytes(entry);
      return bytes;
    }
    case 'MsgSnap':
      return confStateBytes(message.snapshot.confState);
    case 'MsgHeartbeat':
    case 'MsgHeartbeatResp':
    case 'MsgReadIndex':
    case 'MsgReadIndexResp':
      return message.context.length + 8;
    default:
      return 12;
  }
}

function entryBytes(entry: Entry | ProposedEntry): number {
  return entry.type === 'normal'
    ? entry.data.length + 12
    : entry.change.context.length + entry.change.changes.length * 4 + 16;
}

function confStateBytes(state: ConfState): number {
  const members = state.voters.length + state.votersOutgoing.length + state.learners.length + state.learnersNext.length;
  return members * 3 + 12;
}
