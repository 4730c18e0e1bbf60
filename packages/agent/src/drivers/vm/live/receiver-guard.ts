/**
 * Starts a guard process that kills the receiving QEMU of a live migration when n3xd dies or hangs. See
 * receiver-guard.sh.
 */

import { execPiped } from '../../../base/exec.ts';
import { inlineScript } from '../../../base/inline-script.ts';
import type { Guest, Session } from './session.ts';

const SCRIPT = inlineScript(new URL('./receiver-guard.sh', import.meta.url));
/** Time without a heartbeat after which the guard kills QEMU. By then the source has given up. */
const SILENCE_SECONDS = 20;
const BEAT_MS = 2_000;

/** Starts the guard. It ends with the session, or when the returned function is called. */
export function guardReceiver({ pid }: Guest, session: Session, silenceSeconds = SILENCE_SECONDS): () => void {
  const child = execPiped([...SCRIPT, String(silenceSeconds), String(pid)]);
  child.on('error', (error) => session.end(error));
  // Ignore a broken pipe: a guard that has ended has killed its QEMU, which the session notices.
  child.stdin.on('error', () => undefined);
  const beats = setInterval(() => child.stdin.write('alive\n'), BEAT_MS);
  const end = (): void => {
    clearInterval(beats);
    child.kill('SIGKILL');
    child.stdin.destroy();
  };
  session.own(end);
  return end;
}
