/** For commands that run until the user ends them, and must then clean up. */
import { EXIT_CODES, ExitWith } from '../output/exit-codes.ts';
import type { Terminal } from '../output/terminal.ts';
import { signalExitCode } from './lock/child.ts';

/** Runs `work`. A signal makes it throw `ExitWith` instead of ending the process. The caller must then end the work. */
export async function untilStopped({ takeSignals, interrupted }: Terminal, work: () => Promise<void>): Promise<void> {
  const stopped = Promise.withResolvers<never>();
  const interrupt = () => stopped.reject(new ExitWith(EXIT_CODES.interrupted));
  const giveBack = takeSignals?.((signal) => stopped.reject(new ExitWith(signalExitCode(signal))));
  interrupted.addEventListener('abort', interrupt);
  if (interrupted.aborted) interrupt();
  try {
    await Promise.race([stopped.promise, work()]);
  } finally {
    interrupted.removeEventListener('abort', interrupt);
    giveBack?.();
  }
}
