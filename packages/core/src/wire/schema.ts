/**
 * Validates and decodes bytes from a peer. Every field must have its type and range, lists are bounded, nothing may be
 * left over, and messages that are local to a host are refused.
 */
import type {
  ConfChange,
  ConfChangeSingle,
  ConfChangeTransition,
  ConfState,
  Entry,
  Message,
  NodeId,
  ProposedEntry,
  SnapshotMeta,
} from '../raft/types.ts';
import type { PeerAddress, PeerMessage } from './peer-message.ts';
import {
  type AgentReport,
  type LeaseGrantMessage,
  type LeaseRenewMessage,
  type RelayMessage,
  WANTS,
} from './peer-message.ts';
import { PayloadReader } from './reader.ts';
import { WireError } from './wire-error.ts';

/** First field of each message. Part of the wire format. */
export const MESSAGE_CODES = {
  MsgProp: 1,
  MsgApp: 2,
  MsgAppResp: 3,
  MsgVote: 4,
  MsgPreVote: 5,
  MsgVoteResp: 6,
  MsgPreVoteResp: 7,
  MsgSnap: 8,
  MsgHeartbeat: 9,
  MsgHeartbeatResp: 10,
  MsgReadIndex: 11,
  MsgReadIndexResp: 12,
  MsgTransferLeader: 13,
  MsgTimeoutNow: 14,
  MsgForgetLeader: 15,
  snapshotChunk: 64,
  snapshotAck: 65,
  members: 66,
  leaseRenew: 67,
  leaseGrant: 68,
  relays: 69,
  subscribe: 70,
  confirm: 71,
  feed: 72,
  reports: 73,
  grants: 74,
  slowLeader: 75,
  // These two are prefixes. The code and the fields of another message follow.
  compareAt: 76,
  resync: 77,
} as const;

/** Ways to leave a joint configuration, in the order of their codes. Part of the wire format. */
export const TRANSITIONS: readonly ConfChangeTransition[] = ['auto', 'implicit', 'explicit'];

/** Steps of a configuration change, in the order of their codes. Part of the wire format. */
export const CHANGE_TYPES: readonly ConfChangeSingle['type'][] = ['addVoter', 'addLearner', 'remove', 'update'];

/** Maximum number of elements of each list, and maximum size in bytes of each string. */
export const WIRE_LIMITS = {
  /** Entries of one message. */
  entries: 65_536,
  /** Steps of one configuration change. */
  changes: 4_096,
  /** Members in one list of a configuration. */
  members: 65_536,
  /** Bytes of the context of a read or heartbeat. */
  contextBytes: 1_024,
  /** Bytes of a boot id. */
  bootIdBytes: 64,
  /** Bytes of the hash of a state. */
  hashBytes: 16,
  /** Records of one piece of a snapshot. */
  records: 65_536,
  /** Bytes of a record's key. */
  keyBytes: 512,
  /** Hosts that one message introduces. */
  introduced: 4_096,
  /** Addresses of one host. */
  addresses: 16,
  /** Bytes of a peer id or an address. */
  addressBytes: 256,
} as const;

/**
 * Decodes a message. The result does not refer to `payload`. Throws {@link WireError} and nothing else, unless
 * `payload` is exactly one message that a peer may send.
 */
export function decodePeerMessage(payload: Uint8Array): PeerMessage {
  const reader = new PayloadReader(payload);
  const fields = reader.arrayLength(16);
  if (fields === 0) throw new WireError('malformed', 'a message has no fields');
  const message = readPrefixed(reader, reader.uint(), fields - 1);
  reader.end();
  return message;
}

/**
 * Throws {@link WireError} `wrongSender` or `wrongReceiver` unless the message is from `sender`, whose identity the
 * connection proves, and for `receiver`. Followers forward proposals, reads and leadership transfers to their leader.
 * These name the host where they began, so any sender is allowed for them.
 */
export function checkAddressing(message: PeerMessage, sender: NodeId, receiver: NodeId): void {
  if (message.type !== 'raft') return;
  const { type, from, to } = message.message;
  if (to !== receiver) throw new WireError('wrongReceiver', `${type} is for host ${to}, but this is ${receiver}`);
  if (from === sender || type === 'MsgProp' || type === 'MsgReadIndex' || type === 'MsgTransferLeader') return;
  throw new WireError('wrongSender', `${type} claims to be from host ${from} but comes from ${sender}`);
}

/**
 * Reads a message that may begin with the prefix `compareAt` or `resync`. Here and below, `fields` is the number of
 * fields after the code.
 */
function readPrefixed(r: PayloadReader, code: number, fields: number): PeerMessage {
  if (code === MESSAGE_CODES.compareAt) {
    const compareAt = r.positive();
    const message = readMessage(r, r.uint(), fields - 2);
    if (message.type === 'raft' || message.type === 'feed' || message.type === 'confirm')
      return { ...message, compareAt };
    throw new WireError('malformed', `${message.type} names no index to compare`);
  }
  if (code !== MESSAGE_CODES.resync) return readMessage(r, code, fields);
  const message = readMessage(r, r.uint(), fields - 1);
  if (message.type === 'snapshotChunk' || message.type === 'snapshotAck') return { type: 'resync', message };
  throw new WireError('malformed', `${message.type} is no part of a resync`);
}

function readMessage(r: PayloadReader, code: number, fields: number): PeerMessage {
  if (code === MESSAGE_CODES.snapshotChunk) {
    // The seventh field, `isRelayed`, is optional.
    if (fields !== 7) expectFields(fields, 6);
    return {
      type: 'snapshotChunk',
      term: r.uint(),
      snapshot: readSnapshot(r),
      offset: r.uint(),
      last: r.bool(),
      records: readList(r, WIRE_LIMITS.records, readRecord),
      checksum: r.uint(),
      ...(fields === 7 && r.bool() ? { isRelayed: true } : {}),
    };
  }
  if (code === MESSAGE_CODES.snapshotAck) {
    expectFields(fields, 3);
    return { type: 'snapshotAck', index: r.uint(), term: r.uint(), next: r.uint() };
  }
  if (code === MESSAGE_CODES.members || code === MESSAGE_CODES.relays) {
    // The third field, `leaders`, is optional.
    if (fields !== 3) expectFields(fields, 2);
    const index = r.uint();
    const members = readList(r, WIRE_LIMITS.introduced, readPeerAddress);
    const leaders = fields === 3 ? { leaders: readList(r, WIRE_LIMITS.introduced, readMember) } : {};
    return {
      type: 'members',
      index,
      members,
      ...leaders,
      ...(code === MESSAGE_CODES.relays ? { isRelayed: true } : {}),
    };
  }
  if (code === MESSAGE_CODES.leaseRenew) return readRenewal(r, fields);
  if (code === MESSAGE_CODES.leaseGrant) return readGrant(r, fields);
  if (code === MESSAGE_CODES.slowLeader) return readSlowLeader(r, fields);
  if (code >= MESSAGE_CODES.subscribe) return readRelay(r, code, fields);
  const requiredFields = RAFT_FIELDS[code] ?? unknownCode(code);
  const optional = fields - requiredFields;
  if (optional !== 0 && optional !== OPTIONAL_FIELDS[code]) expectFields(fields, requiredFields);
  const from = r.positive();
  const to = r.positive();
  const term = r.uint();
  return { type: 'raft', message: readRaft(r, code, { from, to, term }, optional > 0) };
}

/**
 * Reads a lease renewal: 2 fields, then optionally `isDiskSlow` (1 field), `stateHash` (2) and `isOverloaded` (1).
 * `isDiskSlow` is present whenever a later one is, so the number of fields shows which are there.
 */
function readRenewal(r: PayloadReader, fields: number): LeaseRenewMessage {
  if (fields < 3 || fields > 6) expectFields(fields, 2);
  const renew = { type: 'leaseRenew', bootId: r.string(WIRE_LIMITS.bootIdBytes), sequence: r.uint() } as const;
  let renewal: LeaseRenewMessage = fields > 2 && r.bool() ? { ...renew, isDiskSlow: true } : renew;
  if (fields >= 5) renewal = { ...renewal, stateHash: { index: r.uint(), hash: r.string(WIRE_LIMITS.hashBytes) } };
  return (fields === 4 || fields === 6) && r.bool() ? { ...renewal, isOverloaded: true } : renewal;
}

function readGrant(r: PayloadReader, fields: number): LeaseGrantMessage {
  expectFields(fields, 5);
  const bootId = r.string(WIRE_LIMITS.bootIdBytes);
  return { type: 'leaseGrant', bootId, sequence: r.uint(), index: r.uint(), durationMs: r.uint(), renewMs: r.uint() };
}

function readSlowLeader(r: PayloadReader, fields: number): PeerMessage {
  expectFields(fields, 3);
  return { type: 'slowLeader', term: r.uint(), round: r.uint(), isAnswer: r.bool() };
}

function readReport(r: PayloadReader): AgentReport {
  const fields = r.arrayLength(8);
  const id = r.positive();
  const applied = r.uint();
  return fields === 2 ? { id, applied } : { id, applied, renewal: readRenewal(r, fields - 2) };
}

function readAddressedGrant(r: PayloadReader): { to: NodeId; grant: LeaseGrantMessage } {
  const fields = r.arrayLength(6);
  return { to: r.positive(), grant: readGrant(r, fields - 1) };
}

function readRelay(r: PayloadReader, code: number, fields: number): RelayMessage {
  switch (code) {
    case MESSAGE_CODES.subscribe:
      expectFields(fields, 4);
      return { type: 'subscribe', applied: r.uint(), wants: readCode(r, WANTS), beat: r.uint(), read: readContext(r) };
    case MESSAGE_CODES.confirm:
      expectFields(fields, 4);
      return { type: 'confirm', beat: r.uint(), read: readContext(r), index: r.uint(), leader: r.positive() };
    case MESSAGE_CODES.feed:
      expectFields(fields, 3);
      return { type: 'feed', term: r.uint(), after: r.uint(), entries: readEntries(r) };
    case MESSAGE_CODES.reports:
      expectFields(fields, 1);
      return { type: 'reports', reports: readList(r, WIRE_LIMITS.members, readReport) };
    case MESSAGE_CODES.grants:
      expectFields(fields, 1);
      return { type: 'grants', grants: readList(r, WIRE_LIMITS.members, readAddressedGrant) };
    default:
      return unknownCode(code);
  }
}

/** Number of fields after the code, for each Raft message, without optional ones. */
const RAFT_FIELDS: Readonly<Record<number, number>> = {
  [MESSAGE_CODES.MsgProp]: 4,
  [MESSAGE_CODES.MsgApp]: 7,
  [MESSAGE_CODES.MsgAppResp]: 7,
  [MESSAGE_CODES.MsgVote]: 6,
  [MESSAGE_CODES.MsgPreVote]: 6,
  [MESSAGE_CODES.MsgVoteResp]: 4,
  [MESSAGE_CODES.MsgPreVoteResp]: 4,
  [MESSAGE_CODES.MsgSnap]: 4,
  [MESSAGE_CODES.MsgHeartbeat]: 5,
  [MESSAGE_CODES.MsgHeartbeatResp]: 4,
  [MESSAGE_CODES.MsgReadIndex]: 4,
  [MESSAGE_CODES.MsgReadIndexResp]: 5,
  [MESSAGE_CODES.MsgTransferLeader]: 3,
  [MESSAGE_CODES.MsgTimeoutNow]: 3,
  [MESSAGE_CODES.MsgForgetLeader]: 3,
};

/** Number of optional fields at the end. Either all of them are present or none. */
const OPTIONAL_FIELDS: Readonly<Record<number, number>> = {
  [MESSAGE_CODES.MsgVoteResp]: 2,
  [MESSAGE_CODES.MsgPreVoteResp]: 2,
  [MESSAGE_CODES.MsgHeartbeat]: 1,
  [MESSAGE_CODES.MsgHeartbeatResp]: 1,
};

interface RaftHeader {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: number;
}

// Reads the fields of a Raft message after its header. Object literals are evaluated in the order in which they are
// written, which is the order on the wire.
function readRaft(r: PayloadReader, code: number, head: RaftHeader, hasOptionalFields: boolean): Message {
  const { from, to, term } = head;
  switch (code) {
    case MESSAGE_CODES.MsgProp:
      return { type: 'MsgProp', from, to, term, entries: readList(r, WIRE_LIMITS.entries, readProposed) };
    case MESSAGE_CODES.MsgApp: {
      const index = r.uint();
      const logTerm = r.uint();
      const commit = r.uint();
      return { type: 'MsgApp', from, to, term, index, logTerm, commit, entries: readEntries(r) };
    }
    case MESSAGE_CODES.MsgAppResp: {
      const index = r.uint();
      const reject = r.bool();
      const rejectHint = r.uint();
      return { type: 'MsgAppResp', from, to, term, index, reject, rejectHint, logTerm: r.uint() };
    }
    case MESSAGE_CODES.MsgVote:
    case MESSAGE_CODES.MsgPreVote: {
      const type = code === MESSAGE_CODES.MsgVote ? 'MsgVote' : 'MsgPreVote';
      return { type, from, to, term, index: r.uint(), logTerm: r.uint(), transfer: r.bool() };
    }
    case MESSAGE_CODES.MsgVoteResp:
    case MESSAGE_CODES.MsgPreVoteResp: {
      const type = code === MESSAGE_CODES.MsgVoteResp ? 'MsgVoteResp' : 'MsgPreVoteResp';
      const answer = { type, from, to, term, reject: r.bool() } as const;
      return hasOptionalFields ? { ...answer, committed: { index: r.uint(), term: r.uint() } } : answer;
    }
    case MESSAGE_CODES.MsgSnap:
      return { type: 'MsgSnap', from, to, term, snapshot: readSnapshot(r) };
    case MESSAGE_CODES.MsgHeartbeat: {
      const beat = { type: 'MsgHeartbeat', from, to, term, commit: r.uint(), context: readContext(r) } as const;
      return hasOptionalFields ? { ...beat, sentAt: r.uint() } : beat;
    }
    case MESSAGE_CODES.MsgHeartbeatResp: {
      const answer = { type: 'MsgHeartbeatResp', from, to, term, context: readContext(r) } as const;
      return hasOptionalFields ? { ...answer, sentAt: r.uint() } : answer;
    }
    case MESSAGE_CODES.MsgReadIndex:
      return { type: 'MsgReadIndex', from, to, term, context: readContext(r) };
    case MESSAGE_CODES.MsgReadIndexResp:
      return { type: 'MsgReadIndexResp', from, to, term, index: r.uint(), context: readContext(r) };
    case MESSAGE_CODES.MsgTransferLeader:
      return { type: 'MsgTransferLeader', from, to, term };
    case MESSAGE_CODES.MsgTimeoutNow:
      return { type: 'MsgTimeoutNow', from, to, term };
    case MESSAGE_CODES.MsgForgetLeader:
      return { type: 'MsgForgetLeader', from, to, term };
    default:
      return unknownCode(code);
  }
}

function unknownCode(code: number): never {
  throw new WireError('unknownType', `message type ${code} does not exist`);
}

/** Throws unless the counts are equal. Both exclude the code, while the error message includes it. */
function expectFields(found: number, expected: number): void {
  if (found !== expected) throw new WireError('malformed', `expected ${expected + 1} fields, found ${found + 1}`);
}

function readList<T>(r: PayloadReader, maxLength: number, readElement: (r: PayloadReader) => T): T[] {
  const length = r.arrayLength(maxLength);
  const list: T[] = [];
  for (let i = 0; i < length; i++) list.push(readElement(r));
  return list;
}

function readEntries(r: PayloadReader): Entry[] {
  const length = r.arrayLength(WIRE_LIMITS.entries);
  const entries: Entry[] = [];
  for (let i = 0; i < length; i++) {
    const fields = r.arrayLength(5);
    const term = r.positive();
    const index = r.positive();
    if (fields === 3) entries.push({ type: 'normal', term, index, data: r.bytes(0xffff_ffff) });
    else if (fields === 5) entries.push({ type: 'confChange', term, index, change: readChange(r) });
    else throw new WireError('malformed', `an entry has ${fields} fields`);
  }
  return entries;
}

function readProposed(r: PayloadReader): ProposedEntry {
  const fields = r.arrayLength(3);
  if (fields === 1) return { type: 'normal', data: r.bytes(0xffff_ffff) };
  if (fields === 3) return { type: 'confChange', change: readChange(r) };
  throw new WireError('malformed', `a proposed entry has ${fields} fields`);
}

function readChange(r: PayloadReader): ConfChange {
  const transition = readCode(r, TRANSITIONS);
  const changes = readList(r, WIRE_LIMITS.changes, readSingleChange);
  return { transition, changes, context: r.bytes(0xffff_ffff) };
}

function readSingleChange(r: PayloadReader): ConfChangeSingle {
  r.tuple(2);
  return { type: readCode(r, CHANGE_TYPES), node: r.positive() };
}

function readCode<T>(r: PayloadReader, values: readonly T[]): T {
  const code = r.uint();
  const value = values[code];
  if (value === undefined) throw new WireError('outOfRange', `code ${code} has no meaning here`);
  return value;
}

function readSnapshot(r: PayloadReader): SnapshotMeta {
  r.tuple(3);
  return { index: r.uint(), term: r.uint(), confState: readConfState(r) };
}

function readConfState(r: PayloadReader): ConfState {
  r.tuple(5);
  return {
    voters: readMembers(r),
    votersOutgoing: readMembers(r),
    learners: readMembers(r),
    learnersNext: readMembers(r),
    autoLeave: r.bool(),
  };
}

function readMembers(r: PayloadReader): NodeId[] {
  const members = readList(r, WIRE_LIMITS.members, readMember);
  for (let i = 1; i < members.length; i++) {
    if ((members[i - 1] ?? 0) >= (members[i] ?? 0)) {
      throw new WireError('outOfRange', 'a list of members is not sorted or has duplicates');
    }
  }
  return members;
}

function readMember(r: PayloadReader): NodeId {
  return r.positive();
}

function readRecord(r: PayloadReader): readonly [string, Uint8Array] {
  r.tuple(2);
  return [r.string(WIRE_LIMITS.keyBytes), r.bytes(0xffff_ffff)];
}

function readPeerAddress(r: PayloadReader): PeerAddress {
  r.tuple(3);
  const id = r.positive();
  const peerId = readAddress(r);
  return { id, peerId, addresses: readList(r, WIRE_LIMITS.addresses, readAddress) };
}

function readAddress(r: PayloadReader): string {
  return r.string(WIRE_LIMITS.addressBytes);
}

function readContext(r: PayloadReader): string {
  return r.string(WIRE_LIMITS.contextBytes);
}
