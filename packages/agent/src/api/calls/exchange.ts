/** A request and its answer, as routes see them. */
import type { IncomingMessage, ServerResponse } from 'node:http';

/** The media type of JSON answers. */
export const JSON_TYPE = 'application/json; charset=utf-8';

/** A request with its input, which no schema has checked yet. */
export interface ApiRequest {
  readonly raw: IncomingMessage;
  readonly params: unknown;
  readonly query: unknown;
  /** Undefined without a body. */
  body: unknown;
}

/** The answer to a request. Streams write to `raw` themselves, and do not get the headers of {@link header}. */
export class Reply {
  readonly raw: ServerResponse;
  /** Alternating header names and values. Node writes such a list much faster than the headers of `setHeader`. */
  readonly #headers: string[] = [];

  constructor(raw: ServerResponse) {
    this.raw = raw;
  }

  /** Sets or replaces a header, also for an answer that reports an error. `name` is in lower case. */
  header(name: string, value: string): this {
    const headers = this.#headers;
    let at = 0;
    while (at < headers.length && headers[at] !== name) at += 2;
    if (at < headers.length) headers[at + 1] = value;
    else headers.push(name, value);
    return this;
  }

  /** Begins an answer of unknown length. Returns the stream for its body. */
  begin(status: number, mediaType: string): ServerResponse {
    this.#headers.push('content-type', mediaType);
    return this.raw.writeHead(status, this.#headers);
  }

  /** Sends a whole answer. For HEAD, Node leaves the body out. */
  send(status: number, mediaType: string, body: string | Buffer): void {
    this.#headers.push('content-type', mediaType, 'content-length', `${Buffer.byteLength(body)}`);
    this.raw.writeHead(status, this.#headers).end(body);
  }
}
