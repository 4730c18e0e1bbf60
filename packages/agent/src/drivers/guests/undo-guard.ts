/**
 * The undo guard: a separate process that undoes a pause or a freeze of a guest when n3xd dies or hangs. See undo.sh.
 */
import { execWithSocket, signalGroup } from '../../base/exec.ts';
import { inlineScript } from '../../base/inline-script.ts';
import type { LineSocket } from '../qmp/line-socket.ts';

const SCRIPT = inlineScript(new URL('./undo.sh', import.meta.url));

/** A request that undoes a pause or a freeze, and a string by which its answer is recognised. */
export interface Undo {
  readonly request: string;
  readonly answer: string;
}

/** A running guard. */
export interface Guard {
  /** True if the guard has certainly not sent its request yet. */
  isWaiting(): boolean;
  /** Ends the guard. Unless `isUndone`, it sends its request first. */
  end(isUndone: boolean): void;
}

/** Starts a guard that sends `undo` after `limitMs`, or when n3xd dies. Rejects when it cannot start. */
export async function startGuard(lines: LineSocket, undo: Undo, limitMs: number): Promise<Guard> {
  const deadline = performance.now() + limitMs;
  const seconds = String(Math.ceil(limitMs / 1000));
  const child = await execWithSocket([...SCRIPT, seconds, undo.request, undo.answer], lines.socket);
  const isAlive = () => child.exitCode === null && child.signalCode === null;
  return {
    isWaiting: () => isAlive() && performance.now() < deadline,
    end(isUndone) {
      if (isUndone && isAlive()) signalGroup(child.pid, 'SIGKILL');
      child.stdin?.destroy();
    },
  };
}
