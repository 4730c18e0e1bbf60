/**
 * The address of the cluster, which follows the leader. The leader has it for a few seconds after each proof that it leads.
 * Then the kernel removes it, also if n3xd is dead. A new leader waits until nobody else can have it any more.
 */
import { leaderLimitMs } from '../model/lock/lock-timing.ts';

/** In ms: how long a proof counts, from when it was asked for, and the time between two proofs. */
const LEASE_MS = 6_000;
const RENEW_MS = 2_000;
/** The kernel removes an address up to half a second late. */
const LATE_MS = 1_000;
/** A new leader waits this long, in ms. */
export const WAIT_MS = Math.ceil(leaderLimitMs(LEASE_MS) + LATE_MS);

/** What the address needs from its host. */
export interface AddressParts {
  /** Asks a majority whether this host still leads. Tells once, or never. */
  readonly prove: (done: (isProven: boolean) => void) => void;
  /** Gives the host the address until this time. At 0 it loses the address. */
  readonly assignAddress: (address: string, untilMs: number) => void;
}

/** This host's part in the address of the cluster. */
export class LeaderAddress {
  readonly #parts: AddressParts;
  #officeMs: number | undefined;
  #askedMs = Number.NEGATIVE_INFINITY;
  #held: string | undefined;

  constructor(parts: AddressParts) {
    this.#parts = parts;
  }

  /**
   * Asks for proof when it is due, and gives up the address without one. `address` is undefined when the cluster has
   * none. `nowMs` is the clock of leases.
   */
  run(address: string | undefined, isLeader: boolean, nowMs: number): void {
    if (!isLeader) this.#officeMs = undefined;
    else this.#officeMs ??= nowMs;
    if (this.#held !== undefined && (!isLeader || this.#held !== address)) {
      this.#parts.assignAddress(this.#held, 0);
      this.#held = undefined;
    }
    if (address === undefined || this.#officeMs === undefined) return;
    if (nowMs - this.#officeMs < WAIT_MS || nowMs - this.#askedMs < RENEW_MS) return;
    this.#ask(address, nowMs);
  }

  #ask(address: string, askedMs: number): void {
    const officeMs = this.#officeMs;
    this.#askedMs = askedMs;
    this.#parts.prove((isProven) => {
      // It may have lost its office meanwhile, and got it again.
      if (!isProven || this.#officeMs !== officeMs) return;
      this.#held = address;
      this.#parts.assignAddress(address, askedMs + LEASE_MS);
    });
  }
}
