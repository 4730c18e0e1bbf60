/** Asks before something that cannot be taken back. */
import { createInterface } from 'node:readline/promises';
import { Interrupted } from '../output/error-report.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import type { Context } from './context.ts';

/**
 * Resolves when the user agrees: immediately with `yes`, else after the user typed `name` at a terminal.
 * Throws `UsageError` when not, or when nobody can be asked; then nothing was changed.
 * Time limits that are made afterwards count from the answer.
 */
export async function agree(context: Context, warning: string, name: string, yes: boolean): Promise<void> {
  if (yes) return;
  const { stdin, stderr, interrupted } = context.terminal;
  if (stdin.isTTY !== true) {
    throw new UsageError(`nothing was changed: ${warning}`, 'to confirm without a terminal, add --yes');
  }
  stderr.write(`${warning}\n`);
  const asking = createInterface({ input: stdin, output: stderr });
  // Ctrl-D ends the question without an answer, which is a no. While it asks, Ctrl-C sends no signal.
  let isInterrupted = false;
  asking.once('SIGINT', () => {
    isInterrupted = true;
    asking.close();
  });
  const gone = new Promise<undefined>((resolve) => asking.once('close', () => resolve(undefined)));
  const answer = asking.question(`Type ${name} to continue: `, { signal: interrupted }).catch(() => undefined);
  const said = await Promise.race([answer, gone]);
  asking.close();
  if (said === undefined) stderr.write('\n');
  if (isInterrupted) throw new Interrupted('nothing was changed', `run it again, and type ${name}`);
  if (said?.trim() !== name) throw new UsageError(`nothing was changed: you did not type ${name}`);
  context.restartClock();
}
