/**
 * Simulates the network of a fleet (a large cluster in virtual time). Links keep the order of packets, and lose them
 * only while a host is cut off.
 */
import type { NodeId } from '@n3x/core/raft/types';
import type { Timeline } from '../world/timeline.ts';

/** The link of one host. Its bandwidth limits only incoming traffic. */
interface Uplink {
  readonly latencyMs: number;
  readonly bytesPerMs: number;
}

/** A gigabit switch. */
const LAN: Uplink = { latencyMs: 0.2, bytesPerMs: 125_000 };
/** A remote site with 256 kbit/s. */
const THIN: Uplink = { latencyMs: 50, bytesPerMs: 32 };
/** One agent's share of a link that all of them use, as with 1,000 agents and servers behind 40 Mbit/s. */
const NARROW: Uplink = { latencyMs: 10, bytesPerMs: 5 };
/** Every nth host has a thin link. */
const THIN_EVERY = 25;

/** Whether a host is at a remote site. */
export function isThin(id: NodeId): boolean {
  return id % THIN_EVERY === 0;
}

export class FleetNetwork<Transport> {
  /** The running daemons. */
  readonly transports = new Map<NodeId, Transport>();
  /** Hosts that neither send nor receive. */
  readonly cutOff = new Set<NodeId>();
  /** Hosts whose links have 40 kbit/s. */
  readonly narrow = new Set<NodeId>();
  /** How many times slower than usual the thin links are. */
  slowdown = 1;
  readonly #time: Timeline;
  readonly #busyUntilMs = new Map<NodeId, number>();

  constructor(time: Timeline) {
    this.#time = time;
  }

  /** Sends a packet at `atMs`. `arrive` runs in the kernel of the receiver. */
  sendPacket(from: NodeId, to: NodeId, atMs: number, bytes: number, arrive: () => void): void {
    if (this.cutOff.has(from) || this.cutOff.has(to)) return;
    const uplink = this.#uplinkOf(to);
    let sentMs = atMs;
    // Only slow links queue their packets. The turns of different senders overlap in virtual time, so a fast link must
    // not force their packets into one order.
    if (uplink !== LAN) {
      sentMs = Math.max(atMs, this.#busyUntilMs.get(to) ?? 0) + (bytes * this.slowdown) / uplink.bytesPerMs;
      this.#busyUntilMs.set(to, sentMs);
    }
    this.#time.at(sentMs + this.#uplinkOf(from).latencyMs + uplink.latencyMs, arrive);
  }

  #uplinkOf(id: NodeId): Uplink {
    if (this.narrow.has(id)) return NARROW;
    return isThin(id) ? THIN : LAN;
  }
}
