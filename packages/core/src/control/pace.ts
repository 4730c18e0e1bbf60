/**
 * Every entry goes to every host. In a large cluster, the leader must not decide faster than relays can pass its entries on,
 * or than most agents take them. Else the loss of some hosts would make all others fall far behind.
 */

import type { Command } from '../machine/command.ts';
import { encodeValue } from '../machine/state/record-codec.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';

/** Bytes per ms for all hosts together: what two relays send, less a reserve for the changes of users. */
const BYTES_PER_MS = 56_000;
/** Bytes of an entry without its command. */
const ENVELOPE_BYTES = 80;
/** Commands of one type in one pass, times hosts. */
const COPIES_PER_PASS = 128_000;
/** Longest rest in ms. A much longer one would look like a suspension of the leader. */
const REST_MAX_MS = 1_000;
/** Commands of one type that most agents may lack in any case. Up to 32 VMs fail over without waiting for them. */
const LEAST_AHEAD = 32;
/** Time in ms for which commands allow as many more, once most agents have them. It covers two heartbeats of an agent. */
const SPAN_MS = 3_000;
/** Time in ms after which commands no longer count, so that faulty agents cannot stop all decisions. */
const GIVE_UP_MS = 30_000;

/** How far the log has got. */
export interface LogProgress {
  readonly lastIndex: LogIndex;
  /** The last entry that most agents have applied. */
  readonly appliedByMost: LogIndex;
}

/** The commands of one pass by their type. Their entries are at `index` or before. */
interface Pass {
  readonly counts: ReadonlyMap<Command['type'], number>;
  readonly atMs: number;
  readonly index: LogIndex;
}

/** The pace of one leader. A decision that gets no room is made again in a later pass. */
export class Pace {
  /** Each type has its own room, so that a mass of failovers does not keep their VMs from being placed. */
  #counts = new Map<Command['type'], number>();
  /** The passes that most agents lack, or have taken quickly and lately. */
  #earlier: Pass[] = [];
  /** Lost hosts that this pass had no room to mark as unreachable. A VM that is placed there would have to fail over again. */
  readonly #unmarked = new Set<NodeId>();
  #appliedByMost: LogIndex = 0;
  #passMs = 0;
  #restMs = 0;

  /** Begins a pass, unless the entries of the last one need more time. */
  begin(nowMs: number, { lastIndex, appliedByMost }: LogProgress): boolean {
    if (nowMs < this.#passMs + Math.min(REST_MAX_MS, this.#restMs)) return false;
    if (this.#counts.size > 0) {
      this.#earlier.push({ counts: this.#counts, atMs: this.#passMs, index: lastIndex });
      this.#counts = new Map();
    }
    this.#earlier = this.#earlier.filter(
      ({ index, atMs }) => nowMs - atMs <= (index > appliedByMost ? GIVE_UP_MS : SPAN_MS),
    );
    this.#unmarked.clear();
    this.#appliedByMost = appliedByMost;
    this.#passMs = nowMs;
    this.#restMs = 0;
    return true;
  }

  /** How many more commands of a type this pass takes. */
  roomFor(type: Command['type'], hosts: number): number {
    let ahead = LEAST_AHEAD;
    for (const { counts, index } of this.#earlier)
      ahead += (index > this.#appliedByMost ? -1 : 1) * (counts.get(type) ?? 0);
    return Math.min(Math.floor(COPIES_PER_PASS / hosts), ahead) - (this.#counts.get(type) ?? 0);
  }

  /** Counts a command if this pass has room for it. */
  admits(command: Command, hosts: number): boolean {
    const isUnfit = command.type === 'vmAssign' && this.#unmarked.has(command.hostId);
    if (isUnfit || this.roomFor(command.type, hosts) <= 0) {
      if (command.type === 'hostReachable' && !command.reachable) this.#unmarked.add(command.hostId);
      return false;
    }
    this.#counts.set(command.type, (this.#counts.get(command.type) ?? 0) + 1);
    this.#restMs += (hosts * (encodeValue(command).length + ENVELOPE_BYTES)) / BYTES_PER_MS;
    return true;
  }
}
