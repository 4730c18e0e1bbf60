/**
 * Notices when the addresses of this host change, for example through DHCP or a cable. It checks every second, which
 * takes a fraction of a millisecond and needs no other program. A lease must last longer than a check plus the
 * reconnection to the leader.
 */
import { isLoopbackOnly } from '../transport/announce.ts';

/** Time between two checks, in ms. */
const POLL_MS = 1_000;

/** Keeps the announced addresses up to date. */
export class AddressWatch {
  readonly #inspect: () => string[];
  readonly #onChange: (addresses: readonly string[]) => void;
  readonly #timer: NodeJS.Timeout;
  #addresses: readonly string[];

  /** `inspect` returns the current addresses. `onChange` is called when they have changed. */
  constructor(inspect: () => string[], onChange: (addresses: readonly string[]) => void, pollMs = POLL_MS) {
    this.#inspect = inspect;
    this.#onChange = onChange;
    this.#addresses = inspect();
    this.#timer = setInterval(() => this.inspect(), pollMs).unref();
  }

  /** The addresses at the last check. */
  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /** Checks now. */
  inspect(): void {
    const now = this.#inspect();
    // A host without a network can reach only itself, and its old addresses are the most likely to return.
    if (isLoopbackOnly(now) && !isLoopbackOnly(this.#addresses)) return;
    if (now.join() === this.#addresses.join()) return;
    this.#addresses = now;
    this.#onChange(now);
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
