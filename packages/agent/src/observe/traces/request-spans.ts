/** Creates the tracing spans of an API request, on the host that answers it. */
import { randomUUID } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { TRACE_ID_HEADER } from '@n3x/core/api/schemas';
import { childOf, keyOf, newSpanId, parseTraceparent, rootOf, type SpanContext, type SpanSink } from './span.ts';

const LINKS_MAX = 32;

/** One HTTP request. A client's retry is another attempt in the same trace. */
interface Attempt {
  readonly route: Route;
  readonly principal: string;
  readonly startMs: number;
  readonly links: SpanContext[];
  root?: SpanContext | undefined;
  /** The request id from which the trace's id is derived. */
  key?: string;
  /** When the loop received the command. */
  askedMs?: number;
  /** When the loop passed the command to a leader. */
  proposedMs?: number;
  /** The log index of the command. Set if the command took effect during this attempt. */
  index?: number;
  /** Whether the entry that took effect came from this host. */
  isOwn?: boolean;
  /** The error code of the answer. */
  code?: string;
}

/** Tracks requests until their answer is complete. */
export class RequestSpans {
  readonly #sink: SpanSink;
  readonly #byAnswer = new WeakMap<ServerResponse, Attempt>();
  readonly #byKey = new Map<string, Attempt>();

  constructor(sink: SpanSink) {
    this.#sink = sink;
  }

  /** Starts to track a request that arrived at `startMs`. Call it once the caller is known. */
  begin(answer: ServerResponse, route: Route, principal: string, startMs: number): void {
    if (route.answer.type !== 'json' || route === ROUTES.renewLock || answer.destroyed) return;
    const share = route.changes ? this.#sink.config.sampleChanges : this.#sink.config.sampleReads;
    if (share === 0) return;
    const client = parseTraceparent(answer.req.headers['traceparent']);
    const attempt: Attempt = { route, principal, startMs, links: client === undefined ? [] : [client] };
    this.#byAnswer.set(answer, attempt);
    // Reads and early refusals keep this trace.
    this.#setTrace(answer, attempt, rootOf(randomUUID(), share));
    answer.once('close', () => this.#end(answer, attempt));
  }

  /** Moves the request to the trace derived from `requestId`, the id that its command will have in the log. */
  setRequestId(answer: ServerResponse, requestId: string): void {
    const attempt = this.#byAnswer.get(answer);
    if (attempt === undefined || answer.headersSent) return;
    this.#forget(attempt);
    attempt.key = keyOf(requestId);
    this.#byKey.set(attempt.key, attempt);
    this.#setTrace(answer, attempt, rootOf(attempt.key, this.#sink.config.sampleChanges));
  }

  /** Records the error code of the answer. */
  failed(answer: ServerResponse, code: string): void {
    const attempt = this.#byAnswer.get(answer);
    if (attempt !== undefined) attempt.code = code;
  }

  /** Records when the loop received the command (`askedMs`), or passed it to a leader (`proposedMs`). */
  reached(requestId: string, step: 'askedMs' | 'proposedMs'): void {
    const attempt = this.#byKey.get(keyOf(requestId));
    if (attempt !== undefined) attempt[step] = performance.now();
  }

  /** The command took effect, and began the traces in `links`. `isOwn`: this host proposed the entry. */
  applied(requestId: string, index: number, isOwn: boolean, links: readonly SpanContext[]): void {
    const attempt = this.#byKey.get(keyOf(requestId));
    if (attempt === undefined) return;
    attempt.index = index;
    attempt.isOwn = isOwn;
    attempt.links.push(...links.slice(0, LINKS_MAX));
  }

  #setTrace(answer: ServerResponse, attempt: Attempt, root: SpanContext | undefined): void {
    attempt.root = root;
    if (root === undefined) answer.removeHeader(TRACE_ID_HEADER);
    else answer.setHeader(TRACE_ID_HEADER, root.traceId);
  }

  #forget(attempt: Attempt): void {
    if (attempt.key !== undefined && this.#byKey.get(attempt.key) === attempt) this.#byKey.delete(attempt.key);
  }

  #end(answer: ServerResponse, attempt: Attempt): void {
    this.#byAnswer.delete(answer);
    this.#forget(attempt);
    const { root, route, startMs, askedMs, index, code, links } = attempt;
    if (root === undefined) return;
    const endMs = performance.now();
    // Only one attempt may use the root's span id, which the other hosts name as their parent: the attempt whose host
    // proposed the entry. Seeing the entry take effect is not enough, because a retry on a lagging host sees that too.
    const context = attempt.isOwn === true ? root : { traceId: root.traceId, spanId: newSpanId() };
    const status = answer.headersSent ? answer.statusCode : undefined;
    // By OpenTelemetry's conventions, a client's mistake is no error of the server's span.
    const failure = answer.statusCode >= 500 ? code : undefined;
    this.#sink.add({
      traceId: context.traceId,
      spanId: context.spanId,
      name: `${route.method} ${route.path}`,
      isServer: true,
      startMs,
      endMs,
      links,
      error: status === undefined ? 'ClientGone' : failure,
      attributes: {
        'http.request.method': answer.req.method,
        'http.route': route.path,
        'http.response.status_code': status,
        'n3x.principal': attempt.principal,
        'n3x.request_id': attempt.key,
        'n3x.index': index,
        'n3x.code': code,
      },
    });
    if (askedMs === undefined) return;
    this.#sink.add(childOf(context, 'wait for leader', [askedMs, Math.max(askedMs, attempt.proposedMs ?? endMs)], {}));
  }
}
