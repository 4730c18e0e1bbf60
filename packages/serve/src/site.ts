/** Answers requests for the files of the page and the manual. They hold no data of the cluster, so they need no login. */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { extname, join } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { N3xError } from '@n3x/core/base/errors';
import { MANUAL, manualNames, type PageFiles } from './built-files.ts';

const TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.html': 'text/html',
  '.png': 'image/png',
};
const HEADERS = {
  'cache-control': 'no-store',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
};

/** Sets the security headers, including the content security policy. Returns the nonce for inline styles. */
export function setSecurityHeaders(response: ServerResponse): string {
  const nonce = randomBytes(16).toString('hex');
  const policy = [
    ...['default-src', 'base-uri', 'form-action', 'frame-ancestors'].map((name) => `${name} 'none'`),
    ...['script-src', 'connect-src', 'worker-src'].map((name) => `${name} 'self'`),
    `style-src 'self' 'nonce-${nonce}'`,
    "img-src 'self' data:",
  ].join('; ');
  response.setHeaders(new Map(Object.entries({ ...HEADERS, 'content-security-policy': policy })));
  return nonce;
}

/** Sends a whole answer. */
export function send(response: ServerResponse, status: number, type: string, body: string | Buffer): void {
  const headers = { 'content-type': `${type}; charset=utf-8`, 'content-length': Buffer.byteLength(body) };
  response.writeHead(status, headers).end(body);
}

/**
 * Serves the page and the manual. It reads and compresses each file only once, so that unauthenticated requests cause
 * little work.
 */
export class Site {
  readonly #page: PageFiles;
  #manual: Promise<string[]> | undefined;
  /** The cache, by path. Only existing files enter it. */
  readonly #files = new Map<string, Promise<{ readonly plain: Buffer; readonly packed: Buffer }>>();

  constructor(page: PageFiles) {
    this.#page = page;
  }

  /** Answers with the file at `path`. Any path outside of the assets and the manual is the page. Rejects with `N3X_NOT_FOUND`. */
  async answer(path: string, { method, headers }: IncomingMessage, response: ServerResponse): Promise<void> {
    const nonce = setSecurityHeaders(response);
    if (method !== 'GET' && method !== 'HEAD') throw new N3xError('N3X_NOT_FOUND', 'the web UI has no such file');
    if (path === '/manual') return void response.writeHead(302, { location: '/manual/' }).end();
    const [, folder, rest] = /^\/(assets|manual)\/(.*)/.exec(path) ?? [];
    const name = rest || 'index.html';
    if (folder === undefined) {
      return send(response, 200, 'text/html', (this.#page.get(name) ?? '').replaceAll('{{nonce}}', nonce));
    }
    const read = await this.#reader(folder, name);
    const file = this.#files.get(path) ?? withGzip(read());
    this.#files.set(path, file);
    const { plain, packed } = await file;
    // The browser must list gzip without a parameter, since `;q=0` would refuse it.
    const acceptsGzip = /\bgzip\b(?!;)/.test(String(headers['accept-encoding']));
    if (acceptsGzip) response.setHeader('content-encoding', 'gzip');
    send(response, 200, TYPES[extname(name)] ?? 'text/plain', acceptsGzip ? packed : plain);
  }

  /**
   * Returns a function that reads a file of the assets or the manual. Rejects with `N3X_NOT_FOUND` if there is no such
   * file.
   */
  async #reader(folder: string, name: string): Promise<() => Promise<Buffer>> {
    if (folder === 'assets') {
      const text = this.#page.get(name);
      if (text === undefined) throw new N3xError('N3X_NOT_FOUND', 'the web UI has no such file');
      return async () => Buffer.from(text);
    }
    this.#manual ??= manualNames();
    if (!(await this.#manual).includes(name)) throw new N3xError('N3X_NOT_FOUND', 'the manual has no such file');
    return () => readFile(join(MANUAL, name));
  }
}

async function withGzip(reading: Promise<Buffer>): Promise<{ plain: Buffer; packed: Buffer }> {
  const plain = await reading;
  return { plain, packed: await promisify(gzip)(plain) };
}
