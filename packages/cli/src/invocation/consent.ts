/** Asks the user to confirm an irreversible action. */
import { createInterface } from 'node:readline/promises';
import { Interrupted } from '../output/error-report.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import type { Context } from './context.ts';

/**
 * Resolves when the user agrees: immediately if `yes` is set, or else after the user has typed `name` at a terminal.
 * Throws `UsageError` if the user declines or there is no terminal. Deadlines that are created afterwards count from
 * the answer.
 */
export async function agree(context: Context, warning: string, name: string, yes: boolean): Promise<void> {
  if (yes) return;
  const { stdin, stderr, interrupted } = context.terminal;
  if (stdin.isTTY !== true) {
    throw new UsageError(`nothing was changed: ${warning}`, 'to confirm without a terminal, add --yes');
  }
  stderr.write(`${warning}\n`);
  const readline = createInterface({ input: stdin, output: stderr });
  // Ctrl-D closes the prompt without an answer, which counts as no. During the prompt, Ctrl-C raises a readline event
  // instead of a signal.
  let isInterrupted = false;
  readline.once('SIGINT', () => {
    isInterrupted = true;
    readline.close();
  });
  const closed = new Promise<undefined>((resolve) => readline.once('close', () => resolve(undefined)));
  const answer = readline.question(`Type ${name} to continue: `, { signal: interrupted }).catch(() => undefined);
  const typed = await Promise.race([answer, closed]);
  readline.close();
  if (typed === undefined) stderr.write('\n');
  if (isInterrupted) throw new Interrupted('nothing was changed', `run it again, and type ${name}`);
  if (typed?.trim() !== name) throw new UsageError(`nothing was changed: you did not type ${name}`);
  context.restartClock();
}
