/**
 * Notices when the addresses of this host change, for example through DHCP or a cable. It checks every second, which
 * takes a fraction of a millisecond and needs no other program. For the host to keep its lease through a change, the
 * lease must last longer than this interval plus the reconnection to the leader.
 */
import { isLoopbackOnly } from '../transport/announce.ts';

/** Time between two checks, in ms. */
const POLL_MS = 1_000;

/** Keeps the announced addresses up to date. */
export class AddressWatch {
  readonly #readAddresses: () => string[];
  readonly #onChange: (addresses: readonly string[]) => void;
  readonly #timer: NodeJS.Timeout;
  #addresses: readonly string[];

  /** `inspect` returns the current addresses. `onChange` is called when they have changed. */
  constructor(inspect: () => string[], onChange: (addresses: readonly string[]) => void, pollMs = POLL_MS) {
    this.#readAddresses = inspect;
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
    const current = this.#readAddresses();
    // If only loopback addresses are left, the network is down. Keep the old addresses, because they are the most
    // likely to return.
    if (isLoopbackOnly(current) && !isLoopbackOnly(this.#addresses)) return;
    if (current.join() === this.#addresses.join()) return;
    this.#addresses = current;
    this.#onChange(current);
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
