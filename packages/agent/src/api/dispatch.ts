/**
 * Takes a request from its path to its answer: route, admission, body, handler. A step waits only if it has to, because
 * promises are a large part of the cost of a short request.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { describeError } from '@n3x/core/base/errors';
import findMyWay from 'find-my-way';
import { knownCaller } from '../access/authenticator.ts';
import type { Caller } from '../access/caller.ts';
import { refuseEmbedding } from '../http/cross-site.ts';
import { asksForFile } from '../http/page-request.ts';
import { type Admission, isStream } from './admission.ts';
import { type ApiRequest, JSON_TYPE, Reply } from './calls/exchange.ts';
import { announcesTooMuch, hasJsonBody, readJsonBody } from './calls/json-body.ts';
import { errorAnswer, UnusableRequest } from './calls/problems.ts';
import { errorFor } from './calls/unknown-object.ts';
import { type Endpoint, endpoints, type RouterContext, unknownRoute } from './router.ts';

/** Maximum length of a name in a path. */
const PARAMETER_LENGTH_MAX = 1024;

/** A request in progress, with its reply and its route. */
interface ActiveRequest extends ApiRequest {
  readonly reply: Reply;
  /** Undefined for an unknown path. */
  readonly endpoint: Endpoint | undefined;
  /** Time of its arrival on the monotonic clock, in ms. */
  readonly arrivedMs: number;
}

/** Answers the requests of one server. */
export class Dispatcher {
  readonly #context: RouterContext;
  readonly #admission: Admission;
  /** Requests whose client waits for the status 100 before it sends the body. */
  readonly #awaitingContinue = new WeakSet<IncomingMessage>();
  readonly #router = findMyWay({
    maxParamLength: PARAMETER_LENGTH_MAX,
    defaultRoute: (raw, response) => {
      if (this.#admission.isRemote(raw) && asksForFile(raw)) void this.#answerFile(activeRequest(raw, response));
      else this.#begin(activeRequest(raw, response));
    },
    onBadUrl: (_path, _raw, response) =>
      this.#refusePath(response, 400, 'the path is not a valid URL path: check its percent signs'),
    onMaxParamLength: (path, _raw, response) =>
      this.#refusePath(response, 414, `'${path}' is exceeding the max param length`),
  });

  constructor(context: RouterContext, admission: Admission) {
    this.#context = context;
    this.#admission = admission;
    for (const endpoint of endpoints(context)) {
      const { method, path } = endpoint.route;
      this.#router.on(method === 'GET' ? ['GET', 'HEAD'] : method, path, (raw, response, params, _store, query) =>
        this.#begin(activeRequest(raw, response, endpoint, params, query)),
      );
    }
  }

  /** Answers a request. Never throws. */
  take(request: IncomingMessage, response: ServerResponse): void {
    this.#router.lookup(request, response);
  }

  /** Answers a request with `expect: 100-continue`. Asks for its body only after it is admitted. */
  dispatchExpectingContinue(request: IncomingMessage, response: ServerResponse): void {
    this.#awaitingContinue.add(request);
    this.take(request, response);
  }

  #begin(active: ActiveRequest): void {
    try {
      const caller = this.#admission.enter(active.raw, active.endpoint?.route, active.reply.raw);
      if (caller instanceof Promise) void this.#readAfterAuthentication(active, caller);
      else this.#read(active, caller);
    } catch (error) {
      this.#fail(active, error);
    }
  }

  async #readAfterAuthentication(active: ActiveRequest, caller: Promise<Caller>): Promise<void> {
    try {
      this.#read(active, await caller);
    } catch (error) {
      this.#fail(active, error);
    }
  }

  /** Sets the headers that depend on the caller and the route, reads the body if there is one, and then answers. */
  #read(active: ActiveRequest, caller: Caller): void {
    const { backend } = this.#context;
    const { raw, reply } = active;
    const route = active.endpoint?.route;
    const { identity } = caller.arrival;
    // An unauthenticated client gets one answer.
    if (identity === 'nobody') reply.header('connection', 'close');
    else if (route !== undefined) backend.spans?.begin(reply.raw, route, caller.name, active.arrivedMs);
    const key =
      typeof identity === 'object' && 'key' in identity ? backend.state()?.table('key').get(identity.key) : undefined;
    // This header lets clients warn before a key expires. A login needs no warning, because each use renews it.
    if (key?.type === 'machine') reply.raw.setHeader('n3x-key-expires', new Date(key.expiresAtMs).toISOString());
    // Otherwise nginx holds lines back until its buffer is full.
    if (isStream(route)) reply.raw.setHeader('x-accel-buffering', 'no');
    const hasBody = hasJsonBody(raw, route);
    if (this.#awaitingContinue.has(raw) && !announcesTooMuch(raw)) reply.raw.writeContinue();
    if (!hasBody) {
      this.#answer(active);
      return;
    }
    readJsonBody(
      raw,
      route,
      (body) => {
        active.body = body;
        this.#answer(active);
      },
      (error) => {
        // The client may send more of the body.
        reply.header('connection', 'close');
        this.#fail(active, error);
      },
    );
  }

  #answer(active: ActiveRequest): void {
    const answering = active.endpoint?.answer(active, active.reply) ?? this.#answerUnknown(active);
    answering.then(
      () => this.#recordMetrics(active),
      (error: unknown) => this.#fail(active, error),
    );
  }

  async #answerUnknown({ raw, reply }: ActiveRequest): Promise<void> {
    const { error, allow } = unknownRoute(raw.method ?? '', raw.url ?? '');
    const { status, body } = errorAnswer(error, this.#context.journal, 'request');
    if (allow !== null) reply.header('allow', allow);
    reply.send(allow === null ? status : 405, JSON_TYPE, JSON.stringify(body));
  }

  /** Answers the request of a browser for a file of the web UI. It needs no key. */
  async #answerFile(active: ActiveRequest): Promise<void> {
    const { raw, reply } = active;
    try {
      this.#admission.checkBeforeAuthentication(raw, undefined, reply.raw, refuseEmbedding);
      // Close the connection afterwards: it still counts as unauthenticated, and that time limit would cut a later
      // answer on it.
      reply.raw.setHeader('connection', 'close');
      await (await import('./web-page.ts')).answerFile(raw, reply.raw);
    } catch (error) {
      this.#sendError(active, error);
    }
  }

  #refusePath(response: ServerResponse, status: number, message: string): void {
    const { body } = errorAnswer(new UnusableRequest(status, message), this.#context.journal, 'request');
    new Reply(response).header('connection', 'close').send(status, JSON_TYPE, JSON.stringify(body));
  }

  #fail(active: ActiveRequest, thrown: unknown): void {
    this.#sendError(active, thrown);
    this.#recordMetrics(active);
  }

  #sendError(active: ActiveRequest, thrown: unknown): void {
    try {
      this.#writeError(active, thrown);
    } catch (error) {
      // A bug in one answer must not end the daemon.
      this.#context.journal.log('error', 'api.internal', { operation: 'an error answer', error: describeError(error) });
      active.reply.raw.destroy();
    }
  }

  /** Sends the error response, or cuts the connection if the response has already begun. */
  #writeError({ raw, reply, endpoint }: ActiveRequest, thrown: unknown): void {
    const { backend, journal } = this.#context;
    const caller = knownCaller(raw);
    const error = errorFor(caller, backend, thrown);
    const { status, body } = errorAnswer(error, journal, `${raw.method} ${endpoint?.route.path ?? raw.url}`);
    backend.spans?.failed(reply.raw, body.error.code);
    if (reply.raw.headersSent) {
      // The stream broke off. Only cutting the connection tells the client.
      reply.raw.destroy();
      return;
    }
    if (status === 429) reply.header('retry-after', String(body.error.details?.['retryAfterSeconds'] ?? 1));
    if (status === 401) reply.header('www-authenticate', 'Bearer realm="n3x"');
    // Do not read the body of an unauthenticated client.
    if (caller === undefined) reply.header('connection', 'close');
    reply.send(status, JSON_TYPE, JSON.stringify(body));
  }

  /** Adds an answer to the metrics, unless it is a stream or its client has left. */
  #recordMetrics({ reply: { raw }, endpoint, arrivedMs }: ActiveRequest): void {
    const route = endpoint?.route;
    if (isStream(route) || (raw.destroyed && !raw.writableFinished)) return;
    this.#context.backend.metrics.answered(route?.tag ?? 'unknown', raw.statusCode, performance.now() - arrivedMs);
  }
}

function activeRequest(
  raw: IncomingMessage,
  response: ServerResponse,
  endpoint?: Endpoint,
  params?: unknown,
  query?: unknown,
): ActiveRequest {
  return { raw, params, query, body: undefined, reply: new Reply(response), endpoint, arrivedMs: performance.now() };
}
