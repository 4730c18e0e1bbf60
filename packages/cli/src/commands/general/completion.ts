import { SCRIPTS } from '../../completion/scripts.ts';
import type { Context } from '../../invocation/context.ts';
import { parseChoice, SHELLS } from '../../sdk/requests/choices.ts';

/** `completion SHELL`. */
export async function completion(context: Context, args: readonly string[]): Promise<void> {
  context.write(SCRIPTS[parseChoice('shell', args[0] ?? '', SHELLS)]);
}
