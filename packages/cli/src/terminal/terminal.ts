/**
 * The standard streams, environment and signals of a command. The program passes those of its process, and tests pass
 * fakes.
 */
import type { Readable, Writable } from 'node:stream';
import { styleText } from 'node:util';

/** An output stream. The optional fields are present on a terminal. */
export interface OutputStream extends Writable {
  readonly isTTY?: boolean;
  readonly columns?: number;
  readonly rows?: number;
}
/** Standard input; `setRawMode` is there on a terminal. With `io`, the terminal adds no CR to a printed LF either. */
export interface InputStream extends Readable {
  readonly isTTY?: boolean;
  setRawMode?(mode: boolean | 'io'): unknown;
}

/** The surroundings of one run. */
export interface Terminal {
  readonly stdout: OutputStream;
  readonly stderr: OutputStream;
  readonly stdin: InputStream;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  /** When the run began, on the clock of `performance.now()`: deadlines count from there. */
  readonly startedAtMs: number;
  /** Aborts when the user interrupts. */
  readonly interrupted: AbortSignal;
  /** Passes all signals that would end the process to `handler`, until the returned function is called. */
  readonly takeSignals?: (handler: (signal: NodeJS.Signals) => void) => () => void;
  /** For work that must clean up. Until disposal, the first signal of any kind only sets `interrupted`. */
  readonly delayExit?: () => Disposable;
}

/** Colours that carry a meaning. */
export type Tone = 'good' | 'busy' | 'bad' | 'faint';

const STYLES = { good: 'green', busy: 'yellow', bad: 'red', faint: 'dim' } as const;

/** Gives text its colour; leaves it as it is where colours are not wanted. */
export type Paint = (tone: Tone, text: string) => string;

/** Makes the painter for one stream. */
export function painter(enabled: boolean): Paint {
  return (tone, text) => (enabled ? styleText(STYLES[tone], text, { validateStream: false }) : text);
}
