/** Tells a client that asks for it how far the work of its slow request is, in interim answers. */
import type { ServerResponse } from 'node:http';
import { stripVTControlCharacters } from 'node:util';
import { PROGRESS_HEADER } from '@n3x/core/api/schemas';
import { withoutPrivateText } from './shown-log.ts';

/** Shortest time in ms between two interim answers. */
const INTERVAL_MS = 500;
/** Characters of a line that are sent. A terminal shows fewer. */
const SENT_MAX = 200;
/** A longer line is dropped as a whole, because a part of a login could not be recognised. */
const LINE_MAX = 4_096;

/** Whether the client of a request wants interim answers. HTTP/1.0 has none. */
export function wantsProgress({ req }: ServerResponse): boolean {
  return req.headers[PROGRESS_HEADER] !== undefined && req.httpVersion === '1.1';
}

/** Sends an interim answer, unless the real one has begun or the client does not read. `encoded` is a header's value. */
export function sendProgress(response: ServerResponse, encoded: string): void {
  // A pipelined request has no socket before its turn.
  const { socket } = response;
  if (response.headersSent || socket === null || !socket.writable || socket.writableNeedDrain) return;
  socket.write(`HTTP/1.1 102 Processing\r\n${PROGRESS_HEADER}: ${encoded}\r\n\r\n`);
}

/** Takes the output of a program, and sends its newest whole line. */
export class ProgressLines {
  readonly #response: ServerResponse;
  readonly #decoder = new TextDecoder();
  /** The beginning of the next line. */
  #rest = '';
  #unsent: string | undefined;
  #pause: NodeJS.Timeout | undefined;

  constructor(response: ServerResponse) {
    this.#response = response;
  }

  write(chunk: Uint8Array | string): void {
    const text = typeof chunk === 'string' ? chunk : this.#decoder.decode(chunk, { stream: true });
    const lines = (this.#rest + text).split(/[\r\n]/);
    this.#rest = (lines.pop() ?? '').slice(0, LINE_MAX + 1);
    this.#unsent = lines.findLast((line) => line.trim() !== '' && line.length <= LINE_MAX) ?? this.#unsent;
    if (this.#pause === undefined) this.#send();
  }

  #send(): void {
    this.#pause = undefined;
    if (this.#unsent === undefined) return;
    const line = withoutPrivateText(stripVTControlCharacters(this.#unsent)).trim().slice(0, SENT_MAX);
    this.#unsent = undefined;
    sendProgress(this.#response, encodeURIComponent(line.toWellFormed()));
    this.#pause = setTimeout(() => this.#send(), INTERVAL_MS).unref();
  }
}
