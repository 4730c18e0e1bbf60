/**
 * Hosts that send invalid messages in addition to their normal ones. They represent an attacker on the network who got
 * into a session, or a defective build. They never lie about a log or a vote, since Raft does not survive that.
 * Everything else must be harmless.
 */
import type { Random } from '@n3x/core/base/random';
import type { Message, NodeId } from '@n3x/core/raft/types';
import { decodePeerMessage, encodePeerMessage } from '@n3x/core/wire/codec';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { checkAddressing } from '@n3x/core/wire/schema';
import { WireError } from '@n3x/core/wire/wire-error';
import type { Misbehaviour } from '../faults/fault-kinds.ts';
import type { ObservedHost, WorldObserver } from './observer.ts';
import type { World } from './world.ts';

/** The percentage of a misbehaving host's messages that are accompanied by a bad message. */
const BAD_MESSAGE_PERCENT = 20;
/** Number of messages kept per host for later repetition, even after its restart. */
const MESSAGES_KEPT = 128;
/** Maximum delay in ms of most bad messages. */
const SOON_MS = 30;
/** Maximum delay in ms of a stale copy of a message. */
const LATE_MS = 20_000;
/** Offsets of wrong terms: far beyond any real candidate, and absurdly large. */
const TERM_OFFSETS = [1_000, 1_000_000, 2 ** 40, Number.MAX_SAFE_INTEGER] as const;

interface Sent {
  readonly to: NodeId;
  readonly message: PeerMessage;
}

/** The misbehaving hosts of one world. */
export class Misbehaviours implements WorldObserver {
  readonly #world: () => World;
  readonly #random: Random;
  readonly #sent = new Map<NodeId, Sent[]>();
  readonly #active = new Map<string, { readonly how: Misbehaviour; readonly random: Random }[]>();
  #begunCount = 0;

  constructor(world: () => World, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  /** Makes `host` misbehave. Returns a function that ends the misbehaviour. */
  begin(host: string, how: Misbehaviour): () => void {
    const one = { how, random: this.#random.fork(`${host}/${how}/${this.#begunCount++}`) };
    const active = this.#active.get(host) ?? [];
    this.#active.set(host, active);
    active.push(one);
    return () => {
      const at = active.indexOf(one);
      if (at >= 0) active.splice(at, 1);
    };
  }

  sending(host: ObservedHost, to: NodeId, message: PeerMessage): void {
    const sent = this.#remember(host.id, { to, message });
    for (const { how, random } of this.#active.get(host.name) ?? []) {
      if (random.below(100) < BAD_MESSAGE_PERCENT) this.#misbehave(host.id, { to, message }, sent, how, random);
    }
  }

  #remember(from: NodeId, one: Sent): readonly Sent[] {
    const sent = this.#sent.get(from) ?? [];
    this.#sent.set(from, sent);
    sent.push(one);
    if (sent.length > 2 * MESSAGES_KEPT) sent.splice(0, MESSAGES_KEPT);
    return sent;
  }

  /**
   * Injects one bad message:
   * - `replay`: an earlier message, again.
   * - `stale`: a copy of this message, much later.
   * - `forge`: this message with a false sender.
   * - `misroute`: this message, to another host.
   * - `malform`: corrupted bytes.
   * - `term`: this message with a term that is too high.
   */
  #misbehave(from: NodeId, { to, message }: Sent, sent: readonly Sent[], how: Misbehaviour, random: Random): void {
    const soonMs = random.below(SOON_MS * 1_000) / 1_000;
    const inject = (receiver: NodeId, bytes: Uint8Array, delayMs = soonMs): void => {
      this.#world().timeline.after(delayMs, () => this.#world().network.inject(from, receiver, bytes));
    };
    switch (how) {
      case 'replay': {
        const old = sent[random.below(sent.length)];
        if (old !== undefined) inject(old.to, encodePeerMessage(old.message));
        return;
      }
      case 'stale':
        inject(to, encodePeerMessage(message), random.below(LATE_MS));
        return;
      case 'forge': {
        const other = this.#someoneElse(from, random);
        if (message.type === 'raft' && other !== undefined) {
          inject(to, encodePeerMessage({ type: 'raft', message: { ...message.message, from: other } }));
        }
        return;
      }
      case 'misroute': {
        const other = this.#someoneElse(to, random);
        if (other !== undefined && other !== from) inject(other, encodePeerMessage(message));
        return;
      }
      case 'malform': {
        const bytes = corrupted(encodePeerMessage(message), random);
        if (isRefused(bytes, from, to)) inject(to, bytes);
        return;
      }
      case 'term': {
        const wrong = withWrongTerm(message, random);
        if (wrong !== undefined) inject(to, encodePeerMessage(wrong));
        return;
      }
    }
  }

  #someoneElse(id: NodeId, random: Random): NodeId | undefined {
    const others = this.#world().hosts.filter((host) => host.id !== id);
    return others[random.below(Math.max(1, others.length))]?.id;
  }
}

/** Damages the bytes of a message: flips bits, shortens or extends them, or replaces them. */
function corrupted(bytes: Uint8Array, random: Random): Uint8Array {
  const roll = random.below(4);
  if (roll === 0) return bytes.slice(0, random.below(bytes.length));
  if (roll === 1) return Uint8Array.of(...bytes, ...noise(1 + random.below(16), random));
  if (roll === 2) return noise(random.below(200), random);
  const copy = bytes.slice();
  for (let times = 1 + random.below(4); times > 0; times--) {
    const at = random.below(copy.length);
    copy[at] = (copy[at] ?? 0) ^ (1 << random.below(8));
  }
  return copy;
}

function noise(length: number, random: Random): Uint8Array {
  return Uint8Array.from({ length }, () => random.below(256));
}

/**
 * Whether the receiver would refuse these bytes as an invalid message from `from` to `to`. Only such bytes are
 * injected, because corrupted bytes that still decode could be a lie.
 */
function isRefused(bytes: Uint8Array, from: NodeId, to: NodeId): boolean {
  try {
    checkAddressing(decodePeerMessage(bytes), from, to);
    return false;
  } catch (error) {
    if (error instanceof WireError) return true;
    throw error;
  }
}

/**
 * Returns the message with a term that its sender does not have, or a `members` message with too high an index. Returns
 * undefined for a message that would then be a lie: with a wrong term, answers would be false votes or
 * acknowledgements, and entries would be a false log.
 */
function withWrongTerm(peerMessage: PeerMessage, random: Random): PeerMessage | undefined {
  if (peerMessage.type === 'members')
    return { ...peerMessage, index: Math.min(Number.MAX_SAFE_INTEGER, peerMessage.index + drawOffset(random)) };
  if (peerMessage.type !== 'raft') return undefined;
  const { message } = peerMessage;
  const term = Math.min(Number.MAX_SAFE_INTEGER, message.term + drawOffset(random));
  return isHarmlessInAnyTerm(message) ? { type: 'raft', message: { ...message, term } } : undefined;
}

function isHarmlessInAnyTerm(message: Message): boolean {
  switch (message.type) {
    case 'MsgVote':
    case 'MsgPreVote':
    case 'MsgHeartbeat':
    case 'MsgTimeoutNow':
      return true;
    case 'MsgApp':
      return message.entries.length === 0;
    default:
      return false;
  }
}

function drawOffset(random: Random): number {
  return TERM_OFFSETS[random.below(TERM_OFFSETS.length)] ?? 1;
}
