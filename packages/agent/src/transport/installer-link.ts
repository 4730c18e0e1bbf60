/**
 * Both sides of the two protocols between an installer, which runs on a machine that has booted from the network, and
 * its boot server. One carries the installer's reports, the other copies from the server's Nix store. The Noise
 * handshake of the connection proves both keys.
 */

import { createHash } from 'node:crypto';
import type { Duplex } from 'node:stream';
import type { Connection, Stream } from '@libp2p/interface';
import {
  type InstallerAnswer,
  type InstallerReport,
  installerAnswerSchema,
  installerReportSchema,
} from '@n3x/core/host/netboot/messages';
import { abortUnanswered } from '../base/waiting.ts';
import { asError } from './error-text.ts';
import { jsonExchange } from './json-exchange.ts';
import type { PeerNode } from './node.ts';
import { StreamDuplex } from './stream-duplex.ts';

const REPORT_PROTOCOL = '/n3x/installer/1';
const STORE_PROTOCOL = '/n3x/installer-store/1';
/**
 * Maximum size of a message in bytes: from a machine that is not accepted, and in an exchange with an accepted one,
 * whose answer carries files.
 */
const REPORT_BYTES = 32_768;
const ANSWER_BYTES = 1_048_576;
const EXCHANGE_MS = 20_000;
/** Crockford's base 32, which has no letters that look like digits. */
const DIGITS = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';

/** The short form of a key, such as `7KQM-4TXD`. */
export function codeOfKey(peerId: string): string {
  const code = [...createHash('sha256').update(peerId).digest().subarray(0, 8)]
    .map((byte) => DIGITS[byte % 32])
    .join('');
  return `${code.slice(0, 4)}-${code.slice(4)}`;
}

/** The side of a boot server. */
export interface InstallerHandler {
  /** Whether the machine with this key has been accepted for installation. */
  isAccepted(peerId: string): boolean;
  answer(report: InstallerReport, peerId: string, address: string): Promise<InstallerAnswer>;
  /** Gets a stream of an accepted key, for `nix/store-exchange.ts`. */
  serveStore(duplex: Duplex, peerId: string): void;
}

async function answer(desk: InstallerHandler, stream: Stream, { remotePeer, remoteAddr }: Connection): Promise<void> {
  const peerId = remotePeer.toString();
  const exchange = jsonExchange(stream, desk.isAccepted(peerId) ? ANSWER_BYTES : REPORT_BYTES);
  using _timer = setTimeout(() => exchange.abort(new Error('no report in time')), EXCHANGE_MS);
  const report = installerReportSchema.parse(await exchange.receive());
  exchange.send(await desk.answer(report, peerId, remoteAddr.getComponents()[0]?.value ?? ''));
  await exchange.close();
}

/** Starts to answer installers. Returns a function that stops it. */
export async function serveInstallers(node: PeerNode, desk: InstallerHandler): Promise<() => Promise<void>> {
  const limits = { maxInboundStreams: 4, maxOutboundStreams: 4 };
  // Accepted machines may connect without the limits that apply to other non-members.
  node.expect((peerId) => desk.isAccepted(peerId));
  await node.serve(
    REPORT_PROTOCOL,
    // An error is not logged, because a non-member must not fill the journal. The installer shows it, and asks again.
    (stream, connection) =>
      void answer(desk, stream, connection).catch((error: unknown) => stream.abort(asError(error))),
    limits,
  );
  await node.serve(
    STORE_PROTOCOL,
    (stream, { remotePeer }) => {
      if (desk.isAccepted(remotePeer.toString())) desk.serveStore(new StreamDuplex(stream), remotePeer.toString());
      else stream.abort(new Error('this machine is not accepted'));
    },
    limits,
  );
  return async () => {
    node.expect(() => false);
    for (const protocol of [REPORT_PROTOCOL, STORE_PROTOCOL]) await node.unserve(protocol);
  };
}

/** An installer's client for one boot server. Its methods reject when the server with that key does not answer. */
export class BootServerLink {
  readonly name: string;
  readonly #node: PeerNode;
  readonly #addresses: readonly string[];

  /** `name` is the server's peer id. */
  constructor(node: PeerNode, name: string, addresses: readonly string[]) {
    this.#node = node;
    this.name = name;
    this.#addresses = addresses;
  }

  async report(report: InstallerReport): Promise<InstallerAnswer> {
    const exchange = jsonExchange(await this.#open(REPORT_PROTOCOL), ANSWER_BYTES);
    using _timer = abortUnanswered(exchange, EXCHANGE_MS);
    exchange.send(report);
    const answered = installerAnswerSchema.parse(await exchange.receive());
    await exchange.close();
    return answered;
  }

  /** Opens a stream to the server's Nix store. */
  async open(): Promise<Duplex> {
    return new StreamDuplex(await this.#open(STORE_PROTOCOL));
  }

  /**
   * Closes the connections to the server, because it accepts only a few non-members at a time. A connection with a
   * running copy stays open: the copy may be what delays the reports, and it has its own time limit.
   */
  hangUp(): void {
    for (const connection of this.#node.connections(this.name)) {
      const isCopying = connection.streams.some(({ protocol }) => protocol === STORE_PROTOCOL);
      if (!isCopying) connection.abort(new Error('no longer needed'));
    }
  }

  async #open(protocol: string): Promise<Stream> {
    // The connection keeps listening to this signal, so no later timer may abort it.
    const timeout = new AbortController();
    using _timer = abortUnanswered(timeout, EXCHANGE_MS);
    const connection = await this.#node.connect(this.name, this.#addresses, timeout.signal);
    if (connection.remotePeer.toString() !== this.name) throw new Error('another key answers');
    return await connection.newStream([protocol], { signal: timeout.signal });
  }
}
