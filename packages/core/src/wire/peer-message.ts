/** Messages between the loops of two hosts. `frame.ts` has the encoding and its limits. */
import type { LogIndex, Message, NodeId, SnapshotMeta } from '../raft/types.ts';

/** A Raft message. Messages that are local to a host are excluded. */
export interface RaftPeerMessage {
  readonly type: 'raft';
  readonly message: Message;
}

/**
 * A piece of a snapshot. All pieces of one snapshot have the same `snapshot`. `offset` counts pieces from 0. The
 * receiver acknowledges each piece by asking for the next one, so an interrupted transfer resumes.
 */
export interface SnapshotChunk {
  readonly type: 'snapshotChunk';
  readonly term: number;
  readonly snapshot: SnapshotMeta;
  readonly offset: number;
  readonly last: boolean;
  /** Records of the applied state, in key order. */
  readonly records: readonly (readonly [string, Uint8Array])[];
  /** CRC-32 over the records' keys and values. */
  readonly checksum: number;
}

/** Asks for the piece at `next`. A number past the last piece confirms that the snapshot is complete. */
export interface SnapshotAck {
  readonly type: 'snapshotAck';
  readonly index: number;
  readonly term: number;
  readonly next: number;
}

/** The addresses of a member, and the key that proves its identity. */
export interface PeerAddress {
  readonly id: NodeId;
  readonly peerId: string;
  readonly addresses: readonly string[];
}

/**
 * Introduces the members as of `index` to a host with an older state. Without this message, a host that was away while
 * another one joined and became leader would refuse that leader as a stranger forever.
 */
export interface MembersMessage {
  readonly type: 'members';
  readonly index: number;
  readonly members: readonly PeerAddress[];
  /** The members that may lead. Only in a cluster that confines its agents, so older builds never get it. */
  readonly leaders?: readonly NodeId[];
}

/** A host asks the leader to renew its lease. */
export interface LeaseRenewMessage {
  readonly type: 'leaseRenew';
  /** The current run of the daemon. Answers to an earlier run are ignored. */
  readonly bootId: string;
  /** Numbers the requests of this run. */
  readonly sequence: number;
  /** A write to the host's log has been waiting for long. Sent only from command format 6 on. */
  readonly isDiskSlow?: true;
}

/**
 * Grants a lease: everything fenced on the host may run for `holdMs`, counted on the host's boot clock from when it
 * sent the request `sequence`. The lease is valid only after the host has applied everything up to `index`.
 */
export interface LeaseGrantMessage {
  readonly type: 'leaseGrant';
  readonly bootId: string;
  readonly sequence: number;
  readonly index: LogIndex;
  readonly holdMs: number;
  /** Time in ms until it should ask again. */
  readonly renewMs: number;
}

/** Messages about leases. */
export type LeaseMessage = LeaseRenewMessage | LeaseGrantMessage;

/** Every message on a peer stream. */
export type PeerMessage = RaftPeerMessage | SnapshotChunk | SnapshotAck | MembersMessage | LeaseMessage;
