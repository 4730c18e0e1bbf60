/**
 * The "intake" of a large cluster's leader: it queues the changes of users while the agents lag behind the log. Reports
 * of hosts and the leader's own decisions never wait here. To the sender, this looks like a slow link: it proposes a
 * change again until it is applied.
 */

import type { Command } from '../../machine/command.ts';
import type { NodeId } from '../../raft/types.ts';
import { mayComeFrom } from '../confinement.ts';
import { DEFAULT_LOOP_OPTIONS } from '../options.ts';
import type { RelayParts } from './parts.ts';
import { Window } from './window.ts';

/**
 * Maximum bytes that may wait, in all and in one {@link Lane}. Further changes are dropped, and their senders propose
 * them again.
 */
const WAITING_BYTES = { all: 32 * 1024 * 1024, perLane: 1024 * 1024 };
/** A change that has not been proposed again for this many ms has lost its client. */
const ABANDONED_MS = 3 * DEFAULT_LOOP_OPTIONS.proposalRetryMs;
/**
 * Time in ms after a change has left the queue during which repeats of it are ignored. Its sender may not have seen the
 * result yet.
 */
const REPEAT_MS = 2_000;
/** Lock commands bypass the queue, up to `LOCKING_BYTES` per second, because a lock may expire within a second. */
const LOCK_COMMANDS: ReadonlySet<Command['type']> = new Set(['lockAcquire', 'lockRenew', 'lockRelease']);
const LOCKING_BYTES = 8 * 1024;
/** Minimum time in ms between two equal warnings in the journal. */
const WARNING_INTERVAL_MS = 60_000;

/** A waiting proposal. `seenMs` is when it was last proposed. */
interface Change {
  readonly data: Uint8Array;
  readonly senders: readonly NodeId[];
  readonly seenMs: number;
}

/** The waiting changes of one type that a user has sent to one host. The oldest comes first. */
interface Lane {
  readonly changes: Map<string, Change>;
  bytes: number;
}

/** The intake of one leader in one term. Times are monotonic, in ms. */
export class Intake {
  /** Limits how many bytes may still enter the log before the agents catch up. */
  readonly window: Window;
  readonly #parts: RelayParts;
  /** The lanes take turns, so that other users do not wait for the end of a burst. */
  readonly #lanes = new Map<string, Lane>();
  /** When changes have left the queue, the oldest first. */
  readonly #dequeuedMs = new Map<string, number>();
  #lockBytesLeft = LOCKING_BYTES;
  #bytes = 0;
  #nowMs: number;
  readonly #loggedMs = { waiting: Number.NEGATIVE_INFINITY, lagging: Number.NEGATIVE_INFINITY };

  constructor(parts: RelayParts, nowMs: number) {
    this.#parts = parts;
    this.#nowMs = nowMs;
    this.window = new Window(nowMs);
  }

  /**
   * Whether a proposal may enter the log now. If not, a later tick proposes it. `senders` are its origin and the host that
   * has passed it on. The leader's own proposals have none.
   */
  passes(senders: readonly NodeId[], data: Uint8Array): boolean {
    if (this.#lanes.size === 0 && this.window.admits(data.length)) return true;
    const proposal = this.#parts.readable(data);
    const isUrgent = proposal?.by !== undefined && LOCK_COMMANDS.has(proposal.command.type) && this.#lockBytesLeft > 0;
    if (isUrgent) this.#lockBytesLeft -= data.length;
    // A proposal without a sender (`by`) is a host's report or the leader's decision.
    if (proposal?.by === undefined || isUrgent) {
      this.window.count(data.length);
      return true;
    }
    this.#hold(
      `${senders[0]} ${proposal.command.type} ${proposal.by.principal}`,
      `${senders[0]} ${proposal.requestId}`,
      data,
      senders,
    );
    return false;
  }

  /** Like `Consensus.isBusy`. */
  get isBusy(): boolean {
    return this.#parts.consensus.isBusy;
  }

  /** Like `Consensus.propose`. */
  propose(payloads: readonly Uint8Array[]): boolean {
    const passed = payloads.filter((data) => this.passes([], data));
    // Report success if any change is queued. The caller tells clients that a dropped change had no effect, but a
    // queued change may still take effect.
    return passed.length === 0 || this.#parts.consensus.propose(passed) || passed.length < payloads.length;
  }

  tick(nowMs: number): void {
    const { consensus } = this.#parts;
    this.#lockBytesLeft = Math.min(
      LOCKING_BYTES,
      this.#lockBytesLeft + (LOCKING_BYTES * (nowMs - this.#nowMs)) / 1_000,
    );
    for (const [key, leftMs] of this.#dequeuedMs) {
      if (nowMs - leftMs < REPEAT_MS) break;
      this.#dequeuedMs.delete(key);
    }
    this.#nowMs = nowMs;
    this.window.tick(nowMs, consensus.node.lastIndex);
    if (this.window.isCongested) this.#warnOfLag();
    const payloads: Uint8Array[] = [];
    for (const [name, lane] of this.#lanes) {
      const [first] = lane.changes;
      if (first === undefined) break;
      const [key, { data, senders, seenMs }] = first;
      if (nowMs - seenMs <= ABANDONED_MS) {
        if (!this.window.admits(data.length)) break;
        if (this.#mayStillSend(senders, data)) payloads.push(data);
        this.#dequeuedMs.set(key, nowMs);
      }
      lane.changes.delete(key);
      this.#addBytes(lane, -data.length);
      // Move the lane to the end, so that the loop visits it again after the others.
      this.#lanes.delete(name);
      if (lane.changes.size > 0) this.#lanes.set(name, lane);
    }
    if (payloads.length > 0) consensus.propose(payloads);
  }

  #warnOfLag(): void {
    if (this.#nowMs - this.#loggedMs.lagging < WARNING_INTERVAL_MS) return;
    this.#loggedMs.lagging = this.#nowMs;
    const { journal, consensus } = this.#parts;
    journal.log('warn', 'relay.agentsLag', {
      entries: consensus.node.lastIndex - this.window.appliedByMost,
      message: "most agents lag, so changes and failovers wait for them: check the servers' link and load",
    });
  }

  /**
   * Whether the senders may still propose a change. A server may have been removed, or made an agent, while its change
   * was waiting.
   */
  #mayStillSend(senders: readonly NodeId[], data: Uint8Array): boolean {
    const state = this.#parts.state();
    const proposal = this.#parts.readable(data);
    return (
      proposal !== undefined && senders.every((id) => state.host(id) !== undefined && mayComeFrom(state, id, proposal))
    );
  }

  #hold(laneName: string, changeKey: string, data: Uint8Array, senders: readonly NodeId[]): void {
    if (this.#dequeuedMs.has(changeKey)) return;
    const lane: Lane = this.#lanes.get(laneName) ?? { changes: new Map(), bytes: 0 };
    const before = lane.changes.get(changeKey);
    const moreBytes = data.length - (before?.data.length ?? 0);
    if (moreBytes > 0 && (lane.bytes >= WAITING_BYTES.perLane || this.#bytes >= WAITING_BYTES.all)) return;
    // A copy, because a view would keep its whole frame in memory.
    lane.changes.set(changeKey, { data: new Uint8Array(data), senders, seenMs: this.#nowMs });
    this.#addBytes(lane, moreBytes);
    this.#lanes.set(laneName, lane);
    // Warn only about a change that has waited long enough to be proposed again.
    if (before === undefined || this.#nowMs - this.#loggedMs.waiting < WARNING_INTERVAL_MS) return;
    this.#loggedMs.waiting = this.#nowMs;
    const slowest = this.#parts.state().host(this.window.slowest)?.name;
    this.#parts.journal.log('warn', 'relay.changesWait', { bytes: this.#bytes, ...(slowest && { slowest }) });
  }

  #addBytes(lane: Lane, bytes: number): void {
    lane.bytes += bytes;
    this.#bytes += bytes;
  }
}
