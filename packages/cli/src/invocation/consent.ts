/** Asks the user to confirm an irreversible action. */
import { createInterface } from 'node:readline/promises';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { type Consequence, consequencesText } from '@n3x/core/model/consent';
import { CommandFailure, Interrupted } from '../output/error-report.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Terminal } from '../terminal/terminal.ts';

/** What a question needs of a command's `Context`. */
interface Context {
  readonly terminal: Terminal;
  readonly options: { readonly yes?: true };
  readonly agreed: Set<string>;
  restartClock(): void;
}

const WITHOUT_TERMINAL = 'to confirm without a terminal, add --yes';

/**
 * Resolves when the user agrees: immediately if `yes` is set, or else after the user has typed `name` at a terminal.
 * Throws `UsageError` if the user declines or there is no terminal. Deadlines that are created afterwards count from
 * the answer.
 */
export async function agree(context: Context, warning: string, name: string, yes: boolean): Promise<void> {
  if (yes) return;
  const { stdin, stderr, interrupted } = context.terminal;
  if (stdin.isTTY !== true) {
    throw new UsageError(`nothing was changed: ${warning}`, WITHOUT_TERMINAL);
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

/** Like {@link agree}, for the harms that n3xd has found. Without a terminal, it throws their refusal. */
export async function agreeToHarms(context: Context, harms: readonly Consequence[]): Promise<void> {
  const consequences = harms.filter(({ message }) => !context.agreed.has(message));
  if (consequences.length === 0 || context.options.yes === true) return;
  if (context.terminal.stdin.isTTY !== true) {
    const message = printable(`nothing was changed, because this would follow: ${consequencesText(consequences)}`);
    throw new CommandFailure(ERROR_CODES.refused, message, { hint: WITHOUT_TERMINAL, details: { consequences } });
  }
  const lines = consequences.map(({ message }) => `  ${printable(message)}`);
  await agree(context, ['If you continue:', ...new Set(lines)].join('\n'), 'yes', false);
  for (const { message } of consequences) context.agreed.add(message);
}
