/** Requests and answers on a Unix socket of a hypervisor. Every wait has a time limit. */
import { connect, type Socket } from 'node:net';

/** Most unread characters. A guest writes some of these answers, so they are not trusted. */
const UNREAD_MAX = 1_048_576;

/** One connection. */
export class Conversation {
  readonly socket: Socket;
  #unread = '';
  #wake: () => void = () => undefined;

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => {
      this.#unread = (this.#unread + chunk.toString('utf8')).slice(-UNREAD_MAX);
      this.#wake();
    });
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.#wake());
  }

  /** Connects. Rejects with the system's error. */
  static open(path: string): Promise<Conversation> {
    return new Promise((resolve, reject) => {
      const socket = connect(path);
      socket.once('error', reject);
      socket.once('connect', () => resolve(new Conversation(socket)));
    });
  }

  send(text: string): void {
    this.socket.write(text);
  }

  /** The next line. Rejects when the connection ends, or at `deadline` on the clock of `performance.now()`. */
  async line(deadline: number): Promise<string> {
    for (;;) {
      const end = this.#unread.indexOf('\n');
      if (end >= 0) {
        const line = this.#unread.slice(0, end).trim();
        this.#unread = this.#unread.slice(end + 1);
        return line;
      }
      if (this.socket.destroyed) throw new Error('the connection has ended');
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

  /** Runs a command of QEMU or its guest agent (qemu-qmp-ref(7)), and returns its result. Rejects with its error. */
  async execute(command: string, timeoutMs: number, given?: object): Promise<unknown> {
    const deadline = performance.now() + timeoutMs;
    // Answers to earlier commands may still come, even from an earlier connection.
    const id = crypto.randomUUID();
    this.send(commandText(command, id, given));
    while (performance.now() < deadline + timeoutMs) {
      const line = await this.line(deadline);
      if (!line.includes(id)) continue;
      const answer: unknown = JSON.parse(line);
      if (typeof answer === 'object' && answer !== null && 'return' in answer) return answer.return;
      throw new Error(`${command} failed: ${/"desc": *"([ -~]*?)"/.exec(line)?.[1] ?? 'no reason was given'}`);
    }
    throw new Error('no answer came in time');
  }

  /** Closes this process's end. A guard that shares the connection keeps it. */
  close(): void {
    this.socket.destroy();
  }
}

/** A command of QEMU or its guest agent. The answer repeats `id`. */
export function commandText(execute: string, id: string, given?: object): string {
  return `${JSON.stringify({ execute, arguments: given, id })}\n`;
}
