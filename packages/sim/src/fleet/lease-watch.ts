/** Follows the lease of one host from its messages, without asking its loop. A host without VMs arms no watchdog. */
import type { LogIndex } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';

/** Most renewals and grants that are remembered. */
const KEPT = 64;

/** The lease of one host. Times are in ms. */
export class LeaseWatch {
  /** The end of the latest grant that the host can use. */
  untilMs = Number.NEGATIVE_INFINITY;
  /** When each time with a lease has begun. */
  readonly #beginningsMs: number[] = [];
  readonly #sentMs = new Map<number, number>();
  #grants: { readonly index: LogIndex; readonly untilMs: number }[] = [];

  sent(message: PeerMessage, nowMs: number): void {
    if (message.type === 'leaseRenew') this.#sentMs.set(message.sequence, nowMs).delete(message.sequence - KEPT);
  }

  received(message: PeerMessage): void {
    if (message.type !== 'leaseGrant') return;
    const untilMs = (this.#sentMs.get(message.sequence) ?? Number.NEGATIVE_INFINITY) + message.holdMs;
    if (this.#grants.push({ index: message.index, untilMs }) > KEPT) this.#grants.shift();
  }

  /** Call this after each flush. A grant counts once the host has applied the log up to its index. */
  applied(index: LogIndex, nowMs: number): void {
    if (this.#grants.length === 0) return;
    for (const grant of this.#grants) {
      if (grant.index > index || grant.untilMs <= Math.max(nowMs, this.untilMs)) continue;
      if (this.untilMs < nowMs) this.#beginningsMs.push(nowMs);
      this.untilMs = grant.untilMs;
    }
    this.#grants = this.#grants.filter((grant) => grant.index > index);
  }

  /** Since when the host has held its last lease without a gap. */
  get sinceMs(): number {
    return this.#beginningsMs.at(-1) ?? Number.POSITIVE_INFINITY;
  }

  /** How many of the leases that the host has got from `fromMs` on have ended. */
  lapses(fromMs: number, nowMs: number): number {
    const ended = this.untilMs < nowMs ? this.#beginningsMs : this.#beginningsMs.slice(0, -1);
    return ended.filter((atMs) => atMs >= fromMs).length;
  }
}
