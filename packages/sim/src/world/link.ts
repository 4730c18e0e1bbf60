/** One direction between two hosts of the simulated network, and its messages in flight. */
import type { Random } from '@n3x/core/base/random';
import type { Dialling } from '@n3x/core/ports/transport';
import type { NodeId } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { LinkProfile } from './link-profile.ts';

/** Callbacks of a host. */
export interface NetworkHandlers {
  onMessage(from: NodeId, message: PeerMessage): void;
  onPeer(id: NodeId, connected: boolean): void;
  /** Called when a peer reports that this host is not a member. */
  onRefused?(id: NodeId): void;
  /** Whether this host tells host `id`, which is not among its peers, that `id` is not a member. */
  refuses?(id: NodeId): boolean;
}

/** One run of one host's daemon, from its start to its end. */
export interface Incarnation {
  readonly id: NodeId;
  readonly handlers: NetworkHandlers;
  /** False once this run has ended. */
  isAttached: boolean;
  peers: ReadonlySet<NodeId>;
  /** In a large cluster, limits the peers that this host connects to. Undefined if it connects to all. */
  dialling: Dialling | undefined;
}

export interface MessageInFlight {
  readonly receiver: Incarnation;
  /** Undefined for injected bytes that are not a message. */
  readonly message: PeerMessage | undefined;
  readonly bytes: Uint8Array | undefined;
  /** The true time in ms at which its last byte leaves the sender. */
  readonly leavesMs: number;
  /** The number of the session that sent it. */
  readonly session: number;
}

/** One direction between two hosts. */
export interface Link {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly random: Random;
  /** Undefined for the network's general profile. */
  profile: LinkProfile | undefined;
  /** Current slowdown factors, one per fault. */
  readonly slowdowns: number[];
  connected: boolean;
  /** Why the session will end, although nobody has noticed yet: the link is cut, or the other host has ended. */
  pendingBreak: 'cut' | 'gone' | undefined;
  /** Increases with each change of the link, which cancels events that were scheduled earlier. */
  generation: number;
  /** Number of the current session. */
  session: number;
  /** The true time in ms at which the last session ended. */
  endedAtMs: number;
  /** The pause in ms after the next failed attempt to connect, before jitter. */
  pauseMs: number;
  /** When the last accepted byte will have left. */
  busyUntilMs: number;
  /** When the last message that keeps its order arrives, in true ms. */
  lastArrivalMs: number;
  /** Messages of this session that keep their order. Each planned arrival delivers the first one. */
  inOrder: MessageInFlight[];
  /** Number of messages in flight or waiting. */
  underWay: number;
}

/** First pause between attempts to connect, in ms, as in the real transport. */
export const FIRST_PAUSE_MS = 50;

/** An unused direction. */
export function newLink(from: NodeId, to: NodeId, random: Random): Link {
  return {
    from,
    to,
    random,
    profile: undefined,
    slowdowns: [],
    connected: false,
    pendingBreak: undefined,
    generation: 0,
    session: 0,
    endedAtMs: 0,
    pauseMs: FIRST_PAUSE_MS,
    busyUntilMs: 0,
    lastArrivalMs: 0,
    inOrder: [],
    underWay: 0,
  };
}

/** A key for a direction. Host ids in a world stay far below a million. */
export function linkKey(from: NodeId, to: NodeId): number {
  return from * 1_000_000 + to;
}
