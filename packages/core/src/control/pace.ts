/**
 * Every entry goes to every host. In a large cluster, the leader must not decide faster than relays can pass its entries on.
 * Else the loss of some hosts would make all others fall behind, and lose their leases.
 */
import type { Command } from '../machine/command.ts';

/** Entries times hosts: per second, and for one type of command in one pass. */
const COPIES = { perSecond: 256_000, perPass: 128_000 };
/** Longest rest in ms. A much longer one would look like a suspension of the leader. */
const REST_MAX_MS = 1_000;

/** The pace of one leader. A decision that gets no room is made again in a later pass. */
export class Pace {
  /** Each type has its own room, so that a mass of failovers does not keep their VMs from being placed. */
  readonly #copies = new Map<Command['type'], number>();
  #passMs = 0;
  #restMs = 0;

  /** Begins a pass, unless the entries of the last one need more time. */
  begin(nowMs: number): boolean {
    if (nowMs < this.#passMs + Math.min(REST_MAX_MS, this.#restMs)) return false;
    this.#copies.clear();
    this.#passMs = nowMs;
    this.#restMs = 0;
    return true;
  }

  /** Whether this pass has room for one more command. */
  admits(type: Command['type'], hosts: number): boolean {
    const copies = (this.#copies.get(type) ?? 0) + hosts;
    if (copies > COPIES.perPass) return false;
    this.#copies.set(type, copies);
    this.#restMs += (hosts * 1000) / COPIES.perSecond;
    return true;
  }
}
