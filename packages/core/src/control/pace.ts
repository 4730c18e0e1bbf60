/**
 * Rate-limits the leader's decisions. Every log entry goes to every host. In a large cluster, the leader must not
 * create entries faster than relays can forward them, or than most agents can apply them. Otherwise the loss of some
 * hosts would make all others fall far behind.
 */

import type { Command } from '../machine/command.ts';
import { encodeValue } from '../machine/state/record-codec.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';

/** The budget in bytes per ms for all hosts together: what two relays can send, minus a reserve for users' changes. */
const BYTES_PER_MS = 56_000;
/** Bytes of an entry without its command. */
const ENVELOPE_BYTES = 80;
/** Limit on the number of commands of one type in one pass, multiplied by the number of hosts. */
const COPIES_PER_PASS = 128_000;
/** Maximum pause between two passes, in ms. A much longer one would look like a suspension of the leader. */
const REST_MAX_MS = 1_000;
/**
 * Number of commands of one type by which the leader may always be ahead of most agents. So up to 32 VMs fail over
 * without waiting for the agents.
 */
const LEAST_AHEAD = 32;
/**
 * Commands that most agents have applied raise the limit by their number, for this many ms after their pass. This time
 * covers two heartbeats of an agent.
 */
const CREDIT_MS = 3_000;
/** Time in ms after which commands no longer count, so that faulty agents cannot stop all decisions. */
const GIVE_UP_MS = 30_000;

/** How far the log has got. */
export interface LogProgress {
  readonly lastIndex: LogIndex;
  /** The last entry that most agents have applied. */
  readonly appliedByMost: LogIndex;
}

/** The number of commands of one pass, by type. Their entries are at `index` or before. */
interface Pass {
  readonly counts: ReadonlyMap<Command['type'], number>;
  readonly atMs: number;
  readonly index: LogIndex;
}

/** The rate limiter of one leader. A decision over the limit is dropped, and made again in a later pass. */
export class Pace {
  /**
   * The commands of this pass by type. Each type has its own limit, so that a mass failover does not starve the
   * placement of its VMs.
   */
  #counts = new Map<Command['type'], number>();
  /** Earlier passes that still count: those that most agents have not applied yet, and recent ones that they have. */
  #earlier: Pass[] = [];
  /**
   * Lost hosts that this pass could not mark as unreachable because of the limit. A VM placed there would have to fail
   * over again.
   */
  readonly #unmarked = new Set<NodeId>();
  #appliedByMost: LogIndex = 0;
  #passStartMs = 0;
  /** The time that the relays need for the entries of this pass. The next pass waits that long, up to `REST_MAX_MS`. */
  #restMs = 0;

  /** Begins a pass. Returns false if the entries of the last pass need more time. */
  begin(nowMs: number, { lastIndex, appliedByMost }: LogProgress): boolean {
    if (nowMs < this.#passStartMs + Math.min(REST_MAX_MS, this.#restMs)) return false;
    if (this.#counts.size > 0) {
      this.#earlier.push({ counts: this.#counts, atMs: this.#passStartMs, index: lastIndex });
      this.#counts = new Map();
    }
    this.#earlier = this.#earlier.filter(
      ({ index, atMs }) => nowMs - atMs <= (index > appliedByMost ? GIVE_UP_MS : CREDIT_MS),
    );
    this.#unmarked.clear();
    this.#appliedByMost = appliedByMost;
    this.#passStartMs = nowMs;
    this.#restMs = 0;
    return true;
  }

  /** Returns how many more commands of a type this pass accepts. */
  roomFor(type: Command['type'], hosts: number): number {
    let ahead = LEAST_AHEAD;
    // Commands that most agents have not applied yet lower the limit, and recently applied ones raise it.
    for (const { counts, index } of this.#earlier)
      ahead += (index > this.#appliedByMost ? -1 : 1) * (counts.get(type) ?? 0);
    return Math.min(Math.floor(COPIES_PER_PASS / hosts), ahead) - (this.#counts.get(type) ?? 0);
  }

  /** Counts a command and returns true if this pass accepts it. */
  admits(command: Command, hosts: number): boolean {
    const targetsLostHost = command.type === 'vmAssign' && this.#unmarked.has(command.hostId);
    if (targetsLostHost || this.roomFor(command.type, hosts) <= 0) {
      if (command.type === 'hostReachable' && !command.reachable) this.#unmarked.add(command.hostId);
      return false;
    }
    this.#counts.set(command.type, (this.#counts.get(command.type) ?? 0) + 1);
    this.#restMs += (hosts * (encodeValue(command).length + ENVELOPE_BYTES)) / BYTES_PER_MS;
    return true;
  }
}
