/** A progress line, which is drawn only on a terminal. */

import { formatSpan } from '../sdk/texts/age.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { OutputStream } from './terminal.ts';

const FRAMES = ['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏'] as const;
const FRAME_MS = 100;

/** A progress line. `update` may be called at any rate; `stop` removes the line. */
export interface Progress {
  update(text: string): void;
  stop(): void;
}

const SILENT: Progress = { update: () => undefined, stop: () => undefined };

/** The streams that currently show a progress line. */
const inUse = new WeakSet<OutputStream>();

/**
 * Starts a progress line on `stream`. It draws nothing if `stream` is not a terminal or already shows one, or if
 * `quiet` is set.
 */
export function startProgress(stream: OutputStream, quiet: boolean): Progress {
  if (quiet || stream.isTTY !== true || inUse.has(stream)) return SILENT;
  inUse.add(stream);
  const startedAtMs = performance.now();
  let frame = 0;
  let text = '';
  const draw = () => {
    const span = formatSpan(performance.now() - startedAtMs);
    const width = Math.max(20, (stream.columns || 80) - 1);
    const line = `${FRAMES[frame % FRAMES.length]} ${printable(text)} (${span})`;
    stream.write(`\r\u001b[K${line.length > width ? `${line.slice(0, width - 1)}…` : line}`);
    frame += 1;
  };
  const timer = setInterval(draw, FRAME_MS);
  return {
    update(next) {
      text = next;
      draw();
    },
    stop() {
      clearInterval(timer);
      inUse.delete(stream);
      stream.write('\r\u001b[K');
    },
  };
}
