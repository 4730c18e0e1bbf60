/**
 * The fencing watchdog without systemd: `watchdog.sh` as one small process in its own session. It "counts" down to a
 * deadline, and then "fires": it freezes or kills the fenced VMs. A later deadline only replaces a file that the
 * process reads. A new process is needed the first time, for an earlier deadline, and after the last one has fired or
 * died.
 */
import { constants as fsConstants } from 'node:fs';
import { join } from 'node:path';
import { bootMs } from '../../base/boot-clock.ts';
import { open } from '../../base/disk.ts';
import { childEnvironment, execDetached, signalGroup } from '../../base/exec.ts';
import { readProcess } from '../../base/process-identity.ts';
import { pause } from '../../base/waiting.ts';
import type { FenceDirectory, ListedProcess } from './fence-directory.ts';
import { type FencingWatchdog, hundredths } from './watchdog.ts';

/** Time limit in ms for a new watchdog to report that it is counting down. */
const START_TIMEOUT_MS = 5_000;
/** Time limit in ms for a firing watchdog to kill everything. */
const FIRING_TIMEOUT_MS = 10_000;
const POLL_MS = 10;

/** The watchdog process of a fence directory. */
export class WatchdogProcess implements FencingWatchdog {
  readonly kind = 'direct';
  readonly #directory: FenceDirectory;
  #process: ListedProcess | null = null;
  /** The deadline of the running process, in hundredths of a second on the boot clock. */
  #deadline = 0;

  constructor(directory: FenceDirectory) {
    this.#directory = directory;
  }

  async arm(deadlineMs: number): Promise<void> {
    const deadline = hundredths(deadlineMs);
    if (await this.isCounting()) {
      await this.#directory.write('deadline', String(deadline));
      // A watchdog accepts only later deadlines. If it decided to fire before it read this deadline, it has created a
      // `firing.` file.
      if (deadline >= this.#deadline && (await this.#hasAcceptedDeadline())) {
        this.#deadline = deadline;
        return;
      }
    }
    await this.#waitForFiring();
    // The file `watchdog` has the pid of the current watchdog. While it is absent, every running watchdog keeps
    // counting.
    await this.#directory.remove('watchdog');
    await this.#directory.bringForward(deadline);
    const started = await this.#start(deadline);
    await this.#directory.write('deadline', String(deadline));
    // From now on, all other watchdogs of this directory end.
    await this.#directory.write('watchdog', String(started.pid));
    const former = this.#process;
    this.#process = started;
    this.#deadline = deadline;
    // A watchdog of an earlier daemon may have decided to fire before it read the new files.
    await this.#waitForFiring();
    // Kill the former watchdog: if the directory were removed now, it would never learn that it has been replaced.
    if (former !== null && (await isAwake(former))) signalGroup(former.pid, 'SIGKILL');
    if (bootMs() < deadlineMs && !(await isAwake(started))) throw new Error('the watchdog process ended too early');
  }

  async isCounting(): Promise<boolean> {
    return this.#process !== null && (await isAwake(this.#process));
  }

  async disarm(): Promise<void> {
    await this.#directory.write('watchdog', 'none');
    if (this.#process !== null && (await isAwake(this.#process))) signalGroup(this.#process.pid, 'SIGKILL');
    this.#process = null;
  }

  describe(): string {
    return 'watchdog process';
  }

  /** Whether the watchdog has accepted the deadline that was just written, and has not fired on the old one. */
  async #hasAcceptedDeadline(): Promise<boolean> {
    const { pid } = this.#process ?? { pid: 0 };
    const end = performance.now() + FIRING_TIMEOUT_MS;
    while (await this.#directory.has(`firing.${pid}`)) {
      if (this.#process === null || !(await isAwake(this.#process)) || performance.now() >= end) return false;
      await pause(POLL_MS, NEVER_ABORTED);
    }
    // The watchdog writes `fired` before it removes its `firing.` file and exits. So a live process may still have
    // fired.
    if (await this.#directory.has('fired')) return false;
    return this.#process !== null && (await isAwake(this.#process));
  }

  /**
   * Waits until every watchdog whose deadline has passed has finished firing. Otherwise it would hit VMs that start
   * later.
   */
  async #waitForFiring(): Promise<void> {
    const end = performance.now() + FIRING_TIMEOUT_MS;
    for (const name of await this.#directory.firing()) {
      while ((await this.#directory.has(`firing.${name}`)) && (await readProcess(Number(name))) !== undefined) {
        if (performance.now() >= end) {
          throw new Error(`watchdog process ${name} is still killing VMs after the last deadline`);
        }
        await pause(POLL_MS, NEVER_ABORTED);
      }
      await this.#directory.remove(`firing.${name}`);
    }
  }

  /** Starts a watchdog process, and waits until it prints `counting`. */
  async #start(deadline: number): Promise<ListedProcess> {
    const outputPath = join(this.#directory.path, 'answer');
    await this.#directory.remove('answer');
    await using input = await open('/dev/null', fsConstants.O_RDONLY);
    await using output = await open(outputPath, 'w', 0o644);
    const child = await execDetached(this.#directory.watchdog(deadline), {
      cwd: '/',
      env: childEnvironment(),
      stdio: [input.fd, output.fd, output.fd],
    });
    const pid = child.pid ?? 0;
    const end = performance.now() + START_TIMEOUT_MS;
    for (;;) {
      const printed = (await this.#directory.read('answer')) ?? '';
      const stat = await readProcess(pid);
      // With a deadline in the past, it may have finished already.
      if (printed === 'counting') return { pid, startTicks: stat?.startTicks ?? '' };
      if (stat === undefined || performance.now() >= end) {
        signalGroup(pid, 'SIGKILL');
        throw new Error(
          `the watchdog process did not start counting${printed === '' ? '' : `: ${printed.split('\n').at(-1)}`}`,
        );
      }
      await pause(POLL_MS, NEVER_ABORTED);
    }
  }
}

const NEVER_ABORTED = new AbortController().signal;

/** Whether a process exists and is neither stopped nor dead. */
export async function isAwake(process: ListedProcess): Promise<boolean> {
  const stat = await readProcess(process.pid);
  return stat !== undefined && stat.startTicks === process.startTicks && !['T', 't'].includes(stat.state);
}
