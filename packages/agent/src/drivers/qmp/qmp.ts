/** The client for QEMU's control sockets. Each socket serves one client at a time, so hold it briefly. */
import { describeError } from '@n3x/core/base/errors';
import { z } from 'zod';
import type { ProcessSocket } from '../../base/owned-socket.ts';
import { COMMANDS, type CommandArguments, type CommandName, type Result } from './commands.ts';
import { LineSocket } from './line-socket.ts';
import { request } from './request.ts';

/** Default time limit in ms for one answer. It suits queries that are repeated anyway. */
const ANSWER_TIMEOUT_MS = 2_000;

const eventSchema = z.object({
  event: z.string(),
  data: z.record(z.string(), z.unknown()).default({}),
  timestamp: z.object({ seconds: z.number(), microseconds: z.number() }),
});

/** What follows a command's name in a call: its arguments, if it takes any, and an optional time limit. */
type CallParameters<Name extends CommandName> =
  CommandArguments<Name> extends undefined
    ? [given?: undefined, timeoutMs?: number]
    : [given: CommandArguments<Name>, timeoutMs?: number];

/** One connection to a control socket. Concurrent calls run one after another. */
export class Qmp {
  readonly lines: LineSocket;
  readonly #answerMs: number;
  #queueTail: Promise<unknown> = Promise.resolve();

  private constructor(lines: LineSocket, answerMs: number) {
    this.lines = lines;
    this.#answerMs = answerMs;
  }

  /** Connects. `answerMs` limits each answer. Rejects like `connectOwned`, or when QEMU serves another client. */
  static async open(socket: ProcessSocket, answerMs = ANSWER_TIMEOUT_MS): Promise<Qmp> {
    return await Qmp.greet(await LineSocket.open(socket), answerMs);
  }

  /**
   * Performs the handshake on a new connection. Waits up to `turnMs` for QEMU to finish with another client. Closes the
   * connection before it rejects.
   */
  static async greet(lines: LineSocket, answerMs: number, turnMs = answerMs): Promise<Qmp> {
    const qmp = new Qmp(lines, answerMs);
    try {
      // Wait for the greeting first. QEMU would run requests that are sent before it, even after this side has given
      // up.
      await lines.line(performance.now() + turnMs);
      await qmp.execute('qmp_capabilities');
      return qmp;
    } catch (cause) {
      lines.close();
      throw new Error(`QEMU does not answer, and may be busy or shutting down (${describeError(cause)})`, { cause });
    }
  }

  /** Runs a command. Rejects with `CommandRefused`, when no answer comes, or when the result has another form. */
  async execute<Name extends CommandName>(
    name: Name,
    ...[given, timeoutMs]: CallParameters<Name>
  ): Promise<Result<Name>> {
    const answer = await this.#runSerially(() => request(this.lines, name, timeoutMs ?? this.#answerMs, given));
    const result = COMMANDS[name].result.safeParse(answer);
    if (result.success) return result.data;
    throw new Error(`n3x cannot read QEMU's answer to ${name}`, { cause: result.error });
  }

  /** QEMU's `RunState`, such as `running` or `io-error`. */
  async runState(): Promise<string> {
    return (await this.execute('query-status')).status;
  }

  /** Runs a line of the human monitor, for work that has no command. Returns its output, which includes any error. */
  async runMonitorLine(line: string): Promise<string> {
    return (await this.execute('human-monitor-command', { 'command-line': line })).trim();
  }

  /** The next event since the last answer: one with this name, or any. Rejects if none comes in time. */
  event(name?: string, timeoutMs = this.#answerMs): Promise<z.infer<typeof eventSchema>> {
    return this.#runSerially(async () => {
      const deadline = performance.now() + timeoutMs;
      for (;;) {
        const found = eventSchema.safeParse(JSON.parse(await this.lines.line(deadline))).data;
        if (found !== undefined && (name === undefined || found.event === name)) return found;
      }
    });
  }

  close(): void {
    this.lines.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #runSerially<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queueTail.then(work, work);
    this.#queueTail = result;
    return result;
  }
}
