/** The options and the events of the simulated network. */

import type { Random } from '@n3x/core/base/random';
import type { NodeId } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { LinkProfile } from './link-profile.ts';

/** The virtual time that a network needs. */
export interface NetworkClock {
  /** True time in ms. */
  readonly nowMs: number;
  /** Calls `run` once, `delayMs` from now. */
  after(delayMs: number, run: () => void): unknown;
}

export interface SimNetworkOptions {
  readonly clock: NetworkClock;
  /** The network's own generator. Every link forks one from it. */
  readonly random: Random;
  /** Profile of all links without their own. */
  readonly profile?: LinkProfile;
  /** `wire` sends real bytes through the real codec. `reference` passes the message object on, which is faster. */
  readonly codec?: 'wire' | 'reference';
  /** Receives all events in order. */
  readonly onEvent?: (event: NetworkEvent) => void;
  /** Leaves out the events `sent`, which are half of all. */
  readonly omitsSent?: boolean;
}

/**
 * An event on the link from one host to another. `doubled`: a message is duplicated. `shed`: the sender drops a
 * message, because it has no session or its queue is full. `refused`: the receiver rejects an invalid frame.
 */
export interface NetworkEvent {
  readonly type: 'sent' | 'delivered' | 'lost' | 'doubled' | 'shed' | 'refused' | 'connected' | 'disconnected';
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message?: PeerMessage;
}

/**
 * How a host ends. If its process ends, its kernel tells the peers. If its power fails, the peers must find that out
 * themselves.
 */
export type DetachKind = 'process' | 'power';

/** Totals since the creation of the network. */
export interface NetworkStats {
  readonly sent: number;
  readonly delivered: number;
  readonly lost: number;
  readonly doubled: number;
  readonly shed: number;
  /** Frames that were not valid messages from their sender to their receiver. */
  readonly refused: number;
}
