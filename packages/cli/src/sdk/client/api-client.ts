/**
 * The API client. A call tries the hosts in turn until one answers, so it survives the loss of a host. A change keeps
 * one request id through all its attempts, so it takes effect only once. The work of a slow route ends with its
 * attempt, so that attempt gets all the time.
 */

import type { SlowWork } from '@n3x/core/api/route';
import type { RouteBodyInput, RouteQueryInput, RouteResult } from '@n3x/core/api/routes';
import { backoffDelay } from '@n3x/core/base/backoff';
import { ERROR_CODES, type ErrorCode, N3xError } from '@n3x/core/base/errors';
import { ConnectionError } from '../errors/connection-error.ts';
import { OPERATIONS } from '../operations/operation-paths.ts';
import {
  type ClientOperation,
  KEY_EXPIRES_HEADER,
  operationPath,
  PROGRESS_HEADER,
  type QueryValues,
  REQUEST_ID_HEADER,
  slowWorkAt,
  slowWorkOf,
  TIMEOUT_HEADER,
  TRACE_ID_HEADER,
} from '../operations/operations.ts';
import { answerDocument, answerError, GatewayError, isRecord, retryAfterMs } from './answers.ts';
import { Deadline, pause } from './deadline.ts';
import type { Connection, Dialer } from './dialer.ts';
import { exchange, type HttpAnswer, type HttpRequest, type UpgradeAnswer, upgrade } from './http.ts';
import { SocketDialer } from './socket-dialer.ts';
import { withMismatchNamed } from './version-mismatch.ts';

/** Timeout of a short attempt, in ms. Attempts are short only if there are other hosts to try. */
const SHORT_ATTEMPT_MS = 2_500;
/** Timeout of a long attempt, in ms, such as with only one host. The request is then repeated on a new connection. */
const LONG_ATTEMPT_MS = 10_000;
/**
 * The fraction of an attempt's timeout that the server may use, so that its answer arrives before the client gives up.
 */
const SERVER_SHARE = 0.85;
/** After an error from the API, a retry needs more than this much time left, in ms. */
const RETRY_LEFT_MIN_MS = 100;
/** Shortest and longest time limit, in ms, that the server accepts. */
const SERVER_LIMIT_RANGE_MS = [100, 600_000] as const;
/** Number of short attempts over TLS. Later ones are long, because the link or the request may just be slow. */
const SHORT_TLS_ATTEMPTS = 2;
/** Default time limit in ms for connecting a stream, and for waiting while n3xd is busy. */
const STREAM_MS = 15_000;
/** Default time in ms until a stream opens. n3xd may have to wait for a quorum, or reach another host. */
const OPEN_MS = 12_000;
/** Bounds of the back-off between attempts. */
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 1_000;

/** Codes of answers after which the same request may well succeed. */
const RETRYABLE_CODES: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.noQuorum,
  ERROR_CODES.timeout,
  ERROR_CODES.overloaded,
]);

/** What a call needs beside its operation. */
export interface CallOptions<Id extends ClientOperation> {
  /** Unless the user has set a timeout, a slow route has its own time limit, and this one limits only the retries. */
  readonly deadline: Deadline;
  readonly params?: Readonly<Record<string, string>>;
  readonly query?: RouteQueryInput<Id>;
  readonly body?: RouteBodyInput<Id>;
  /** n3xd tries the change on a copy of its state. */
  readonly dryRun?: true | undefined;
  /** The codes of the harms that the user accepts. */
  readonly accept?: readonly string[] | undefined;
  /**
   * Each attempt is a separate request, which takes effect again. By default, a change takes effect once, however many
   * attempts it needs.
   */
  readonly repeats?: boolean;
  /** The call concerns the host that answers, so retries stay on the first host that was reached. */
  readonly pinned?: boolean;
  /** Aborts the call, which then rejects with its last error. */
  readonly signal?: AbortSignal;
}

/** What a stream needs beside its operation. */
export interface StreamOptions {
  readonly params?: Readonly<Record<string, string>>;
  readonly query?: QueryValues;
  readonly signal: AbortSignal;
  /**
   * Time limit, in ms, for opening the stream on one host. By default it is `OPEN_MS`, and the last host may also use
   * the rest of `--timeout`.
   */
  readonly openMs?: number | undefined;
}

/** Gets the events of one call, to show its progress. */
export interface CallObserver {
  /** The host is doing slow work. */
  working(text: string): void;
  /** The API has answered with an error that will be retried. */
  answered(code: ErrorCode): void;
  /** n3xd could not be reached, or did not answer. */
  lost(): void;
  /** The call is over. */
  end(): void;
}

/** Settings of a client. */
export interface ClientOptions {
  /** The bearer token. */
  readonly key?: string | undefined;
  /** The caller's span, as a W3C Trace Context header. A malformed value is ignored. */
  readonly traceparent?: string | undefined;
  /** Gets the trace id of each answer that has one. */
  readonly onTrace?: (id: string) => void;
  /** The user's timeout. It replaces {@link STREAM_MS}, and the time limits of slow routes. */
  readonly timeoutMs?: number | undefined;
}

type Message = Pick<HttpRequest, 'method' | 'path' | 'body'>;
type LimitedRequest = HttpRequest & { readonly signal: AbortSignal };
type RetryOptions = Pick<CallOptions<ClientOperation>, 'deadline' | 'repeats' | 'pinned' | 'signal'>;
type StreamOpener<T> = (connection: Connection, signal: AbortSignal) => Promise<T>;
type RetryableError = ConnectionError | N3xError;

/** What a call remembers from one attempt to the next. */
interface CallState {
  readonly slow: SlowWork | undefined;
  /** The end of the whole call. */
  readonly deadline: Deadline;
  /** For a slow call: the end of its retries, counted from its first failure. */
  retriesEnd?: Deadline;
  /** The id by which n3xd recognises a repeated change. Undefined for a read. */
  requestId: string | undefined;
  attempts: number;
  /** Number of back-offs so far. */
  pauses: number;
  /** Hosts that have failed since the API last answered. */
  hostsLost: number;
  /** Set once a pinned call has reached a host. Later attempts go only to that host. */
  staysOnHost: boolean;
  /** Whether an attempt may have taken effect. */
  isInDoubt: boolean;
  /** The last error from the API itself. */
  answered?: N3xError;
}

/** Only changes need an id, so reads do not load node:crypto. */
const newRequestId = (): string => process.getBuiltinModule('node:crypto').randomUUID();

function isRetryable(error: unknown, { slow }: CallState): error is RetryableError {
  // Slow work that has not ended in all the time would not end in the rest of it.
  if (slow !== undefined && error instanceof N3xError && error.code === ERROR_CODES.timeout) return false;
  return error instanceof ConnectionError || (error instanceof N3xError && RETRYABLE_CODES.has(error.code));
}

/** Runs `work` with a signal that follows `outer`. It also aborts if the work takes longer than `ms`. */
async function withTimeLimit<T>(
  ms: number,
  outer: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { signal, stop } = new Deadline(Math.ceil(ms) + 1).signal();
  try {
    return await work(outer === undefined ? signal : AbortSignal.any([signal, outer]));
  } finally {
    stop();
  }
}

/** Calls the API of one cluster. One object serves one run of the program. */
export class ApiClient {
  readonly #dialer: Dialer;
  readonly #onCall: (() => CallObserver | undefined) | undefined;
  readonly #options: ClientOptions;
  /** Whether any host has accepted a connection or answered in this run. */
  #reached = false;
  #lastSuccess: HttpAnswer | undefined;
  #sawNewKey = false;

  /** `to` is a dialer, or sockets in the order of preference. `onCall` makes an observer for each call. */
  constructor(to: Dialer | readonly string[], onCall?: () => CallObserver | undefined, options: ClientOptions = {}) {
    this.#dialer = 'connect' in to ? to : new SocketDialer(to);
    this.#onCall = onCall;
    this.#options = options;
  }

  /** How many hosts there are to choose from. */
  get hostCount(): number {
    return this.#dialer.count;
  }

  /** How it reaches n3xd. */
  get via(): Dialer['type'] {
    return this.#dialer.type;
  }

  /** Whether its requests carry a key. */
  get hasKey(): boolean {
    return this.#options.key !== undefined;
  }

  /** The socket or URL of the last successful answer. */
  get answeredBy(): string | undefined {
    return this.#lastSuccess?.from;
  }

  /** Whether a host has answered with its next TLS key. */
  get sawNewKey(): boolean {
    return this.#sawNewKey;
  }

  /** When its key expires, if an answer has said so. */
  get keyExpiresAtMs(): number | undefined {
    return Date.parse(String(this.#lastSuccess?.headers[KEY_EXPIRES_HEADER])) || undefined;
  }

  /** Closes the connections that are kept open between requests. */
  close(): void {
    this.#dialer.close?.();
  }

  /** The headers of an attempt that may take `ms`. */
  #headers(ms: number, requestId?: string): Record<string, string> {
    const { key, traceparent = '' } = this.#options;
    return {
      ...(/^[\w-]{55,256}$/.test(traceparent) ? { traceparent } : {}),
      [TIMEOUT_HEADER]: String(
        Math.min(SERVER_LIMIT_RANGE_MS[1], Math.max(SERVER_LIMIT_RANGE_MS[0], Math.floor(ms * SERVER_SHARE))),
      ),
      ...(requestId === undefined ? {} : { [REQUEST_ID_HEADER]: requestId }),
      ...(key === undefined ? {} : { authorization: `Bearer ${key}` }),
    };
  }

  /** Sends one request and returns its successful answer. Rejects with the API's error otherwise. */
  async #exchange(connection: Connection, request: LimitedRequest): Promise<HttpAnswer> {
    const answer = await exchange(connection, request);
    this.#reached = true;
    const trace = String(answer.headers[TRACE_ID_HEADER]);
    if (/^[\da-f]{32}$/.test(trace)) this.#options.onTrace?.(trace);
    if (answer.status >= 300) throw await this.#refusalIn(answer, request);
    this.#lastSuccess = answer;
    this.#sawNewKey ||= connection.hasNewKey === true;
    return answer;
  }

  /** The error in an answer to `request`. It names both versions if their difference is the cause. */
  async #refusalIn(answer: HttpAnswer, request: LimitedRequest): Promise<N3xError> {
    const { signal } = request;
    const read = async (path: string): Promise<unknown> => {
      const connection = await this.#dialer.connect(signal, true);
      const headers = this.#headers(LONG_ATTEMPT_MS);
      const document = await exchange(connection, { method: 'GET', path, headers, signal });
      if (document.status >= 300) throw await answerError(document);
      return await answerDocument(document);
    };
    const refusal = await answerError(answer);
    // If n3xd cannot tell its version now, the refusal is still its answer.
    return await withMismatchNamed(request, refusal, read).catch(() => refusal);
  }

  /** The number of hosts that this error rules out. A TLS dialer that could not connect has already tried them all. */
  #countFailedHosts({ connected }: ConnectionError): number {
    return this.via === 'tls' && !connected ? this.#dialer.count : 1;
  }

  /**
   * Calls an operation that returns one JSON document. Lost connections and transient errors are retried until the
   * deadline. Rejects with the API's `N3xError`, or with `ConnectionError`. If no host has answered yet and all refuse
   * the connection, it rejects immediately.
   */
  async call<Id extends ClientOperation>(operation: Id, options: CallOptions<Id>): Promise<RouteResult<Id>> {
    const { method } = OPERATIONS[operation];
    const query = {
      ...queryValues(options.query),
      dryRun: options.dryRun,
      accept: options.accept?.join(',') || undefined,
    };
    const path = operationPath(operation, options.params, query);
    const body = options.body === undefined ? {} : { body: JSON.stringify(options.body) };
    // A progress line would overwrite a prompt from ssh.
    const observer = this.via === 'ssh' && !this.#reached ? undefined : this.#onCall?.();
    try {
      return (await this.#callWithRetries(
        { method, path, ...body },
        slowWorkOf(operation),
        options,
        answerDocument,
        observer,
      )) as RouteResult<Id>;
    } finally {
      observer?.end();
    }
  }

  /** Like {@link call}, for any path. The caller reads the body, and the deadline does not cover that. */
  request(message: Message, limits: RetryOptions): Promise<HttpAnswer> {
    const slow = slowWorkAt(message.method, message.path);
    return this.#callWithRetries(message, slow, limits, async (answer) => answer, undefined);
  }

  async #callWithRetries<T>(
    message: Message,
    slow: SlowWork | undefined,
    options: RetryOptions,
    read: (answer: HttpAnswer) => Promise<T>,
    observer: CallObserver | undefined,
  ): Promise<T> {
    const slowMs = this.#slowLimitMs(slow) ?? 0;
    const state: CallState = {
      slow,
      deadline: slowMs > options.deadline.remainingMs() ? new Deadline(slowMs) : options.deadline,
      requestId: message.method === 'GET' ? undefined : newRequestId(),
      attempts: 0,
      pauses: 0,
      hostsLost: 0,
      staysOnHost: false,
      isInDoubt: false,
    };
    for (; ; state.attempts++) {
      try {
        return await this.#attempt(message, options, state, read, observer);
      } catch (error) {
        if (!isRetryable(error, state)) throw error;
        this.#recordFailure(error, options, state, observer);
        await this.#prepareRetry(error, options, state);
      }
    }
  }

  /** The time limit of slow work, unless the user has set one. */
  #slowLimitMs(slow: SlowWork | undefined): number | undefined {
    return slow === undefined || this.#options.timeoutMs !== undefined ? undefined : slow.seconds * 1000;
  }

  /** Sends the request once, to one host. */
  async #attempt<T>(
    message: Message,
    options: RetryOptions,
    state: CallState,
    read: (answer: HttpAnswer) => Promise<T>,
    observer: CallObserver | undefined,
  ): Promise<T> {
    const { deadline, slow } = state;
    const dialer = this.#dialer;
    const isShort = dialer.count > 1 && (dialer.type === 'socket' || state.attempts < SHORT_TLS_ATTEMPTS);
    const connection = await withTimeLimit(deadline.remainingMs(), options.signal, (signal) =>
      dialer.connect(signal, state.staysOnHost),
    );
    const remainingMs = deadline.remainingMs();
    const usualMs = isShort ? SHORT_ATTEMPT_MS : LONG_ATTEMPT_MS;
    const limitMs = options.pinned === true || slow !== undefined ? remainingMs : Math.min(remainingMs, usualMs);
    const headers = this.#headers(limitMs, state.requestId);
    // Only the first attempt says so: later, the observer shows why the call is repeated.
    if (slow !== undefined && state.attempts === 0) observer?.working(slow.doing);
    const onInterim = slow && observer && connection.mayBeProxy !== true ? progressReader(slow, observer) : undefined;
    // Some proxies take an interim answer for the final one, so n3xd sends them only on request.
    if (onInterim !== undefined) headers[PROGRESS_HEADER] = 'yes';
    return await withTimeLimit(limitMs, options.signal, (signal) =>
      this.#exchange(connection, { ...message, headers, signal, onInterim }).then(read),
    );
  }

  /** Records a failed attempt. Throws if the call was aborted, or if all hosts have failed and none was ever reached. */
  #recordFailure(
    error: RetryableError,
    { signal }: RetryOptions,
    state: CallState,
    observer: CallObserver | undefined,
  ): void {
    if (error instanceof ConnectionError) {
      if (signal?.aborted) throw error;
      state.isInDoubt ||= error.connected;
      state.hostsLost += this.#countFailedHosts(error);
      if (this.#reached) observer?.lost();
      this.#reached ||= error.connected;
      if (!this.#reached && state.hostsLost >= this.#dialer.count) throw this.#dialer.unreached(error);
      return;
    }
    state.answered = error;
    state.isInDoubt ||= error.details?.['outcome'] === 'unknown';
    state.hostsLost = 0;
    observer?.answered(error.code);
    if (signal?.aborted) throw lastApiError(state);
  }

  /** Chooses the host of the next attempt, and backs off. Throws if the deadline leaves no time for that attempt. */
  async #prepareRetry(error: RetryableError, options: RetryOptions, state: CallState): Promise<void> {
    const { pinned = false } = options;
    const deadline = retriesEnd(error, options, state);
    const connectionError = error instanceof ConnectionError ? error : undefined;
    const serverPauseMs = error instanceof ConnectionError ? 0 : retryAfterMs(error);
    // Only the host that may have received a pinned call knows its result.
    state.staysOnHost ||= pinned && (connectionError === undefined || connectionError.connected);
    const hasUntriedHost = connectionError !== undefined && !state.staysOnHost && state.hostsLost < this.#dialer.count;
    const backoffMs = backoffDelay(state.pauses + 1, [PAUSE_MIN_MS, PAUSE_MAX_MS]);
    const pauseMs = hasUntriedHost ? 0 : Math.max(backoffMs, serverPauseMs);
    // A very short attempt would only time out, so report the API's last error instead.
    const neededMs = state.answered === undefined ? 0 : RETRY_LEFT_MIN_MS;
    if (deadline.remainingMs() - pauseMs <= neededMs)
      throw lastApiError(state) ?? this.#outOfTime(connectionError, deadline, state);
    // Try the next host, unless the call is pinned or this host has asked for a pause.
    if (!state.staysOnHost && serverPauseMs === 0) this.#dialer.moveOn();
    if (options.repeats === true) state.requestId = newRequestId();
    if (pauseMs > 0) {
      await pause(pauseMs, options.signal);
      state.pauses += 1;
    }
  }

  /**
   * Opens a stream on the first host that accepts it. The caller reads `body` until it ends. Rejects with `N3xError` or
   * `ConnectionError`. A broken stream is never reopened, because only the caller knows where to continue.
   */
  async stream(operation: ClientOperation, options: StreamOptions): Promise<HttpAnswer> {
    const { method } = OPERATIONS[operation];
    const path = operationPath(operation, options.params, options.query);
    const slow = slowWorkOf(operation);
    const openMs = options.openMs ?? (slow && (this.#options.timeoutMs ?? this.#slowLimitMs(slow)));
    const headers = this.#headers(openMs ?? OPEN_MS);
    return this.#openOnAnyHost({ ...options, openMs }, (connection, signal) =>
      this.#exchange(connection, { method, path, headers, signal }),
    );
  }

  /** Upgrades a connection to a raw two-way byte stream. Rejects as {@link stream} does. */
  async upgrade(
    operation: ClientOperation,
    protocol: string,
    options: StreamOptions,
  ): Promise<Extract<UpgradeAnswer, { upgraded: true }>> {
    const { method } = OPERATIONS[operation];
    const path = operationPath(operation, options.params, options.query);
    const headers = this.#headers(options.openMs ?? OPEN_MS);
    return this.#openOnAnyHost(options, async (connection, signal) => {
      const request = { method, path, headers, signal };
      const answer = await upgrade(connection, protocol, request);
      if (answer.upgraded) return answer;
      if (answer.answer.status >= 300) throw await this.#refusalIn(answer.answer, request);
      answer.answer.body.destroy();
      throw new N3xError(
        ERROR_CODES.internal,
        `${answer.answer.from} has not switched to ${protocol}: is that the address of n3xd?`,
      );
    });
  }

  /** Tries `open` on each host in turn, and returns the first success. Waits and retries while n3xd is overloaded. */
  async #openOnAnyHost<T>({ signal, openMs }: StreamOptions, open: StreamOpener<T>): Promise<T> {
    const dialer = this.#dialer;
    const limitMs = this.#options.timeoutMs ?? STREAM_MS;
    const deadline = new Deadline(limitMs);
    let connectionError: ConnectionError | undefined;
    let noQuorumError: N3xError | undefined;
    for (let tried = 0; tried < dialer.count && !signal.aborted;) {
      try {
        const connection = await withTimeLimit(limitMs, signal, (limit) => dialer.connect(limit, false));
        // If the user has set a timeout, the last host may use all that is left of it.
        const usesTimeout = tried === dialer.count - 1 && this.#options.timeoutMs !== undefined;
        const defaultOpenMs = usesTimeout ? Math.max(OPEN_MS, deadline.remainingMs()) : OPEN_MS;
        const opened = await withTimeLimit(openMs ?? defaultOpenMs, signal, (limit) => open(connection, limit));
        this.#reached = true;
        return opened;
      } catch (error) {
        if (error instanceof N3xError && error.code === ERROR_CODES.overloaded) {
          const pauseMs = Math.max(PAUSE_MAX_MS, retryAfterMs(error));
          if (pauseMs >= deadline.remainingMs()) throw error;
          await pause(pauseMs, signal);
          continue;
        }
        if (error instanceof ConnectionError) connectionError = error;
        else if (error instanceof N3xError && error.code === ERROR_CODES.noQuorum) noQuorumError = error;
        else throw error;
        tried += error instanceof ConnectionError ? this.#countFailedHosts(error) : 1;
        dialer.moveOn();
      }
    }
    throw noQuorumError ?? dialer.unreached(connectionError);
  }

  /** The error for a call whose deadline has passed without an answer from the API. */
  #outOfTime(connectionError: ConnectionError | undefined, deadline: Deadline, state: CallState): Error {
    if (connectionError instanceof GatewayError) return connectionError;
    if (state.slow !== undefined && state.deadline.passed && connectionError?.connected === true) {
      const message = `no answer from n3xd within ${state.deadline.spanMs / 1000} s. If ${state.slow.doing} takes longer, give a longer --timeout`;
      return new N3xError(ERROR_CODES.timeout, message, { details: { outcome: 'unknown' } });
    }
    const seconds = deadline.spanMs / 1000;
    if (connectionError?.connected === true || !this.#reached) {
      return new N3xError(ERROR_CODES.timeout, `no answer from n3xd within ${seconds} s`, {
        details: { outcome: 'unknown' },
      });
    }
    return this.#dialer.unreached(connectionError);
  }
}

/**
 * When the retries after `error` end. A slow call waits for a quorum or for a lost host no longer than any other. For
 * a host that is busy with the slow work of others, it waits all its time.
 */
function retriesEnd(error: RetryableError, options: RetryOptions, state: CallState): Deadline {
  const isBusy = error instanceof N3xError && error.code === ERROR_CODES.overloaded;
  if (isBusy || state.deadline === options.deadline) return state.deadline;
  state.retriesEnd ??= new Deadline(options.deadline.spanMs);
  return state.retriesEnd.remainingMs() < state.deadline.remainingMs() ? state.retriesEnd : state.deadline;
}

/** Returns a function that passes the progress in an interim answer on to `observer`. */
function progressReader({ doing }: SlowWork, observer: CallObserver): HttpRequest['onInterim'] {
  return ({ [PROGRESS_HEADER]: line }) => {
    // Unlike `decodeURIComponent`, this decoder never throws.
    if (typeof line === 'string') observer.working(`${doing}: ${new URLSearchParams(`line=${line}`).get('line')}`);
  };
}

/**
 * Returns the API's last error. If it says that nothing was changed, but another attempt may have reached the log,
 * returns an error that says that the outcome is unknown.
 */
function lastApiError({ answered: last, isInDoubt, requestId }: CallState): N3xError | undefined {
  if (last === undefined || !isInDoubt || requestId === undefined) return last;
  if (last.details?.['outcome'] !== 'none') return last;
  const what = last.code === ERROR_CODES.noQuorum ? 'no quorum' : 'the cluster did not answer in time';
  const message = `${what}; the request may still take effect: check whether it did`;
  return new N3xError(last.code, message, { details: { ...last.details, outcome: 'unknown' } });
}

/** Picks the strings, numbers and booleans of a typed query, for the URL. */
function queryValues(query: unknown): QueryValues {
  const values: Record<string, string | number | boolean> = {};
  for (const [name, value] of Object.entries(isRecord(query) ? query : {})) {
    if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') values[name] = value;
  }
  return values;
}
