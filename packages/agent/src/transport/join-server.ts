/** The member's side of joining. Non-members may open this protocol. */
import { createHash } from 'node:crypto';
import type { Connection, Stream } from '@libp2p/interface';
import { ERROR_CODES, type ErrorBody, N3xError } from '@n3x/core/base/errors';
import { WireError } from '@n3x/core/wire/wire-error';
import type { ZodError } from 'zod';
import { RateLimit } from '../base/rate-limit.ts';
import { asError, errorText } from './error-text.ts';
import { type Answered, JOIN_VERSION, type JoinProtocol, joinVersionSchema } from './join-messages.ts';
import { jsonExchange } from './json-exchange.ts';
import type { Log, PeerNode } from './node.ts';

export interface JoinServerOptions<Request, Answer> {
  readonly protocol: JoinProtocol<Request, Answer>;
  readonly node: PeerNode;
  readonly log: Log;
  /**
   * Decides about a request. An {@link N3xError} reaches the joining host unchanged, and any other error as
   * `N3X_INTERNAL`.
   */
  handle(request: Request, peerId: string): Promise<Answered<Answer>>;
  /** Maximum number of joins from one address within `windowMs`. */
  readonly maxPerWindow?: number;
  readonly windowMs?: number;
  /** Time limit in ms for the request to arrive. */
  readonly requestMs?: number;
  /** Time limit in ms for `handle` to decide. */
  readonly answerMs?: number;
}

/** SHA-256 of a token's secret (the bytes, not the hex digits), in hex. The cluster stores only this. */
export function hashTokenSecret(secret: string): string {
  return createHash('sha256').update(Buffer.from(secret, 'hex')).digest('hex');
}

/** The refusal of a request that does not match its schema. */
export function invalidRequest({ issues: [issue] }: ZodError): ErrorBody {
  const message = `the join request is invalid: ${issue?.path.join('.') ?? ''} ${issue?.message ?? ''}`;
  return { code: ERROR_CODES.invalid, message };
}

/** Answers joining hosts, from {@link start} to {@link stop}. */
export class JoinServer<Request, Answer extends { readonly ok: true }> {
  readonly #options: JoinServerOptions<Request, Answer>;
  readonly #limit: RateLimit;

  constructor(options: JoinServerOptions<Request, Answer>) {
    this.#options = options;
    this.#limit = new RateLimit(options.maxPerWindow ?? 30, options.windowMs ?? 10_000);
  }

  /** Allows non-members to connect, so that they can join. */
  async start(): Promise<void> {
    const { node, log } = this.#options;
    await node.serve(
      this.#options.protocol.name,
      (stream, connection) => {
        this.#serve(stream, connection).catch((error: unknown) => {
          log('warn', 'join.failed', { peerId: connection.remotePeer.toString(), problem: errorText(error) });
          stream.abort(asError(error));
        });
      },
      { maxInboundStreams: 4, maxOutboundStreams: 4 },
    );
    node.allowNonMembers(true);
  }

  async stop(): Promise<void> {
    this.#options.node.allowNonMembers(false);
    await this.#options.node.unserve(this.#options.protocol.name);
  }

  async #serve(stream: Stream, connection: Connection): Promise<void> {
    const { log, requestMs = 5_000 } = this.#options;
    const exchange = jsonExchange(stream, this.#options.protocol.maxBytes);
    const peerId = connection.remotePeer.toString();
    const timer = setTimeout(() => exchange.abort(new Error('no request in time')), requestMs);
    let request: unknown;
    try {
      request = await exchange.receive();
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      log('warn', 'transport.streamRefused', { peerId, reason: error.reason, message: error.message });
      return;
    } finally {
      clearTimeout(timer);
    }
    const response = await this.#answer(request, connection);
    if (!response.ok)
      log('warn', 'join.refused', { peerId, code: response.error.code, message: response.error.message });
    else if ('hostId' in response) log('info', 'join.accepted', { peerId, hostId: Number(response.hostId) });
    exchange.send(response);
    await exchange.close();
  }

  async #answer(request: unknown, connection: Connection): Promise<Answered<Answer>> {
    const remoteIp = connection.remoteAddr.getComponents()[0]?.value ?? '';
    if (!this.#limit.take(remoteIp, performance.now())) {
      return refusal(ERROR_CODES.overloaded, 'too many join requests from this address; try again later');
    }
    const version = joinVersionSchema.safeParse(request);
    if (version.success && version.data.version !== JOIN_VERSION) {
      const theirs = version.data.version;
      return refusal(ERROR_CODES.version, `the host uses join version ${theirs}, but this member uses ${JOIN_VERSION}`);
    }
    const parsed = this.#options.protocol.request.safeParse(request);
    if (!parsed.success) return { ok: false, error: invalidRequest(parsed.error) };
    return await this.#decide(parsed.data, connection.remotePeer.toString());
  }

  async #decide(request: Request, peerId: string): Promise<Answered<Answer>> {
    const { handle, log, answerMs = 10_000 } = this.#options;
    const timeout = Promise.withResolvers<Answered<Answer>>();
    const timer = setTimeout(
      () => timeout.resolve(refusal(ERROR_CODES.timeout, 'the cluster did not decide in time; try again')),
      answerMs,
    ).unref();
    try {
      return await Promise.race([handle(request, peerId), timeout.promise]);
    } catch (error) {
      if (error instanceof N3xError) return { ok: false, error: error.toBody() };
      log('error', 'join.handlerFailed', { peerId, problem: errorText(error) });
      return refusal(ERROR_CODES.internal, 'internal error of the member: see its log');
    } finally {
      clearTimeout(timer);
    }
  }
}

function refusal(code: ErrorBody['code'], message: string): Answered<never> {
  return { ok: false, error: { code, message } };
}
