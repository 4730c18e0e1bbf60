/** Follows n3xd's stream of changes, one JSON document per line, and reconnects when it breaks. */

import type { IncomingMessage } from 'node:http';
import type { RouteQueryInput, RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { ConnectionError } from '../errors/connection-error.ts';
import { isDenial } from './answers.ts';
import type { ApiClient } from './api-client.ts';
import { pause } from './deadline.ts';
import { accessEndedError } from './revocation.ts';

export type WatchLine = RouteResult<'watch'>;
/** Longest line that is read. */
const LINE_LENGTH_MAX = 16 * 1024 * 1024;
/**
 * After this time without a line, the connection counts as dead. n3xd sends a bookmark (a line that only reports the
 * current index) at least every 10 s.
 */
export const SILENCE_MS = 25_000;
/** How long, in ms, to look for an n3xd that answers after a stream is lost. */
export const RECONNECT_MS = 60_000;
const OPEN_TIMEOUT_MS = 2_500;
const RETRY_PAUSE_MS = 300;

/** Splits a stream of text into its lines, without the newline. Throws `ConnectionError` when it breaks off. */
export async function* readLines(body: IncomingMessage, silenceMs: number): AsyncGenerator<string> {
  let partialLine = '';
  body.setEncoding('utf8');
  const silenceTimer = setTimeout(
    () => body.destroy(new Error(`no data arrived for ${silenceMs / 1000} s`)),
    silenceMs,
  );
  try {
    for await (const chunk of body) {
      silenceTimer.refresh();
      partialLine += String(chunk);
      const lines = partialLine.split('\n');
      partialLine = lines.pop() ?? '';
      if (partialLine.length > LINE_LENGTH_MAX) throw new Error(`a line is longer than ${LINE_LENGTH_MAX} characters`);
      yield* lines;
    }
  } catch (cause) {
    throw new ConnectionError('the connection broke while streaming', { connected: true, cause });
  } finally {
    clearTimeout(silenceTimer);
    body.destroy();
  }
}

/** The error with which n3xd has ended a watch. */
export function watchError({ code, message }: Extract<WatchLine, { type: 'error' }>['error']): N3xError {
  const error = new N3xError(code, message);
  return isDenial(error) ? accessEndedError(error) : error;
}

/** The changes and bookmarks of one connection. Ends if n3xd is busy or has no quorum, and throws its other errors. */
async function* changesOf(body: IncomingMessage): AsyncGenerator<Exclude<WatchLine, { type: 'error' }>> {
  for await (const text of readLines(body, SILENCE_MS)) {
    if (text === '') continue;
    const line = JSON.parse(text) as WatchLine;
    if (line.type !== 'error') yield line;
    else if (line.error.code === ERROR_CODES.overloaded || line.error.code === ERROR_CODES.noQuorum) return;
    else throw watchError(line.error);
  }
}

/** Tracks since when a watch has had no connection. */
class Outage {
  readonly #options: WatchOptions;
  #sinceMs: number | undefined;

  constructor(options: WatchOptions) {
    this.#options = options;
  }

  /** Throws `error` unless it is a lost connection and there is time left to reconnect. */
  tolerate(error: unknown): void {
    if (!(error instanceof ConnectionError)) throw error;
    if (this.#sinceMs === undefined) {
      this.#sinceMs = performance.now();
      this.#options.onConnection?.(false);
    }
    if (performance.now() - this.#sinceMs > this.#options.reconnectMs) throw error;
  }

  /** Records that the watch is connected again. */
  end(): void {
    if (this.#sinceMs !== undefined) this.#options.onConnection?.(true);
    this.#sinceMs = undefined;
  }
}

/** Where a watch begins and what it is about. */
export interface WatchOptions {
  readonly query: RouteQueryInput<'watch'>;
  /** Ends the watch. */
  readonly signal: AbortSignal;
  /** How long, in ms, to go on looking for an n3xd that answers after the stream is lost. */
  readonly reconnectMs: number;
  /** Called when the stream is lost and when it is there again. */
  readonly onConnection?: (connected: boolean) => void;
}

/**
 * Yields every change after `query.from`, across reconnects, until `signal` aborts. `relist` means that changes may be
 * missing: list again and begin a new watch. Throws `N3xError`, or `ConnectionError` after `reconnectMs`.
 */
export async function* watch(client: ApiClient, options: WatchOptions): AsyncGenerator<WatchLine | { type: 'relist' }> {
  const { signal } = options;
  let from = options.query?.from;
  const outage = new Outage(options);
  while (!signal.aborted) {
    try {
      const query = { ...options.query, from: typeof from === 'number' ? from : undefined };
      const answer = await client.stream('watch', { query, signal, openMs: OPEN_TIMEOUT_MS });
      outage.end();
      for await (const line of changesOf(answer.body)) {
        from = line.index;
        yield line;
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof N3xError && error.code === ERROR_CODES.compacted) {
        yield { type: 'relist' };
        return;
      }
      outage.tolerate(error);
    }
    // Also after an orderly end: a daemon that stops closes its streams, and its successor needs a moment.
    await pause(RETRY_PAUSE_MS, signal);
  }
}
