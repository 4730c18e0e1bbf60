/** For commands that run until the user ends them, and must then clean up. */

import { constants } from 'node:os';
import { EXIT_CODES, ExitWith } from '../output/exit-codes.ts';
import type { Terminal } from '../terminal/terminal.ts';

/**
 * Runs `work`. A signal makes this function throw `ExitWith` instead of ending the process. The caller must then stop
 * the work.
 */
export async function untilStopped({ takeSignals, interrupted }: Terminal, work: () => Promise<void>): Promise<void> {
  const stopped = Promise.withResolvers<never>();
  const interrupt = () => stopped.reject(new ExitWith(EXIT_CODES.interrupted));
  const releaseSignals = takeSignals?.((signal) => stopped.reject(new ExitWith(signalExitCode(signal))));
  interrupted.addEventListener('abort', interrupt);
  if (interrupted.aborted) interrupt();
  try {
    await Promise.race([stopped.promise, work()]);
  } finally {
    interrupted.removeEventListener('abort', interrupt);
    releaseSignals?.();
  }
}

/** Exit code of a process that a signal ended, as shells count it. */
export function signalExitCode(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}
