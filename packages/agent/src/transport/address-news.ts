/**
 * Gossips changes of members' addresses (news) outside the log. The log cannot carry them: after such a change, the
 * hosts may not find each other, and so have no quorum.
 *
 * Each host numbers its own address changes, and passes on any news with a higher number than it knew. If a host hears
 * wrong addresses for itself under its own number or a higher one, as after a restart, it sends its true addresses with
 * the next higher number.
 */
import type { Connection, Stream } from '@libp2p/interface';
import { z } from 'zod';
import { errorText } from './error-text.ts';
import { ask, jsonExchange } from './json-exchange.ts';
import type { Log, PeerNode } from './node.ts';

/** Protocol for news of addresses. */
export const ADDRESS_PROTOCOL = '/n3x/addresses/1';

/** Maximum number of hosts in one message and of addresses per host, and the maximum length of a message in bytes. */
const MAX_HOSTS = 64;
const MAX_ADDRESSES = 16;
const MAX_BYTES = 256 * 1024;
/** Time limit for an exchange in ms, and number of attempts. */
const EXCHANGE_MS = 5_000;
const ATTEMPTS = 4;

const newsSchema = z.object({
  hosts: z
    .array(
      z.object({
        peerId: z.string().min(1).max(128),
        change: z.int().min(1),
        addresses: z.array(z.string().max(256)).max(MAX_ADDRESSES),
      }),
    )
    .max(MAX_HOSTS),
});

/** The addresses of one host, and how often they have changed. */
type HostNews = z.infer<typeof newsSchema>['hosts'][number];

/** The parts of the transport that this needs. */
export interface AddressNewsOptions {
  readonly node: PeerNode;
  readonly log: Log;
  /** Whether this peer id belongs to another member. */
  isMember(peerId: string): boolean;
  /** The addresses of a member according to the cluster's state. */
  addressesInState(peerId: string): readonly string[] | undefined;
  /** The members that need news about these hosts. */
  recipients(about: readonly string[]): readonly string[];
  /** A member's addresses have changed. */
  onNews(peerId: string): void;
}

/** The news known to one member. */
export class AddressNews {
  readonly #options: AddressNewsOptions;
  readonly #known = new Map<string, HostNews>();
  #own: Omit<HostNews, 'peerId'> = { change: 1, addresses: [] };

  constructor(options: AddressNewsOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const limits = { maxInboundStreams: 4, maxOutboundStreams: 4 };
    await this.#options.node.serve(ADDRESS_PROTOCOL, (stream, connection) => this.#serve(stream, connection), limits);
  }

  async stop(): Promise<void> {
    await this.#options.node.unserve(ADDRESS_PROTOCOL);
  }

  /** Sets the current addresses of this host. */
  announce(addresses: readonly string[]): void {
    if (same(addresses, this.#own.addresses)) return;
    this.#own = { ...this.#own, change: this.#own.change + 1, addresses: [...addresses] };
    this.#tellAll();
  }

  /** The latest known addresses of a member. Empty when the cluster's state already has them. */
  addressesOf(peerId: string): readonly string[] {
    return this.#known.get(peerId)?.addresses ?? [];
  }

  /** Drops news that the cluster's state already has, and news about former members. */
  forgetOld(): void {
    for (const [peerId, { addresses }] of this.#known) {
      const inState = this.#options.addressesInState(peerId);
      if (inState === undefined || same(inState, addresses)) this.#known.delete(peerId);
    }
  }

  /**
   * Call it when a connection with a member opens. The side with the lower peer id starts an exchange, and both learn
   * the other's news.
   */
  met(peerId: string): void {
    if (this.#options.node.peerId < peerId) void this.#tell(peerId);
  }

  /**
   * Adds addresses of a member that did not come from its own news. They may be wrong: only the key of the peer that
   * answers there proves them.
   */
  addHints(peerId: string, addresses: readonly string[]): void {
    const { isMember, onNews } = this.#options;
    if (!isMember(peerId)) return;
    // The information may be outdated, so keep the known addresses too. It does not count as a change, so the peer's
    // own news replaces it.
    const known = this.#known.get(peerId);
    const all = [...new Set([...addresses, ...(known?.addresses ?? [])])].slice(0, MAX_ADDRESSES);
    if (known !== undefined && same(all, known.addresses)) return;
    this.#known.set(peerId, { peerId, change: known?.change ?? 1, addresses: all });
    onNews(peerId);
  }

  #tellAll(about = [this.#options.node.peerId], except?: string): void {
    for (const peerId of this.#options.recipients(about)) if (peerId !== except) void this.#tell(peerId);
  }

  async #tell(peerId: string): Promise<void> {
    // A connection may be just closing, while another one with the same peer works.
    const refused = new Set<Connection>();
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const connection = this.#options.node.connections(peerId).find((one) => !refused.has(one));
      // The next connection will bring the news.
      if (connection === undefined) return;
      const outcome = await this.#exchange(connection, peerId);
      if (outcome === 'told') return;
      if (outcome === 'refused') refused.add(connection);
    }
  }

  async #exchange(connection: Connection, peerId: string): Promise<'told' | 'late' | 'refused'> {
    const signal = AbortSignal.timeout(EXCHANGE_MS);
    try {
      const answer = await ask(connection, ADDRESS_PROTOCOL, this.#message(), MAX_BYTES, signal);
      this.#receiveNews(answer, peerId);
      return 'told';
    } catch (error) {
      this.#options.log('debug', 'transport.addressesNotTold', { peerId, problem: errorText(error) });
      // A build without this protocol refuses it immediately, and always will.
      return signal.aborted ? 'late' : 'refused';
    }
  }

  #serve(stream: Stream, connection: Connection): void {
    const peerId = connection.remotePeer.toString();
    if (!this.#options.isMember(peerId)) {
      stream.abort(new Error('only members may open this protocol'));
      return;
    }
    const exchange = jsonExchange(stream, MAX_BYTES);
    const timer = setTimeout(() => exchange.abort(new Error('no message in time')), EXCHANGE_MS);
    const answer = async (): Promise<void> => {
      const message = await exchange.receive();
      exchange.send(this.#message());
      await exchange.close();
      this.#receiveNews(message, peerId);
    };
    answer()
      .catch((error: unknown) => {
        this.#options.log('debug', 'transport.addressesNotHeard', { peerId, problem: errorText(error) });
      })
      .finally(() => clearTimeout(timer));
  }

  #message(): z.infer<typeof newsSchema> {
    const own = this.#own.addresses.length === 0 ? [] : [{ peerId: this.#options.node.peerId, ...this.#own }];
    return { hosts: [...own, ...[...this.#known.values()].slice(1 - MAX_HOSTS)] };
  }

  /** Stores the news in a message and passes it on, and corrects wrong news about this host. */
  #receiveNews(message: unknown, from: string): void {
    const parsed = newsSchema.safeParse(message);
    if (!parsed.success) {
      this.#options.log('warn', 'transport.addressesRefused', { peerId: from });
      return;
    }
    const moved: string[] = [];
    let corrected = false;
    for (const news of parsed.data.hosts) {
      if (news.peerId === this.#options.node.peerId) {
        if (news.change < this.#own.change) continue;
        const isCorrect = same(news.addresses, this.#own.addresses);
        this.#own = { ...this.#own, change: isCorrect ? news.change : news.change + 1 };
        corrected ||= !isCorrect;
      } else if (this.#options.isMember(news.peerId) && this.#isNew(news)) {
        this.#known.delete(news.peerId);
        this.#known.set(news.peerId, news);
        this.#options.log('info', 'transport.addressesChanged', { ...news, from });
        this.#options.onNews(news.peerId);
        moved.push(news.peerId);
      }
    }
    this.forgetOld();
    if (corrected) this.#tellAll();
    else if (moved.length > 0) this.#tellAll(moved, from);
  }

  #isNew(news: HostNews): boolean {
    const known = this.#known.get(news.peerId);
    if (known !== undefined) return news.change > known.change;
    const inState = this.#options.addressesInState(news.peerId);
    return inState === undefined || !same(inState, news.addresses);
  }
}

function same(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((address, index) => address === b[index]);
}
