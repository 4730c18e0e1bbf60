/** One connection to qemu-ga. Root in the guest can send anything on it. */
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { GuestReport } from '@n3x/core/api/guest-routes';
import { backoffDelay } from '@n3x/core/base/backoff';
import { LineSocket } from '../qmp/line-socket.ts';
import { CommandRefused, request } from '../qmp/request.ts';
import { COMMANDS, type CommandArguments, type CommandName, guestText, type Result } from './commands.ts';

/** Default time in ms for one answer. */
export const ANSWER_TIMEOUT_MS = 15_000;
/** The maximum that a guest may send on one connection. */
const BYTES_MAX = 1_048_576;
const LINES_MAX = 1000;
/** This byte makes the agent discard an incomplete request of an earlier client. */
const RESET = Buffer.from([0xff]);

type FailureCode = Exclude<NonNullable<GuestReport['problem']>['code'], 'NotAsked'>;

const MESSAGES: Readonly<Record<FailureCode, string>> = {
  NoPort: 'its runner has no port for qemu-ga',
  NoAgent: 'qemu-ga does not run in the guest: wait for its boot, or install and start qemu-guest-agent there',
  Busy: 'qemu-ga is busy with a snapshot, the keys or the clock: try again',
  Paused: 'the guest is paused',
  NoAnswer: 'qemu-ga in the guest does not answer: if the guest works, restart qemu-guest-agent there',
  BadAnswer: 'qemu-ga in the guest sends an invalid or oversized answer: restart qemu-guest-agent there',
};

/** The agent cannot be used now. */
export class AgentFailure extends Error {
  readonly code: FailureCode;

  constructor(code: FailureCode, cause?: unknown) {
    super(MESSAGES[code], { cause });
    this.code = code;
  }
}

/**
 * Returns the answer, or undefined if the agent refuses the command: the agent is too old for it, blocks it, or the
 * guest is frozen.
 */
export async function unlessRefused<T>(answer: Promise<T>): Promise<T | undefined> {
  try {
    return await answer;
  } catch (error) {
    if (error instanceof CommandRefused) return undefined;
    throw error;
  }
}

/** What follows a command's name in a call: its arguments, if it takes any, and an optional time limit. */
type CallParameters<Name extends CommandName> =
  CommandArguments<Name> extends undefined
    ? [given?: undefined, timeoutMs?: number]
    : [given: CommandArguments<Name>, timeoutMs?: number];

/** A connection, for one call at a time. Calls reject with {@link AgentFailure} or `CommandRefused`. */
export class GuestAgent {
  readonly lines: LineSocket;
  #isFlooded = false;

  constructor(socket: Socket) {
    this.lines = new LineSocket(socket);
    let lineCount = 0;
    socket.on('data', (chunk: string) => {
      lineCount += chunk.split('\n', LINES_MAX + 2).length - 1;
      this.#isFlooded = socket.bytesRead > BYTES_MAX || lineCount > LINES_MAX;
      if (this.#isFlooded) socket.destroy();
    });
  }

  /**
   * Resynchronises with the agent, and resolves once it has answered. A frozen guest answers too, and logs nothing for
   * it.
   */
  async synchronise(timeoutMs: number): Promise<void> {
    this.lines.socket.write(RESET);
    await unlessRefused(this.execute('guest-sync', { id: 1 }, timeoutMs));
  }

  async execute<Name extends CommandName>(
    name: Name,
    ...[given, timeoutMs]: CallParameters<Name>
  ): Promise<Result<Name>> {
    const answer = await request(this.lines, name, timeoutMs ?? ANSWER_TIMEOUT_MS, given).catch((error: unknown) => {
      if (error instanceof CommandRefused) throw error;
      throw new AgentFailure(this.#isFlooded || error instanceof SyntaxError ? 'BadAnswer' : 'NoAnswer');
    });
    const result = COMMANDS[name].result.safeParse(answer);
    if (result.success) return result.data;
    throw new AgentFailure('BadAnswer');
  }

  /** Reads the first 64 KiB of a file in the guest. */
  async read(path: string): Promise<string> {
    const handle = await this.execute('guest-file-open', { path });
    try {
      return (await this.execute('guest-file-read', { handle, count: 65_536 }))['buf-b64'];
    } finally {
      await this.execute('guest-file-close', { handle });
    }
  }

  /** Replaces the content of a file. */
  async write(path: string, data: Buffer): Promise<void> {
    const handle = await this.execute('guest-file-open', { path, mode: 'w' });
    try {
      const { count } = await this.execute('guest-file-write', { handle, 'buf-b64': data.toString('base64') });
      if (count !== data.length) throw new CommandRefused('guest-file-write', undefined, 'the file system is full');
    } finally {
      await this.execute('guest-file-close', { handle });
    }
  }

  /** Starts a shell script as root, and returns its pid. */
  async start(script: string): Promise<number> {
    const input = Buffer.from(script).toString('base64');
    return (await this.execute('guest-exec', { path: '/bin/sh', 'input-data': input, 'capture-output': true })).pid;
  }

  /**
   * Waits for a script to exit, for as long as the connection lasts. Returns its exit code if it has one, the last line
   * of its stderr (`said`), and its stdout.
   */
  async ended(pid: number): Promise<{ code: number | undefined; said: string; output: string }> {
    for (let polls = 1; ; polls += 1) {
      await sleep(backoffDelay(polls, [20, 500]));
      const status = await this.execute('guest-exec-status', { pid });
      const { exited, exitcode: code, 'out-data': output = '', 'err-data': errors = '' } = status;
      if (exited) return { code, said: guestText(errors.slice(errors.trimEnd().lastIndexOf('\n') + 1)), output };
    }
  }
}
