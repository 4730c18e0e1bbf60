/** Reboots the host or powers it off, and tells whether it is shutting down. */
import { N3xError } from '@n3x/core/base/errors';
import { bootId } from '../../base/boot-clock.ts';
import { type Exec, exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';

const CALL_TIMEOUT_MS = 1_000;
const POWER_TIMEOUT_MS = 10_000;

/** Whether systemd is shutting the host down. False if systemd is not the init system, or if in doubt. */
export async function isShuttingDown(
  run: Exec = exec,
  hasSystemd: () => Promise<boolean> = () => exists('/run/systemd/system'),
): Promise<boolean> {
  if (!(await hasSystemd())) return false;
  const { stdout } = await run(['systemctl', 'is-system-running'], { timeoutMs: CALL_TIMEOUT_MS });
  return stdout.trim() === 'stopping';
}

/** The verb of `systemctl` that ends a boot. */
export type PowerAction = 'reboot' | 'poweroff';

/** Reboots this host or powers it off. One instance lasts for one run of n3xd. */
export class HostPower {
  /** Why n3xd cannot reboot the host or power it off. In a message, the text follows the name of the host. */
  readonly problem: string | undefined;
  readonly bootId = bootId;
  readonly #run: Exec;
  #requestedAction: PowerAction | undefined;

  /**
   * Only a service of the host's systemd gets the time to shut its guests down. An n3xd that was started by hand, as for
   * a trial on a laptop, must not take the machine down.
   */
  constructor(run: Exec, environment: NodeJS.ProcessEnv) {
    this.#run = run;
    const isService = environment['NOTIFY_SOCKET'] === '/run/systemd/notify';
    this.problem = isService
      ? undefined
      : 'does not run n3xd as a service of systemd: reboot it or power it off by hand';
  }

  /**
   * Asks systemd to reboot or power off. Returns false if this n3xd has already asked for the same. Rejects with an
   * `N3xError` about host `name`.
   */
  async order(action: PowerAction, name: string): Promise<boolean> {
    const refusal = (why: string) => new N3xError('N3X_REFUSED', `host ${name} ${why}`, { details: { name } });
    if (this.problem !== undefined) throw refusal(this.problem);
    if (await isShuttingDown(this.#run, async () => true)) {
      if (this.#requestedAction === action) return false;
      throw refusal('is already shutting down for another reason');
    }
    const { code, stderr, spawnError } = await this.#run(['systemctl', action], { timeoutMs: POWER_TIMEOUT_MS });
    // The shutdown may end systemctl itself.
    if (code !== 0 && !(await isShuttingDown(this.#run, async () => true))) {
      const why = stderr.trim().split('\n')[0] || (spawnError ?? 'it gave no answer');
      throw new N3xError('N3X_DRIVER', `systemctl ${action} failed on host ${name}: ${why}`, { details: { name } });
    }
    this.#requestedAction = action;
    return true;
  }
}
