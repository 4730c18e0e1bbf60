/** Multicast on the machine's networks, with IPv4 and IPv6. */

import { createSocket, type Socket } from 'node:dgram';
import { hasCode } from '../base/files.ts';

/** UDP port, the number of the TCP port that n3xd listens on by default. */
export const LAN_PORT = 7420;
/** Multicast groups: for IPv4 within the site (RFC 2365), for IPv6 within the link (RFC 4291, transient). */
const GROUPS = { 4: '239.255.74.20', 6: 'ff12::7420' } as const;

/** An interface and an IP version for outgoing packets. */
export interface LanExit {
  readonly family: 4 | 6;
  /** For IPv4 the interface's address. For IPv6 its name, as in `::%eth0`. */
  readonly via: string;
}

/** Receives a packet. `reply` sends one back to its sender. */
export type PacketTaker = (packet: Buffer, reply: (packet: Buffer) => void) => void;

/** Receives packets sent to the groups. */
export class LanEar {
  readonly #sockets = new Map<4 | 6, Socket>();
  readonly #bound = new WeakSet<Socket>();
  readonly #joined = new Set<string>();
  readonly #onPacket: PacketTaker;
  readonly #onProblem: (problem: Error) => void;

  constructor(onPacket: PacketTaker, onProblem: (problem: Error) => void) {
    this.#onPacket = onPacket;
    this.#onProblem = onProblem;
  }

  /** Also listens on these interfaces from now on. */
  hear(exits: readonly LanExit[]): void {
    for (const { family, via } of exits) {
      const socket = this.#sockets.get(family) ?? this.#open(family);
      const join = (): void => {
        try {
          socket.addMembership(GROUPS[family], via);
          this.#joined.add(via);
        } catch (error) {
          // Linux keeps an IPv4 membership per interface, so the interface may already be in the group through another
          // address. The same applies to an interface that was unplugged and has returned.
          const isMember = hasCode(error, 'EADDRINUSE');
          if (!isMember && !this.#joined.has(via) && error instanceof Error) this.#onProblem(error);
        }
      };
      if (this.#bound.has(socket)) join();
      else socket.once('listening', join);
    }
  }

  close(): void {
    for (const socket of this.#sockets.values()) socket.close();
    this.#sockets.clear();
  }

  #open(family: 4 | 6): Socket {
    // Several daemons on one machine listen to the same group.
    const socket = createSocket({ type: `udp${family}`, reuseAddr: true, ipv6Only: family === 6 });
    this.#sockets.set(family, socket);
    socket.on('error', this.#onProblem);
    socket.on('listening', () => this.#bound.add(socket));
    socket.on('message', (packet, { address, port }) => {
      this.#onPacket(packet, (answer) => socket.send(answer, port, address, () => undefined));
    });
    socket.bind(LAN_PORT);
    socket.unref();
    return socket;
  }
}

/**
 * Sends a packet to the group through each exit, and receives answers for `answersMs`. Ignores errors, since packets
 * may get lost anyway.
 */
export async function sendToLan(
  exits: readonly LanExit[],
  packet: Buffer,
  answersMs = 0,
  onAnswer: (packet: Buffer) => void = () => undefined,
): Promise<void> {
  await Promise.all(exits.map((exit) => sendThrough(exit, packet, answersMs, onAnswer)));
}

function sendThrough(
  { family, via }: LanExit,
  packet: Buffer,
  answersMs: number,
  onAnswer: (packet: Buffer) => void,
): Promise<void> {
  return new Promise((resolve) => {
    const hears = answersMs > 0;
    const socket = createSocket({ type: `udp${family}`, reuseAddr: hears, ipv6Only: family === 6 });
    let over = false;
    const end = (): void => {
      if (over) return;
      over = true;
      socket.close(() => resolve());
    };
    socket.on('error', end);
    socket.on('message', onAnswer);
    // Answers must arrive at the port that the firewall has open. It does not recognise them as answers to a multicast.
    socket.bind(hears ? LAN_PORT : 0, () => {
      try {
        socket.setMulticastInterface(via);
      } catch {
        end();
        return;
      }
      const scope = family === 6 ? via.slice(via.indexOf('%')) : '';
      socket.send(packet, LAN_PORT, `${GROUPS[family]}${scope}`, () => {
        if (answersMs === 0) end();
        else setTimeout(end, answersMs);
      });
    });
  });
}
