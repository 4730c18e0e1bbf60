/**
 * Assigns the cluster's virtual IP to the leader. The leader holds it for a few seconds after each proof that it still
 * leads. Then the kernel removes it, even if n3xd is dead. A new leader waits until no other host can still have it.
 */
import { leaderLimitMs } from '../model/lock/lock-timing.ts';

/** In ms: how long a proof is valid, counted from its request, and the time between two proofs. */
const LEASE_MS = 6_000;
const RENEW_MS = 2_000;
/** Time in ms that covers the kernel's delay. It removes an address up to half a second late. */
const KERNEL_DELAY_MS = 1_000;
/** A new leader waits this long, in ms. */
export const WAIT_MS = Math.ceil(leaderLimitMs(LEASE_MS) + KERNEL_DELAY_MS);

/** What the address needs from its host. */
export interface AddressParts {
  /** Asks a majority whether this host still leads. Calls `done` at most once. */
  readonly prove: (done: (isProven: boolean) => void) => void;
  /** Assigns the address to this host until `untilMs`. 0 removes it. */
  readonly assignAddress: (address: string, untilMs: number) => void;
}

/** Holds and renews the virtual IP on this host while it is the leader. */
export class LeaderAddress {
  readonly #parts: AddressParts;
  #officeMs: number | undefined;
  #lastAskedMs = Number.NEGATIVE_INFINITY;
  #heldAddress: string | undefined;

  constructor(parts: AddressParts) {
    this.#parts = parts;
  }

  /**
   * Asks for a proof of leadership when one is due, and gives up the address if this host no longer leads or the
   * address has changed. `address` is undefined when the cluster has none. `nowMs` is the clock of leases.
   */
  run(address: string | undefined, isLeader: boolean, nowMs: number): void {
    if (!isLeader) this.#officeMs = undefined;
    else this.#officeMs ??= nowMs;
    if (this.#heldAddress !== undefined && (!isLeader || this.#heldAddress !== address)) {
      this.#parts.assignAddress(this.#heldAddress, 0);
      this.#heldAddress = undefined;
    }
    if (address === undefined || this.#officeMs === undefined) return;
    if (nowMs - this.#officeMs < WAIT_MS || nowMs - this.#lastAskedMs < RENEW_MS) return;
    this.#proveAndAssign(address, nowMs);
  }

  /** When the next proof is due, if the cluster has an address. */
  get nextProofMs(): number {
    return Math.max((this.#officeMs ?? Number.POSITIVE_INFINITY) + WAIT_MS, this.#lastAskedMs + RENEW_MS);
  }

  #proveAndAssign(address: string, askedMs: number): void {
    const leaderSinceMs = this.#officeMs;
    this.#lastAskedMs = askedMs;
    this.#parts.prove((isProven) => {
      // The host may have lost and regained the leadership meanwhile.
      if (!isProven || this.#officeMs !== leaderSinceMs) return;
      this.#heldAddress = address;
      this.#parts.assignAddress(address, askedMs + LEASE_MS);
    });
  }
}
