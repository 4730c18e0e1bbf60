/**
 * Under load, a leader sends entries at once only to the fastest followers that make a quorum. The others get their
 * entries once per tick, in one message.
 *
 * Each tick begins with a "race": all followers get the messages, and the first to answer are the "winners". This only
 * delays and merges messages, so Raft stays safe.
 */
import { entriesSize } from '../raft/entry-size.ts';
import type { ConfState, Entry, LogIndex, Message, MsgApp, MsgHeartbeat, NodeId } from '../raft/types.ts';

/** Maximum number of payload bytes and messages that wait for one follower. Raft's window has room for many more. */
const HELD_MAX = { bytes: 256 * 1024, messages: 64 };

/** Wake-ups between two checks of the winners. A synced write must fit in between. */
const WAKES_PER_CHECK = 2;

/**
 * A race for writes, or for reads. They are separate, because a slow disk delays only writes. `goal` is the index or
 * read context that a winner must acknowledge.
 */
interface Race<Goal> {
  goal?: Goal;
  readonly winners: NodeId[];
  /** Followers that have answered since the last check. */
  readonly answered: Set<NodeId>;
}

function newRace<Goal>(): Race<Goal> {
  return { winners: [], answered: new Set() };
}

/** Consecutive appends for one follower, merged into one. `messages` counts them. */
interface HeldAppend {
  readonly first: MsgApp;
  readonly entries: Entry[];
  commit: LogIndex;
  bytes: number;
  messages: number;
}

/** The messages held back by one leader. */
export class QuorumFirst {
  readonly #send: (message: Message) => void;
  readonly #appends = new Map<NodeId, HeldAppend>();
  readonly #heartbeats = new Map<NodeId, MsgHeartbeat>();
  /** Followers at which a client has waited during this tick. Their messages are not held back. */
  readonly #withWaitingClient = new Set<NodeId>();
  /** Wake-ups since the last check. */
  #wakes = 0;
  /**
   * The races of this tick. `needed` is the number of winners that make a quorum with the leader. Undefined while
   * holding back is turned off.
   */
  #races: { voters: readonly NodeId[]; needed: number; writes: Race<LogIndex>; reads: Race<string> } | undefined;

  constructor(send: (message: Message) => void) {
    this.#send = send;
  }

  /** Whether any message is held back. */
  get any(): boolean {
    return this.#appends.size + this.#heartbeats.size > 0;
  }

  /** Sends all held messages. With a configuration, new races begin. Without one, nothing is held back from now on. */
  restart(conf?: ConfState): void {
    if (this.#races !== undefined) {
      for (const to of [...this.#appends.keys(), ...this.#heartbeats.keys()]) this.#release(to);
      this.#withWaitingClient.clear();
    }
    // There are no races with a single voter, or while the voters are changing (`votersOutgoing`).
    this.#races =
      conf?.votersOutgoing.length === 0 && conf.voters.length > 1
        ? { voters: conf.voters, needed: conf.voters.length >> 1, writes: newRace(), reads: newRace() }
        : undefined;
  }

  /** Sees each message of a follower before Raft does. */
  received(from: NodeId, message: Message): void {
    if (this.#races === undefined) return;
    const { voters, needed, writes, reads } = this.#races;
    let race: Race<unknown> | undefined;
    if (message.type === 'MsgHeartbeatResp') {
      reads.answered.add(from);
      if (message.context === reads.goal) race = reads;
    } else if (message.type === 'MsgAppResp' && !message.reject) {
      writes.answered.add(from);
      if (writes.goal !== undefined && message.index >= writes.goal) race = writes;
    } else {
      // Any other message, such as a proposal, a read or a rejection, means that the follower waits for an answer.
      this.#withWaitingClient.add(from);
      this.#release(from);
      return;
    }
    if (race !== undefined && race.winners.length < needed && voters.includes(from) && !race.winners.includes(from))
      race.winners.push(from);
  }

  /** Sends `message` or holds it back. */
  pass(message: Message): void {
    const races = this.#races;
    if (races === undefined) {
      this.#send(message);
      return;
    }
    const { to } = message;
    const mayHoldBack = ({ winners }: Race<unknown>): boolean =>
      winners.length === races.needed && !winners.includes(to) && !this.#withWaitingClient.has(to);
    if (message.type === 'MsgApp' && mayHoldBack(races.writes)) this.#hold(message);
    // Only the latest heartbeat for a read is kept, because an answer to it counts for all earlier ones.
    else if (message.type === 'MsgHeartbeat' && message.context !== '' && mayHoldBack(races.reads))
      this.#heartbeats.set(to, message);
    else {
      if (message.type === 'MsgApp' && message.entries.length > 0)
        races.writes.goal ??= message.index + message.entries.length;
      if (message.type === 'MsgHeartbeat' && message.context !== '') races.reads.goal ??= message.context;
      this.#release(to);
      this.#send(message);
    }
  }

  /**
   * Ends the races if a winner has gone silent. It has failed or the load has ended, so the others must not wait any
   * longer.
   */
  wake(): void {
    if (this.#races === undefined || ++this.#wakes < WAKES_PER_CHECK) return;
    this.#wakes = 0;
    const { writes, reads } = this.#races;
    const isStuck = ({ winners, answered }: Race<unknown>): boolean => winners.some((id) => !answered.has(id));
    if ((this.#appends.size > 0 && isStuck(writes)) || (this.#heartbeats.size > 0 && isStuck(reads))) this.restart();
    for (const { answered } of [writes, reads]) answered.clear();
  }

  #hold(message: MsgApp): void {
    const { to, index, term, entries, commit } = message;
    const before = this.#appends.get(to);
    // Merge only appends of one term that follow each other without a gap.
    if (before !== undefined && (before.first.term !== term || before.first.index + before.entries.length !== index))
      this.#release(to);
    const held = this.#appends.get(to) ?? { first: message, entries: [], commit, bytes: 0, messages: 0 };
    this.#appends.set(to, held);
    for (const entry of entries) held.entries.push(entry);
    held.commit = commit;
    held.bytes += entriesSize(entries);
    if (++held.messages >= HELD_MAX.messages || held.bytes >= HELD_MAX.bytes) this.#release(to);
  }

  #release(to: NodeId): void {
    const held = this.#appends.get(to);
    const heartbeat = this.#heartbeats.get(to);
    this.#appends.delete(to);
    this.#heartbeats.delete(to);
    if (held !== undefined) this.#send({ ...held.first, entries: held.entries, commit: held.commit });
    if (heartbeat !== undefined) this.#send(heartbeat);
  }
}
