/**
 * A keep-alive connection with a minimal HTTP/1.1 client, which costs little compared with the
 * measured system.
 */

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

/** One connection, one request at a time. */
export class Http1Connection {
  readonly #socket: Socket;
  #buffer: Buffer = Buffer.alloc(0);
  #waiting: { resolve: (status: number) => void; reject: (error: Error) => void } | null = null;
  #closed = false;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => this.#take(chunk));
    socket.on('error', (error) => this.#fail(error));
    socket.on('close', () => this.#fail(new Error('closed')));
  }

  static open(path: string): Promise<Http1Connection> {
    return Http1Connection.over(connect(path), 'connect');
  }

  /** Uses a socket that is still connecting. */
  static async over(socket: Socket, ready: 'connect' | 'secureConnect'): Promise<Http1Connection> {
    await once(socket, ready);
    return new Http1Connection(socket);
  }

  /** Whether it can send no more requests. */
  get closed(): boolean {
    return this.#closed;
  }

  /** Sends a request and returns the status of its answer. */
  send(method: 'GET' | 'POST' | 'PUT', path: string, body = '', headers = ''): Promise<number> {
    const entity =
      body === '' ? '' : `content-type: application/json\r\ncontent-length: ${Buffer.byteLength(body)}\r\n`;
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
      this.#socket.write(`${method} ${path} HTTP/1.1\r\nhost: n3x\r\n${headers}${entity}\r\n${body}`);
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #take(chunk: Buffer): void {
    this.#buffer = this.#buffer.length === 0 ? chunk : Buffer.concat([this.#buffer, chunk]);
    const end = this.#buffer.indexOf('\r\n\r\n');
    if (end < 0) return;
    const head = this.#buffer.toString('latin1', 0, end);
    const length = Number(/content-length: (\d+)/i.exec(head)?.[1] ?? 0);
    if (this.#buffer.length < end + 4 + length) return;
    this.#buffer = this.#buffer.subarray(end + 4 + length);
    const waiting = this.#waiting;
    this.#waiting = null;
    waiting?.resolve(Number(head.slice(9, 12)));
  }

  #fail(error: Error): void {
    this.#closed = true;
    const waiting = this.#waiting;
    this.#waiting = null;
    waiting?.reject(error);
  }
}
