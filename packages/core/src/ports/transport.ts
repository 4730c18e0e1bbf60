/** Best-effort messages between hosts. A message may be lost, delayed, duplicated or reordered, but never altered. */
import type { NodeId } from '../raft/types.ts';
import type { PeerAddress, PeerMessage } from '../wire/peer-message.ts';

export type { PeerAddress };

/**
 * The first and the last back-off between an agent's dials, in ms for each host of the cluster. They spread out the
 * handshakes when a server comes back.
 */
export const BACKOFF_PER_HOST_MS = { first: 10, last: 30 } as const;

/** Limits which peers a host in a large cluster connects to. */
export interface Dialling {
  /** The peers to connect to. */
  readonly only: ReadonlySet<NodeId>;
  /** Whether the host also connects to any other peer, for as long as that peer has a stream to this host. */
  readonly answers: boolean;
}

/** What the host must implement to exchange messages. */
export interface TransportPort {
  /** Queues a message; drops it when the peer is unknown, not connected, or its bounded queue is full. */
  send(to: NodeId, message: PeerMessage): void;
  /** Replaces the set of peers: connects to new ones, drops the rest. Only these may open cluster protocols. */
  setPeers(peers: readonly PeerAddress[], dialling?: Dialling): void;
}
