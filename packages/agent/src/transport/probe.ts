/**
 * Tests the network path between two hosts. The asking host uses a temporary key and a new connection, so a test that
 * hangs never delays the cluster's own messages. Its real key signs the temporary key.
 */

import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { publicKeyFromRaw } from '@libp2p/crypto/keys';
import type { Connection, Stream } from '@libp2p/interface';
import { peerIdToKey } from '@n3x/core/join/peer-id';
import { nameSchema } from '@n3x/core/model/names';
import { z } from 'zod';
import { createIdentity, type Identity } from './identity.ts';
import { jsonExchange } from './json-exchange.ts';
import { PeerNode } from './node.ts';

export const PROBE_PROTOCOL = '/n3x/probe/1';

/** Size of the padding in the second, larger echo test. */
const LARGE_BYTES = 65_536;
/**
 * Size of the padding in the first echo test: large enough to fill a jumbo frame, and small enough to cross a slow link
 * in time.
 */
const PACKET_BYTES = 9_216;
const MESSAGE_BYTES_MAX = LARGE_BYTES + 8192;
/** Time limits in ms for a TCP connection attempt (allowing for one lost packet), and for one request. */
const CONNECT_MS = 2_000;
const EXCHANGE_MS = 4_000;
/**
 * Time limit in ms for the large message. The time that the hello took is added four times, which is eight round trips.
 */
const LARGE_MS = 1_500;
/**
 * Time limit in ms for all probes of one `Prober`, so that one distant host cannot hold up the results of the others.
 */
const TOTAL_MS = 6_500;

const addresses = z.array(z.string().max(256)).max(16);
const requestSchema = z.object({
  /** The real key of the asking host, which has made `signature` over the temporary one. */
  peerId: z.string().max(128),
  signature: z.string().regex(/^[0-9a-f]{128}$/),
  /** `hello` is answered immediately. `echo` returns the padding. `back` tries the port of the asking host. */
  type: z.enum(['hello', 'echo', 'back']),
  padding: z.string().optional(),
  /** Set by a host that is not a member yet. */
  join: z
    .object({
      tokenId: z.string().max(16),
      secret: z.string().max(32),
      name: nameSchema,
      /** The lowest and the highest format of log commands that the host can apply. */
      commandFormats: z.tuple([z.int(), z.int()]),
      addresses,
    })
    .optional(),
});
/** A request. Its `peerId` is proven. */
export type ProbeRequest = z.infer<typeof requestSchema>;

const portStateSchema = z.enum(['open', 'refused', 'silent']);
/** The result of a TCP connection attempt. `silent`: a timeout, or any failure other than a refusal. */
export type PortState = z.infer<typeof portStateSchema>;

const digest = z.string().max(64);
const answerSchema = z
  .object({
    /** Why the asking host is not a member, or could not join. */
    refusal: z.object({ code: z.string().max(64), message: z.string().max(512) }),
    name: nameSchema,
    /** The wall clock of the answering host. */
    nowMs: z.number(),
    /** Hashes of the machine id, the boot id and the data directory. */
    marks: z.object({ machine: digest, boot: digest, data: digest }),
    /** When the answering host last made a backup of the cluster. */
    backupAtMs: z.number(),
    /** Addresses at which the answering host knows the key of the asking one. */
    knownAt: addresses,
    padding: z.string(),
    /** The result of connecting back to the asking host. */
    back: portStateSchema,
  })
  .partial();
export type ProbeAnswer = z.infer<typeof answerSchema>;

/** The bytes that a host signs to prove that a temporary key belongs to it. */
function bytesToSign(temporary: string): Uint8Array {
  return Buffer.from(`n3x probes with the key ${temporary}`);
}

/** Host and port of a TCP multiaddr. */
export function endpointOf(address: string): { host: string; port: number } {
  const [, , host = '', , port] = address.split('/');
  return { host, port: Number(port) };
}

/**
 * Tries a TCP connection to all addresses at once. Returns the best result and the addresses that accepted. After the
 * first success, the others get another 200 ms.
 */
export async function tryConnect(targets: readonly string[]): Promise<{ result: PortState; open: string[] }> {
  const giveUp = new AbortController();
  const timers = [setTimeout(() => setImmediate(() => giveUp.abort()), CONNECT_MS)];
  const attempt = async (address: string): Promise<PortState> => {
    const socket = connect(endpointOf(address));
    try {
      await once(socket, 'connect', { signal: AbortSignal.any([giveUp.signal]) });
      timers.push(setTimeout(() => giveUp.abort(), 200));
      return 'open';
    } finally {
      socket.destroy();
    }
  };
  const failure = ({ code }: NodeJS.ErrnoException): PortState => (code === 'ECONNREFUSED' ? 'refused' : 'silent');
  const results = await Promise.all(targets.map((address) => attempt(address).catch(failure)));
  for (const timer of timers) clearTimeout(timer);
  // The schema lists the results from best to worst.
  const result = portStateSchema.options.find((one) => results.includes(one)) ?? 'silent';
  return { result, open: targets.filter((_, at) => results[at] === 'open') };
}

/** Answers the request on a stream. Rejects if it is malformed, late or not signed. */
export async function answerProbe(
  stream: Stream,
  connection: Connection,
  answer: (request: ProbeRequest) => Promise<ProbeAnswer>,
): Promise<void> {
  const exchange = jsonExchange(stream, MESSAGE_BYTES_MAX);
  const timer = setTimeout(() => exchange.abort(new Error('the probe took too long')), 2 * EXCHANGE_MS);
  try {
    const request = requestSchema.parse(await exchange.receive());
    const key = peerIdToKey(request.peerId);
    const signed = bytesToSign(connection.remotePeer.toString());
    if (key === undefined || !(await publicKeyFromRaw(key).verify(signed, Buffer.from(request.signature, 'hex')))) {
      throw new Error('the probe has a wrong signature');
    }
    exchange.send(await answer(request));
    await exchange.close();
  } finally {
    clearTimeout(timer);
  }
}

/** What a host found out about another one. Fields are absent if the test did not get that far. */
export interface ProbeResult {
  /** The result of connecting to its port. `stranger`: a host with another key answers. */
  readonly port: PortState | 'stranger';
  readonly hello?: ProbeAnswer;
  /** Lower bound for how far the other host's clock is ahead, in ms. Negative if it is behind. */
  readonly aheadMs?: number;
  /** Whether large packets get through. */
  readonly passesLarge?: boolean;
  /** The result of the other host's attempt to connect back to the asking host. */
  readonly back?: PortState | undefined;
  /** Set if the time ran out. */
  readonly isCutShort?: true;
}

/** The asking side. Call {@link stop} afterwards. */
export class Prober {
  readonly #node: PeerNode;
  readonly #request: Omit<ProbeRequest, 'type'>;
  readonly #connections: Connection[] = [];
  readonly #timeUp = pause(TOTAL_MS, undefined, { ref: false });

  private constructor(node: PeerNode, request: Omit<ProbeRequest, 'type'>) {
    this.#node = node;
    this.#request = request;
  }

  static async start({ peerId, privateKey }: Identity, join: ProbeRequest['join']): Promise<Prober> {
    const node = await PeerNode.start({ identity: await createIdentity(), listen: [], log: () => undefined });
    const signature = Buffer.from(await privateKey.sign(bytesToSign(node.peerId))).toString('hex');
    return new Prober(node, { peerId, signature, join });
  }

  /**
   * Tests the path to the host `peerId` at the addresses `targets`. Requests are sent only to a host that proves this
   * id. Without `onHello`, the test ends after the first answer.
   */
  probe(peerId: string, targets: readonly string[], onHello?: (hello: ProbeAnswer) => void): Promise<ProbeResult> {
    const soFar: ProbeResult = { port: 'silent', isCutShort: true };
    return Promise.race([this.#test(peerId, targets, soFar, onHello), this.#timeUp.then(() => ({ ...soFar }))]);
  }

  /** Runs the steps of a test. It also writes each finding into `soFar`, which is the result if time runs out. */
  async #test(
    peerId: string,
    targets: readonly string[],
    soFar: ProbeResult,
    onHello?: (hello: ProbeAnswer) => void,
  ): Promise<ProbeResult> {
    const { result: port, open } = await tryConnect(targets);
    Object.assign(soFar, { port });
    const connections = await Promise.all(open.slice(0, 3).map((address) => this.#connect(address)));
    const [connection, ...spare] = connections.filter((one) => one?.remotePeer.toString() === peerId);
    if (connection === undefined) {
      // If every handshake succeeded but none proved the expected key, another host has these addresses.
      return { port: connections.length > 0 && !connections.includes(undefined) ? 'stranger' : port };
    }
    for (const one of spare) one?.abort(new Error('no longer needed'));
    const beforeMs = Date.now();
    const hello = await this.#ask(connection, { type: 'hello' });
    if (hello?.nowMs === undefined) return hello === undefined ? { port } : { port, hello };
    // The peer read its clock between `beforeMs` and now, so only a reading outside that span proves a difference.
    const aheadMs = Math.max(0, hello.nowMs - Date.now()) + Math.min(0, hello.nowMs - beforeMs);
    if (onHello === undefined) return { port, hello, aheadMs };
    const largeMs = LARGE_MS + 4 * (Date.now() - beforeMs);
    Object.assign(soFar, { hello, aheadMs });
    onHello(hello);
    const reverseProbe = (await this.#ask(connection, { type: 'back' }))?.back;
    if (reverseProbe === undefined) return { port, hello, aheadMs };
    Object.assign(soFar, { back: reverseProbe });
    // Test large packets last, because a lost one blocks the connection for all later data.
    const isEchoed = async (bytes: number, limitMs: number) =>
      (await this.#ask(connection, { type: 'echo', padding: 'x'.repeat(bytes) }, limitMs))?.padding?.length === bytes;
    const found = { port, hello, aheadMs, back: reverseProbe };
    // Allow extra time, because the probes of several hosts may share a slow link.
    if (!(await isEchoed(PACKET_BYTES, Math.max(largeMs, EXCHANGE_MS)))) return { ...found, passesLarge: false };
    return (await isEchoed(LARGE_BYTES, largeMs)) ? { ...found, passesLarge: true } : { ...found, isCutShort: true };
  }

  async #connect(address: string): Promise<Connection | undefined> {
    // The connection keeps listening to this signal, so no later timer may abort it.
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), EXCHANGE_MS);
    const connection = await this.#node.connectToAnyone(address, timeout.signal).catch(() => undefined);
    clearTimeout(timer);
    if (connection !== undefined) this.#connections.push(connection);
    return connection;
  }

  async #ask(
    connection: Connection,
    what: Pick<ProbeRequest, 'type' | 'padding'>,
    limitMs = EXCHANGE_MS,
  ): Promise<ProbeAnswer | undefined> {
    const timeout = Promise.withResolvers<undefined>();
    const timer = setTimeout(() => timeout.resolve(undefined), limitMs);
    try {
      const asking = connection.newStream([PROBE_PROTOCOL]).then(async (stream) => {
        const exchange = jsonExchange(stream, MESSAGE_BYTES_MAX);
        exchange.send({ ...this.#request, ...what });
        return answerSchema.parse(await exchange.receive());
      });
      return await Promise.race([asking, timeout.promise]);
    } catch {
      // The missing answer is the result of the test.
      return undefined;
    } finally {
      clearTimeout(timer);
    }
  }

  async stop(): Promise<void> {
    for (const connection of this.#connections) connection.abort(new Error('the probe is over'));
    await this.#node.stop();
  }
}
