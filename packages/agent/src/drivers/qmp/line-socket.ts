/**
 * Reads and writes lines on a Unix socket of a hypervisor or a guest agent. It limits the size of unread data, and
 * every wait.
 */
import type { Socket } from 'node:net';
import { connectOwned, type ProcessSocket } from '../../base/owned-socket.ts';

/** Maximum number of unread characters. More end the connection: a guest writes some of these lines, so they are not trusted. */
const UNREAD_MAX = 1_048_576;

/** One connection, for one reader at a time. */
export class LineSocket {
  readonly socket: Socket;
  #unread = '';
  #whyEnded = 'the connection has ended';
  #wake: () => void = () => undefined;

  constructor(socket: Socket) {
    this.socket = socket;
    socket.setEncoding('utf8').on('data', (chunk: string) => {
      this.#unread += chunk;
      if (this.#unread.length > UNREAD_MAX) {
        this.#unread = '';
        this.#whyEnded = 'it has sent more than 1 MiB at once';
        socket.destroy();
      }
      this.#wake();
    });
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.#wake());
  }

  /** Connects like {@link connectOwned}. */
  static async open(socket: ProcessSocket, signal?: AbortSignal): Promise<LineSocket> {
    return new LineSocket(await connectOwned(socket, signal));
  }

  send(text: string): void {
    this.socket.write(text);
  }

  /** The next line. Rejects when the connection ends, or at `deadline` on the clock of `performance.now()`. */
  async line(deadline: number): Promise<string> {
    await this.#until(() => this.#unread.includes('\n'), deadline);
    return this.#take(this.#unread.indexOf('\n') + 1).trim();
  }

  /** The text of the next `bytes`, after which the other side sends nothing unasked. Rejects like {@link line}. */
  async text(bytes: number, deadline: number): Promise<string> {
    await this.#until(() => Buffer.byteLength(this.#unread) >= bytes, deadline);
    return this.#take(this.#unread.length);
  }

  #take(characters: number): string {
    const text = this.#unread.slice(0, characters);
    this.#unread = this.#unread.slice(characters);
    return text;
  }

  async #until(isThere: () => boolean, deadline: number): Promise<void> {
    while (!isThere()) {
      if (this.socket.destroyed) throw new Error(this.#whyEnded);
      if (performance.now() >= deadline) throw new Error('no answer came in time');
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, Math.max(0, deadline - performance.now()));
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
  }

  /**
   * Closes this process's end. If another process shares the connection, such as the undo guard of a paused guest, it
   * stays open there.
   */
  close(): void {
    this.socket.destroy();
  }
}
