/** Tells whether this daemon ends because the whole host is shutting down. */
import { type Exec, exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';

const CALL_TIMEOUT_MS = 1_000;

/** Whether systemd, if it is the init, is shutting the host down. When in doubt, no. */
export async function isShuttingDown(
  run: Exec = exec,
  booted: () => Promise<boolean> = () => exists('/run/systemd/system'),
): Promise<boolean> {
  if (!(await booted())) return false;
  const { stdout } = await run(['systemctl', 'is-system-running'], { timeoutMs: CALL_TIMEOUT_MS });
  return stdout.trim() === 'stopping';
}
