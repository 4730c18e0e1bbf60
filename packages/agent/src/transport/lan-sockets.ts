/** Multicast on the machine's networks, with IPv4 and IPv6. */

import { createSocket, type Socket } from 'node:dgram';
import { hasCode } from '../base/files.ts';

/** The UDP port. It has the same number as n3xd's default TCP port. */
export const LAN_PORT = 7420;
/** Multicast groups: for IPv4 within the site (RFC 2365), for IPv6 within the link (RFC 4291, transient). */
const GROUPS = { 4: '239.255.74.20', 6: 'ff12::7420' } as const;

/** An interface and an IP version on which multicast packets are sent and received. */
export interface LanExit {
  readonly family: 4 | 6;
  /** For IPv4 the interface's address. For IPv6 its name, as in `::%eth0`. */
  readonly via: string;
}

/** Receives a packet. `reply` sends one back to its sender. */
export type PacketHandler = (packet: Buffer, reply: (packet: Buffer) => void) => void;

/** Listens for packets to the multicast groups, with one socket for each IP version. */
export class LanEar {
  readonly #sockets = new Map<4 | 6, Socket>();
  readonly #bound = new WeakSet<Socket>();
  /** The interfaces (`via`) on which the group has been joined at some time. */
  readonly #joined = new Set<string>();
  readonly #onPacket: PacketHandler;
  readonly #onProblem: (problem: Error) => void;

  constructor(onPacket: PacketHandler, onProblem: (problem: Error) => void) {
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
    const expectsAnswers = answersMs > 0;
    const socket = createSocket({ type: `udp${family}`, reuseAddr: expectsAnswers, ipv6Only: family === 6 });
    let isClosed = false;
    const end = (): void => {
      if (isClosed) return;
      isClosed = true;
      socket.close(() => resolve());
    };
    socket.on('error', end);
    socket.on('message', onAnswer);
    // Answers must arrive at the port that the firewall has open, because the firewall does not recognise them as
    // answers to a multicast.
    socket.bind(expectsAnswers ? LAN_PORT : 0, () => {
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
