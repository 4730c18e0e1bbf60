/** Learns from the kernel when the host's network changes (netlink(7)). Where it cannot, it says so every second. */
import { HOST_EVENTS, type NetlinkGroups, type Watch } from './kernel-events.ts';

/** The groups of rtnetlink(7) for links, and for addresses, routes and rules of both IP versions. */
export const ADDRESSES: NetlinkGroups = { protocol: 0, groups: [1, 5, 7, 8, 9, 11, 19] };
/** Those, and the groups for queues and for settings such as forwarding. Neighbours change too often. */
export const LINKS: NetlinkGroups = { protocol: 0, groups: [...ADDRESSES.groups, 4, 24, 25] };
/** The rules of nftables. It needs root. */
export const TABLES: NetlinkGroups = { protocol: 12, groups: [7] };

/** Time in ms from an event to its report. A change often has several steps. */
const GATHER_MS = 200;
/** Minimum time in ms between two reports. */
const PAUSE_MS = 1_000;

export class NetlinkWatch {
  readonly #groups: NetlinkGroups;
  readonly #onChange: () => void;
  #watch: Watch | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /** `onChange` is also called once at the beginning, for what has changed until then. */
  constructor(groups: NetlinkGroups, onChange: () => void) {
    this.#groups = groups;
    this.#onChange = onChange;
    this.#begin();
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#watch?.end();
  }

  #begin(): void {
    const nextMs = performance.now() + PAUSE_MS;
    this.#watch = HOST_EVENTS.announced(this.#groups, () => {
      this.#timer = setTimeout(() => this.#begin(), Math.max(GATHER_MS, nextMs - performance.now())).unref();
    });
    void this.#watch.begun.then(() => this.#isClosed || this.#onChange());
  }
}
