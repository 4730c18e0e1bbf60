/** Runs the live display of `top` on a terminal, and always restores the terminal afterwards. */
import { emitKeypressEvents, type Key } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import type { Usage } from '@n3x/core/api/usage-routes';
import { N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { EXIT_CODES, ExitWith } from '../../output/exit-codes.ts';
import type { UsageOrder } from '../../output/usage-text.ts';
import { isDenial } from '../../sdk/client/answers.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { untilStopped } from '../../verbs/until-stopped.ts';
import { Screen } from './screen.ts';

/**
 * Escape sequences that enter and leave the alternate screen, with the cursor hidden and line wrapping off (xterm's
 * private modes).
 */
const ENTER_SCREEN = '\x1b[?1049h\x1b[?25l\x1b[?7l';
const LEAVE_SCREEN = '\x1b[?7h\x1b[?25h\x1b[?1049l';

/** The first measurement to show, and how to get the next ones. */
export interface LiveOptions {
  readonly first: Usage;
  readonly measure: (signal: AbortSignal) => Promise<Usage>;
  readonly intervalMs: number;
  readonly order: UsageOrder;
}

/**
 * Redraws and measures in a loop until `signal` aborts. The last measurements stay on screen while n3xd does not
 * answer.
 */
async function keepMeasuring(live: LiveOptions, screen: Screen, draw: () => void, signal: AbortSignal): Promise<void> {
  let measuredAt = new Date();
  while (!signal.aborted) {
    draw();
    await pause(live.intervalMs, undefined, { signal });
    try {
      screen.usage = await live.measure(signal);
      screen.problem = undefined;
      measuredAt = new Date();
    } catch (error) {
      if (!(error instanceof N3xError || error instanceof ConnectionError)) throw error;
      screen.problem = printable(`figures of ${measuredAt.toTimeString().slice(0, 8)}: ${error.message}`);
      if (isDenial(error)) throw error;
    }
  }
}

/** Shows the usage until the user quits. */
export async function showLive(context: Context, live: LiveOptions): Promise<void> {
  const { stdin, stdout } = context.terminal;
  const screen = new Screen(live.first, live.order);
  const stopMeasuring = new AbortController();
  const quit = Promise.withResolvers<void>();
  const draw = (): void => {
    const size = { rows: stdout.rows || 24, columns: stdout.columns || 80 };
    const lines = screen.lines(size, context.options.output === 'wide', context.paint);
    const rows = Array.from({ length: size.rows }, (_, at) => `\x1b[K${lines[at] ?? ''}`);
    // Park the cursor on the second line, so that a note about a slow answer overwrites only the help.
    stdout.write(`\x1b[H${rows.join('\r\n')}\x1b[2H`);
  };
  const press = (_text: unknown, { name = '', ctrl }: Key): void => {
    if (ctrl === true && name === 'c') quit.reject(new ExitWith(EXIT_CODES.interrupted));
    else if (name === 'q' || name === 'escape') quit.resolve();
    else if (ctrl !== true) screen.press(name);
    draw();
  };
  emitKeypressEvents(stdin);
  // If the terminal has gone away, both reading and leaving raw mode emit an error.
  stdin.on('keypress', press).once('end', quit.resolve).on('error', quit.reject);
  stdin.setRawMode?.(true);
  stdout.on('resize', draw).write(ENTER_SCREEN);
  try {
    await untilStopped(context.terminal, () =>
      Promise.race([quit.promise, keepMeasuring(live, screen, draw, stopMeasuring.signal)]),
    );
  } finally {
    stopMeasuring.abort();
    stdout.off('resize', draw).write(LEAVE_SCREEN);
    stdin.setRawMode?.(false);
    stdin.off('keypress', press).pause();
  }
}
