/**
 * Holds back messages whose only purpose is to tell followers a new commit index. Under load, the next append tells it
 * anyway, which saves the message, its answer and the work on both ends. A follower learns about a commit at most two
 * times {@link NOTICE_MS} later. If somebody waits for the commit there, it is told immediately.
 */
import type { LogIndex, Message, MsgApp, NodeId } from '../raft/types.ts';

/** Interval in ms at which the loop wants to wake up while messages are held back. */
export const NOTICE_MS = 4;

interface Held {
  readonly message: MsgApp;
  /** Whether it was already held at the last wake-up. */
  old: boolean;
}

/** The messages held back by one leader. */
export class CommitNotices {
  readonly #send: (message: Message) => void;
  readonly #held = new Map<NodeId, Held>();
  /** Highest commit index sent to each follower. */
  readonly #announced = new Map<NodeId, LogIndex>();
  /** For each follower, the index up to which somebody waits for commits. */
  readonly #awaited = new Map<NodeId, LogIndex>();

  constructor(send: (message: Message) => void) {
    this.#send = send;
  }

  /** Whether any message is held back. */
  get any(): boolean {
    return this.#held.size > 0;
  }

  /** Sends `message` or holds it back. Drops earlier messages that it makes superfluous. */
  pass(message: Message): void {
    const { to } = message;
    switch (message.type) {
      case 'MsgApp': {
        const announced = this.#announced.get(to) ?? 0;
        const isNewCommit = message.commit > announced;
        // Hold an append without entries that only tells a new commit index, unless a client of that follower waits for
        // it.
        if (message.entries.length === 0 && isNewCommit && message.commit > (this.#awaited.get(to) ?? 0)) {
          const old = this.#held.get(to)?.old ?? false;
          this.#held.set(to, { message, old });
          return;
        }
        if (isNewCommit) this.#announced.set(to, message.commit);
        this.#held.delete(to);
        break;
      }
      case 'MsgReadIndexResp':
        // The reader waits until its host has applied everything that the read must see.
        this.#release(to);
        break;
      default:
        break;
    }
    this.#send(message);
  }

  /** Records that a client of `from` waits for the log up to `index`. */
  noteAwaited(from: NodeId, index: LogIndex): void {
    this.#awaited.set(from, index);
  }

  /** Sends the messages that were already held at the last wake-up. */
  wake(): void {
    for (const [to, held] of this.#held) {
      if (held.old) this.#release(to);
      else held.old = true;
    }
  }

  /** Forgets everything, because leadership has changed. */
  clear(): void {
    this.#held.clear();
    this.#announced.clear();
    this.#awaited.clear();
  }

  #release(to: NodeId): void {
    const held = this.#held.get(to);
    if (held === undefined) return;
    this.#held.delete(to);
    this.#announced.set(to, held.message.commit);
    this.#send(held.message);
  }
}
