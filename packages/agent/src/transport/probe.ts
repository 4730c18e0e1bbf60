/**
 * Tests the network path between two hosts. The asking host uses a temporary key and a new connection, so a test that
 * hangs never delays the cluster's own messages. Its real key signs the temporary key.
 */

import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { publicKeyFromRaw } from '@libp2p/crypto/keys';
import type { Connection, Stream } from '@libp2p/interface';
import { peerIdToKey } from '@n3x/core/join/base58';
import { nameSchema } from '@n3x/core/model/names';
import { z } from 'zod';
import { createIdentity, type Identity } from './identity.ts';
import { jsonExchange } from './json-exchange.ts';
import { PeerNode } from './node.ts';

export const PROBE_PROTOCOL = '/n3x/probe/1';

const LARGE_BYTES = 65_536;
/** Large enough to fill a jumbo frame, and small enough to cross a slow link in time. */
const PACKET_BYTES = 9_216;
const MESSAGE_BYTES_MAX = LARGE_BYTES + 8192;
/** Time limits in ms for a TCP connection attempt (allowing for one lost packet), and for one request. */
const KNOCK_MS = 2_000;
const EXCHANGE_MS = 4_000;
/** Time limit in ms for the large message, in addition to eight round trips. */
const LARGE_MS = 1_500;
/**
 * Time limit in ms for all probes of one `Prober`, so that one distant host cannot hold up the results of the others.
 */
const ALL_MS = 6_500;

const addresses = z.array(z.string().max(256)).max(16);
const requestSchema = z.object({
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
      commandFormats: z.tuple([z.int(), z.int()]),
      addresses,
    })
    .optional(),
});
/** A request. Its `peerId` is proven. */
export type ProbeRequest = z.infer<typeof requestSchema>;

const knockSchema = z.enum(['open', 'refused', 'silent']);
/** The result of a TCP connection attempt. */
export type Knock = z.infer<typeof knockSchema>;

const digest = z.string().max(64);
const answerSchema = z
  .object({
    /** Why the asking host is not a member, or could not join. */
    refusal: z.object({ code: z.string().max(64), message: z.string().max(512) }),
    name: nameSchema,
    nowMs: z.number(),
    /** Hashes of the machine id, the boot id and the data directory. */
    marks: z.object({ machine: digest, boot: digest, data: digest }),
    backupAtMs: z.number(),
    /** Addresses at which the answering host knows the key of the asking one. */
    knownAt: addresses,
    padding: z.string(),
    back: knockSchema,
  })
  .partial();
export type ProbeAnswer = z.infer<typeof answerSchema>;

/** The bytes that a host signs to prove that a temporary key belongs to it. */
function statement(temporary: string): Uint8Array {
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
export async function knock(targets: readonly string[]): Promise<{ result: Knock; open: string[] }> {
  const over = new AbortController();
  const timers = [setTimeout(() => setImmediate(() => over.abort()), KNOCK_MS)];
  const attempt = async (address: string): Promise<Knock> => {
    const socket = connect(endpointOf(address));
    try {
      await once(socket, 'connect', { signal: AbortSignal.any([over.signal]) });
      timers.push(setTimeout(() => over.abort(), 200));
      return 'open';
    } finally {
      socket.destroy();
    }
  };
  const failure = ({ code }: NodeJS.ErrnoException): Knock => (code === 'ECONNREFUSED' ? 'refused' : 'silent');
  const results = await Promise.all(targets.map((address) => attempt(address).catch(failure)));
  for (const timer of timers) clearTimeout(timer);
  const result = knockSchema.options.find((one) => results.includes(one)) ?? 'silent';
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
    const signed = statement(connection.remotePeer.toString());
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
export interface Probed {
  /** `stranger`: a host with another key answers. */
  readonly port: Knock | 'stranger';
  readonly hello?: ProbeAnswer;
  /** Lower bound for how far the other host's clock is ahead, in ms. Negative if it is behind. */
  readonly aheadMs?: number;
  /** Whether large packets get through. */
  readonly passesLarge?: boolean;
  /** The result of the other host's attempt to connect back to the asking host. */
  readonly back?: Knock | undefined;
  /** Set if the time ran out. */
  readonly isCutShort?: true;
}

/** The asking side. Call {@link stop} afterwards. */
export class Prober {
  readonly #node: PeerNode;
  readonly #request: Omit<ProbeRequest, 'type'>;
  readonly #open: Connection[] = [];
  readonly #over = pause(ALL_MS, undefined, { ref: false });

  private constructor(node: PeerNode, request: Omit<ProbeRequest, 'type'>) {
    this.#node = node;
    this.#request = request;
  }

  static async start({ peerId, privateKey }: Identity, join: ProbeRequest['join']): Promise<Prober> {
    const node = await PeerNode.start({ identity: await createIdentity(), listen: [], log: () => undefined });
    const signature = Buffer.from(await privateKey.sign(statement(node.peerId))).toString('hex');
    return new Prober(node, { peerId, signature, join });
  }

  /**
   * Tests the path to the host `peerId` at the addresses `targets`. Requests are sent only to a host that proves this
   * id. Without `onHello`, the test ends after the first answer.
   */
  probe(peerId: string, targets: readonly string[], onHello?: (hello: ProbeAnswer) => void): Promise<Probed> {
    const soFar: Probed = { port: 'silent', isCutShort: true };
    return Promise.race([this.#test(peerId, targets, soFar, onHello), this.#over.then(() => ({ ...soFar }))]);
  }

  async #test(
    peerId: string,
    targets: readonly string[],
    soFar: Probed,
    onHello?: (hello: ProbeAnswer) => void,
  ): Promise<Probed> {
    const { result: port, open } = await knock(targets);
    Object.assign(soFar, { port });
    const connections = await Promise.all(open.slice(0, 3).map((address) => this.#connect(address)));
    const [connection, ...spare] = connections.filter((one) => one?.remotePeer.toString() === peerId);
    if (connection === undefined) {
      return { port: connections.length > 0 && !connections.includes(undefined) ? 'stranger' : port };
    }
    for (const one of spare) one?.abort(new Error('no longer needed'));
    const beforeMs = Date.now();
    const hello = await this.#ask(connection, { type: 'hello' });
    if (hello?.nowMs === undefined) return hello === undefined ? { port } : { port, hello };
    const aheadMs = Math.max(0, hello.nowMs - Date.now()) + Math.min(0, hello.nowMs - beforeMs);
    if (onHello === undefined) return { port, hello, aheadMs };
    const largeMs = LARGE_MS + 4 * (Date.now() - beforeMs);
    Object.assign(soFar, { hello, aheadMs });
    onHello(hello);
    const back = (await this.#ask(connection, { type: 'back' }))?.back;
    if (back === undefined) return { port, hello, aheadMs };
    Object.assign(soFar, { back });
    // Test large packets last, because a lost one blocks the connection for all later data.
    const passes = async (bytes: number, limitMs: number) =>
      (await this.#ask(connection, { type: 'echo', padding: 'x'.repeat(bytes) }, limitMs))?.padding?.length === bytes;
    const found = { port, hello, aheadMs, back };
    // Allow extra time, because the probes of several hosts may share a slow link.
    if (!(await passes(PACKET_BYTES, Math.max(largeMs, EXCHANGE_MS)))) return { ...found, passesLarge: false };
    return (await passes(LARGE_BYTES, largeMs)) ? { ...found, passesLarge: true } : { ...found, isCutShort: true };
  }

  async #connect(address: string): Promise<Connection | undefined> {
    // The connection keeps listening to this signal, so no later timer may abort it.
    const late = new AbortController();
    const timer = setTimeout(() => late.abort(), EXCHANGE_MS);
    const connection = await this.#node.connectToAnyone(address, late.signal).catch(() => undefined);
    clearTimeout(timer);
    if (connection !== undefined) this.#open.push(connection);
    return connection;
  }

  async #ask(
    connection: Connection,
    what: Pick<ProbeRequest, 'type' | 'padding'>,
    limitMs = EXCHANGE_MS,
  ): Promise<ProbeAnswer | undefined> {
    const late = Promise.withResolvers<undefined>();
    const timer = setTimeout(() => late.resolve(undefined), limitMs);
    try {
      const asking = connection.newStream([PROBE_PROTOCOL]).then(async (stream) => {
        const exchange = jsonExchange(stream, MESSAGE_BYTES_MAX);
        exchange.send({ ...this.#request, ...what });
        return answerSchema.parse(await exchange.receive());
      });
      return await Promise.race([asking, late.promise]);
    } catch {
      // The missing answer is the result of the test.
      return undefined;
    } finally {
      clearTimeout(timer);
    }
  }

  async stop(): Promise<void> {
    for (const connection of this.#open) connection.abort(new Error('the probe is over'));
    await this.#node.stop();
  }
}
