/** The context in which a cluster test makes its requests. */
import { Context } from '../../invocation/context.ts';

/** Settings of such a context. */
export interface WorkSettings {
  /** The default of `--timeout`. */
  readonly timeout: string;
  /** Returns the signal that ends the current waits, instead of Ctrl-C. */
  readonly signal: () => AbortSignal;
  /** Where ssh remembers the keys of guests. */
  readonly stateDirectory?: string;
}

/** A context for the user's cluster that prints nothing. The caller closes it. */
export function workContext(
  { terminal, options }: Context,
  { timeout, signal, stateDirectory }: WorkSettings,
): Context {
  const workTerminal = {
    ...terminal,
    env: { ...terminal.env, ...(stateDirectory !== undefined && { XDG_STATE_HOME: stateDirectory }) },
    get interrupted() {
      return signal();
    },
  };
  const context = new Context(workTerminal, { timeout, ...options, output: 'json', quiet: true });
  context.restartClock();
  return context;
}
