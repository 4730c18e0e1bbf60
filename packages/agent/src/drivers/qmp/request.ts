/** The form of requests and answers that QEMU and its guest agent share (QEMU's docs/interop/qmp-spec.rst). */
import { z } from 'zod';
import type { LineSocket } from './line-socket.ts';

/** Maximum number of characters of an error's description that a message quotes. */
const REASON_MAX = 300;

const answerSchema = z.object({
  return: z.unknown().optional(),
  error: z.object({ class: z.string().optional(), desc: z.string().optional() }).optional(),
});

/** The other side has answered with an error. */
export class CommandRefused extends Error {
  /** Such as `CommandNotFound` or `DeviceNotFound`. */
  readonly errorClass: string;

  constructor(command: string, errorClass = 'GenericError', reason = 'no reason was given') {
    super(`${command} failed: ${reason.slice(0, REASON_MAX).replace(/[^ -~]/g, '?')}`);
    this.errorClass = errorClass;
  }
}

/** Resolves to undefined if QEMU refuses. */
export function unlessRefused<T>(work: Promise<T>): Promise<T | undefined> {
  return work.catch((error: unknown) => {
    if (error instanceof CommandRefused) return undefined;
    throw error;
  });
}

/** The line of a command. The answer repeats `id`. */
export function commandText(execute: string, id: string, commandArguments?: object): string {
  return `${JSON.stringify({ execute, arguments: commandArguments, id })}\n`;
}

/** Runs a command, and returns its unchecked result. Rejects with {@link CommandRefused}, or when no answer comes. */
export async function request(
  lines: LineSocket,
  command: string,
  timeoutMs: number,
  commandArguments?: object,
): Promise<unknown> {
  const deadline = performance.now() + timeoutMs;
  // Answers to earlier commands may still come, even from an earlier connection.
  const id = crypto.randomUUID();
  lines.send(commandText(command, id, commandArguments));
  for (;;) {
    const line = await lines.line(deadline);
    if (!line.includes(id)) continue;
    const answer = answerSchema.safeParse(JSON.parse(line)).data;
    if (answer?.return !== undefined) return answer.return;
    throw new CommandRefused(command, answer?.error?.class, answer?.error?.desc);
  }
}
