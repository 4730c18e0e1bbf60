/**
 * Every entry goes to every host. In a large cluster, the leader must not decide faster than relays can pass its entries on.
 * Else the loss of some hosts would make all others fall far behind.
 */

import type { Command } from '../machine/command.ts';
import { encodeValue } from '../machine/state/record-codec.ts';

/** Bytes per ms for all hosts together: what two relays send, less a reserve for the changes of users. */
const BYTES_PER_MS = 56_000;
/** Bytes of an entry without its command. */
const ENVELOPE_BYTES = 80;
/** Commands of one type in one pass, times hosts. */
const COPIES_PER_PASS = 128_000;
/** Longest rest in ms. A much longer one would look like a suspension of the leader. */
const REST_MAX_MS = 1_000;
/** Commands of one type in one pass while most agents lag. The VMs of a single lost host must still fail over. */
const CONGESTED_COMMANDS = 4;

/** Most commands of one type in one pass. A controller that remembers its position must stop there. */
export function commandsPerPass(hosts: number): number {
  return Math.floor(COPIES_PER_PASS / hosts);
}

/** The pace of one leader. A decision that gets no room is made again in a later pass. */
export class Pace {
  /** Each type has its own room, so that a mass of failovers does not keep their VMs from being placed. */
  readonly #counts = new Map<Command['type'], number>();
  #passMs = 0;
  #restMs = 0;
  #isCongested = false;

  /** Begins a pass, unless the entries of the last one need more time. `isCongested` says that most agents lag. */
  begin(nowMs: number, isCongested: boolean): boolean {
    if (nowMs < this.#passMs + Math.min(REST_MAX_MS, this.#restMs)) return false;
    this.#counts.clear();
    this.#passMs = nowMs;
    this.#restMs = isCongested ? REST_MAX_MS : 0;
    this.#isCongested = isCongested;
    return true;
  }

  /** Whether this pass has room for one more command. */
  admits(command: Command, hosts: number): boolean {
    const count = this.#counts.get(command.type) ?? 0;
    if (count >= (this.#isCongested ? CONGESTED_COMMANDS : commandsPerPass(hosts))) return false;
    this.#counts.set(command.type, count + 1);
    this.#restMs += (hosts * (encodeValue(command).length + ENVELOPE_BYTES)) / BYTES_PER_MS;
    return true;
  }
}
