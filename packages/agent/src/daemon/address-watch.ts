/**
 * Notices when the addresses of this host change, for example through DHCP or a cable. That takes up to a second. For
 * the host to keep its lease through a change, the lease must last longer than that plus the reconnection to the leader.
 */
import { ADDRESSES, NetlinkWatch } from '../base/netlink-watch.ts';
import { isLoopbackOnly } from '../transport/announce.ts';

/** Time between two checks without an event of the kernel, in ms. */
const POLL_MS = 50_000;

/** Keeps the announced addresses up to date. */
export class AddressWatch {
  readonly #readAddresses: () => string[];
  readonly #onChange: (addresses: readonly string[]) => void;
  readonly #timer: NodeJS.Timeout;
  readonly #events = new NetlinkWatch(ADDRESSES, () => this.inspect());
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
    this.#events.close();
  }
}
