/**
 * The fencing watchdog under systemd: `watchdog.sh` as a transient service. It "counts" down to a deadline, and then
 * "fires": it freezes or kills the fenced VMs. The script measures the time itself, because systemd restarts its timers
 * at each `systemctl daemon-reload`, which every change of a host's configuration causes.
 */

import { bootMs } from '../../base/boot-clock.ts';
import { type Exec, exec, type RunResult } from '../../base/exec.ts';
import { readProcess } from '../../base/process-identity.ts';
import { pause } from '../../base/waiting.ts';
import type { FenceDirectory, ListedProcess } from './fence-directory.ts';
import { CALL_TIMEOUT_MS, startService } from './transient-service.ts';
import { type FencingWatchdog, hundredths } from './watchdog.ts';
import { isAwake } from './watchdog-process.ts';

/** Time limit in ms for stopping the units after a deadline. */
const FIRING_TIMEOUT_MS = 60_000;
const POLL_MS = 20;

/** The service that is currently counting down. */
interface CountingService {
  readonly number: number;
  readonly process: ListedProcess;
  /** In hundredths of a second on the boot clock. */
  readonly deadline: number;
}

/** Runs the watchdog services of a fence directory, one at a time. */
export class WatchdogUnit implements FencingWatchdog {
  readonly kind = 'systemd';
  readonly #directory: FenceDirectory;
  readonly #exec: Exec;
  #counting: CountingService | null = null;
  /**
   * Number of the last service. It is greater than the numbers of all earlier ones, including those from an earlier
   * n3xd.
   */
  #lastServiceNumber = 0;

  constructor(directory: FenceDirectory, run: Exec = exec) {
    this.#directory = directory;
    this.#exec = run;
  }

  async arm(deadlineMs: number): Promise<void> {
    await this.#waitForFiring();
    const deadline = hundredths(deadlineMs);
    if (await this.#extendDeadline(deadline)) return;
    await this.#directory.bringForward(deadline);
    const started = await this.#start(deadline);
    await this.#directory.write('deadline', String(deadline));
    // Services with a lower number now exit without killing anything. The new service may already be counting.
    await this.#directory.write('watchdog', String(this.#lastServiceNumber));
    this.#counting = started;
    // An earlier service may have decided to fire before it read the new deadline. Let it finish first.
    await this.#waitForFiring();
  }

  async isCounting(): Promise<boolean> {
    return this.#counting !== null && (await isAwake(this.#counting.process));
  }

  async disarm(): Promise<void> {
    await this.#directory.write('watchdog', 'none');
    await this.#run(['systemctl', 'stop', '--no-block', `n3x-fence-${this.#directory.id}-*.service`]);
    this.#counting = null;
  }

  describe(): string {
    return 'systemd service';
  }

  /** Gives the counting service a later deadline. False when a new service is needed. */
  async #extendDeadline(deadline: number): Promise<boolean> {
    const counting = this.#counting;
    if (counting === null || deadline < counting.deadline || !(await isAwake(counting.process))) return false;
    await this.#directory.write('deadline', String(deadline));
    // The script creates its `firing.` file before it reads the deadline for the last time. So without that file, it
    // will still see the new deadline.
    await this.#waitForFiring();
    if ((await this.#directory.has('fired')) || !(await isAwake(counting.process))) return false;
    if ((await this.#directory.read('watchdog')) !== String(counting.number)) return false;
    this.#counting = { ...counting, deadline };
    return true;
  }

  /** Starts a new service. Returns null if the deadline has passed and the service has already ended. */
  async #start(deadline: number): Promise<CountingService | null> {
    this.#lastServiceNumber = Math.max(this.#lastServiceNumber + 1, Math.floor(bootMs()));
    const unit = this.#unitName(this.#lastServiceNumber);
    const script = this.#directory.watchdogInput(deadline, this.#lastServiceNumber);
    await startService(this.#exec, { unit, description: 'Fencing watchdog of n3xd', argv: ['/bin/sh', '-s'], script });
    const shown = await this.#run(['systemctl', 'show', '--property=MainPID', '--value', `${unit}.service`]);
    const pid = Number(shown.stdout.trim());
    const stat = pid > 1 ? await readProcess(pid) : undefined;
    if (stat !== undefined)
      return { number: this.#lastServiceNumber, process: { pid, startTicks: stat.startTicks }, deadline };
    // With a deadline in the past, it may have ended already.
    if (hundredths(bootMs()) >= deadline) return null;
    await this.#run(['systemctl', 'stop', '--no-block', `${unit}.service`]);
    throw new Error(`${unit}.service ended too early`);
  }

  /**
   * Waits until every service whose deadline has passed has finished firing. Otherwise it would hit VMs that start
   * later.
   */
  async #waitForFiring(): Promise<void> {
    const end = performance.now() + FIRING_TIMEOUT_MS;
    for (const name of await this.#directory.firing()) {
      while (await this.#directory.has(`firing.${name}`)) {
        const running = await this.#run(['systemctl', 'is-active', '--quiet', `${this.#unitName(name)}.service`]);
        // Its script was killed, or the host hung. The new service repeats its work.
        if (running.code !== 0) break;
        if (performance.now() >= end) throw new Error('units are still stopping after the last deadline');
        await pause(POLL_MS, NEVER_ABORTED);
      }
      await this.#directory.remove(`firing.${name}`);
    }
  }

  #unitName(number: number | string): string {
    return `n3x-fence-${this.#directory.id}-${number}`;
  }

  #run(argv: readonly [string, ...string[]]): Promise<RunResult> {
    return this.#exec(argv, { timeoutMs: CALL_TIMEOUT_MS });
  }
}

const NEVER_ABORTED = new AbortController().signal;
