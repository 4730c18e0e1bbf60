/**
 * Checks each message of a peer against what that peer may do, before any other part of the loop sees it. A peer that
 * may lead can send anything but forbidden proposals. Other peers, such as confined agents, can send only what a
 * follower needs.
 */
import type { JournalPort } from '../ports/journal.ts';
import type { Message, NodeId } from '../raft/types.ts';
import type { PeerMessage } from '../wire/peer-message.ts';
import { mayComeFrom } from './confinement.ts';
import type { Consensus } from './consensus.ts';
import type { Introductions } from './introductions.ts';
import type { Replica } from './replica.ts';

/** Minimum time in ms between two lines in the journal about the same peer. */
const LOG_INTERVAL_MS = 10_000;
/** Minimum time in ms between two elections that followers without a vote force on this host. */
const DEPOSE_MS = 60_000;
/** Maximum step by which such a follower can raise the term. */
const TERM_STEP_MAX = 1024;

/** The parts of a loop that the checks need. */
export interface ScreeningParts {
  readonly replica: Pick<Replica, 'state' | 'readable'>;
  readonly consensus: Pick<Consensus, 'node'>;
  readonly introductions: Pick<Introductions, 'mayLead' | 'needsVoteOf' | 'askAround' | 'topology'>;
  readonly journal: Pick<JournalPort, 'log'>;
}

/** A message with its sender. `peerId` is the key that the sender's connection has proven. */
export interface Arrived {
  readonly from: NodeId;
  readonly peerId?: string | undefined;
  readonly message: PeerMessage;
}

function withCappedTerm(message: Message, ownTerm: number): Message {
  return { ...message, term: Math.min(message.term, ownTerm + TERM_STEP_MAX) };
}

/** The checks of one host. */
export class Screening {
  readonly #parts: ScreeningParts;
  readonly #loggedAtMs = new Map<string, number>();
  #deposedAtMs = Number.NEGATIVE_INFINITY;

  constructor(parts: ScreeningParts) {
    this.#parts = parts;
  }

  /** The part of a message that its sender may send; undefined if nothing is left. */
  pass(arrived: Arrived, nowMs: number): PeerMessage | undefined {
    const { from, message } = arrived;
    const { introductions, replica } = this.#parts;
    if (message.type === 'raft' && message.message.type === 'MsgProp') {
      return this.#screenProposals(arrived, message.message, nowMs);
    }
    if (introductions.mayLead(replica.state, from)) return message;
    // `Introductions` checks lists of members itself. The other types here are ones that every follower sends.
    if (message.type === 'members' || message.type === 'leaseRenew' || message.type === 'snapshotAck') return message;
    if (message.type === 'subscribe') return message;
    if (message.type === 'resync' && message.message.type === 'snapshotAck') return message;
    const passed = message.type === 'raft' ? this.#screenFollower(from, message.message, nowMs) : undefined;
    if (passed !== undefined) return { type: 'raft', message: passed };
    const type = message.type === 'raft' ? message.message.type : message.type;
    this.#log('loop.messageRefused', from, { type }, nowMs);
    // The sender may have become a server while this host was away.
    introductions.askAround(replica.state, nowMs);
    return undefined;
  }

  /** Returns the Raft message if a peer that may not lead is allowed to send it. */
  #screenFollower(from: NodeId, message: Message, nowMs: number): Message | undefined {
    if (message.type === 'MsgReadIndex') {
      // A peer may ask for a read only in its own name, and without a term.
      return message.from === from && message.term === 0 && message.context.startsWith(`${from}.`)
        ? message
        : undefined;
    }
    const { consensus, introductions, replica } = this.#parts;
    const { term, role, lastIndex } = consensus.node;
    if (message.type === 'MsgPreVoteResp' || message.type === 'MsgVoteResp') {
      const isCandidate = role === 'preCandidate' || role === 'candidate';
      return isCandidate && introductions.needsVoteOf(replica.state, from, lastIndex)
        ? withCappedTerm(message, term)
        : undefined;
    }
    if (message.type !== 'MsgAppResp' && message.type !== 'MsgHeartbeatResp') return undefined;
    if (message.term <= term) return message;
    // A former voter may be ahead in terms. It follows again only after an election in a later term.
    if (role !== 'leader' || nowMs - this.#deposedAtMs < DEPOSE_MS) return undefined;
    this.#deposedAtMs = nowMs;
    return withCappedTerm(message, term);
  }

  /** Keeps those entries of a proposal that their sender may propose. */
  #screenProposals(
    { from, peerId }: Arrived,
    message: Extract<Message, { type: 'MsgProp' }>,
    nowMs: number,
  ): PeerMessage | undefined {
    const { replica, consensus } = this.#parts;
    const { state } = replica;
    // A follower may not know yet that the sender is confined. It forwards only under the sender's own id, so that the
    // leader can check again.
    if (message.from !== from && consensus.node.role !== 'leader') return undefined;
    const { relays, relayed } = this.#parts.introductions.topology;
    const isRelayed = relays.includes(from) && relayed.has(message.from);
    const entries = message.entries.filter((entry) => {
      const proposal = entry.type === 'normal' ? replica.readable(entry.data) : undefined;
      if (proposal === undefined) return false;
      const { command } = proposal;
      // `hostRekey` changes a host's key. Only a connection with the new key proves that the host has that key. A relay
      // has checked this for its agent.
      const isProven =
        command.type !== 'hostRekey' ||
        (command.hostId === from && command.to === peerId) ||
        (isRelayed && command.hostId === message.from);
      if (!isProven) return false;
      return mayComeFrom(state, from, proposal) && mayComeFrom(state, message.from, proposal);
    });
    const refused = message.entries.length - entries.length;
    if (refused > 0) this.#log('loop.proposalRefused', from, { entries: refused }, nowMs);
    // A proposal has no term. A high one would depose the leader.
    return entries.length === 0 ? undefined : { type: 'raft', message: { ...message, term: 0, entries } };
  }

  #log(event: string, from: NodeId, fields: Readonly<Record<string, string | number>>, nowMs: number): void {
    const key = `${event}/${from}`;
    if (nowMs - (this.#loggedAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < LOG_INTERVAL_MS) return;
    this.#loggedAtMs.set(key, nowMs);
    this.#parts.journal.log('warn', event, { from, ...fields });
  }
}
