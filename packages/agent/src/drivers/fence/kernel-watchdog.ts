/**
 * Backs up the fencing watchdog with the kernel's software watchdog, softdog. The resetter (`resetter.pl`) is a process
 * that keeps softdog's timer set, so that the kernel resets the host if a guest still executes after its deadline.
 */
import { constants } from 'node:fs';
import { basename } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { RESET_ALLOWANCE_MS } from '@n3x/core/model/host/kernel-watchdog';
import { NO_DEADLINE_MS } from '@n3x/core/ports/fence';
import { bootMs } from '../../base/boot-clock.ts';
import { access, open, readdir } from '../../base/disk.ts';
import { childEnvironment, exec, execDetached, signalGroup } from '../../base/exec.ts';
import { readIfThere, unlessMissing } from '../../base/files.ts';
import { readProcess } from '../../base/process-identity.ts';
import { pause } from '../../base/waiting.ts';
import { SOFTDOG } from '../host/board.ts';
import type { FenceDirectory, ListedProcess } from './fence-directory.ts';
import { RESETTER, SYSTEM_CALLS } from './locked-script.ts';
import { startService } from './transient-service.ts';
import { type FencingWatchdog, hundredths } from './watchdog.ts';
import { isAwake } from './watchdog-process.ts';

const DEVICES = '/sys/class/watchdog';
/** Time limits in ms: for a new resetter to set the timer, and for an old one to exit after a signal. */
const START_TIMEOUT_MS = 5_000;
const EXIT_TIMEOUT_MS = 1_000;
const POLL_MS = 20;
/** Time in ms before an optional watchdog that has failed is tried again. An attempt may delay a lease. */
const RETRY_MS = 60_000;
const DEVICE_TAKEN_HINT = 'if that is systemd, set its WatchdogDevice to a hardware watchdog';
const NEVER_ABORTED = new AbortController().signal;

/** The shell line that starts the resetter, in the same way as `watchdog.sh` starts `freezer.pl`. */
const START_COMMAND =
  'PATH=$PATH:/run/current-system/sw/bin:/usr/bin:/bin MALLOC_TOP_PAD_=1048576 LC_ALL=C exec perl -e "$@"';

/** Returns the device of softdog. Rejects with a message for users if it cannot be used. */
async function findSoftdog(): Promise<string> {
  for (const name of (await unlessMissing(readdir(DEVICES))) ?? []) {
    const read = async (attribute: string) => (await readIfThere(`${DEVICES}/${name}/${attribute}`))?.trim();
    if ((await read('identity')) !== SOFTDOG) continue;
    if ((await read('nowayout')) !== '1') return `/dev/${name}`;
    throw new Error('fence.kernel_watchdog needs a softdog that can be stopped: load it with nowayout=0');
  }
  throw new Error(
    'fence.kernel_watchdog needs the kernel module softdog: load it with `modprobe softdog`, or turn the key off',
  );
}

/**
 * Like {@link findSoftdog}, but it also rejects if another program has the device, or if it is missing, as in a
 * container. A resetter that is just starting has not written its file yet, and gets `waitMs` for that.
 */
export async function checkSoftdog(directory: FenceDirectory, waitMs = START_TIMEOUT_MS): Promise<string> {
  const device = await findSoftdog();
  await access(device, constants.W_OK);
  const state = `${DEVICES}/${basename(device)}/state`;
  const limitMs = performance.now() + waitMs;
  while ((await readIfThere(state))?.trim() === 'active' && !(await directory.has('resetter'))) {
    if (performance.now() >= limitMs)
      throw new Error(`fence.kernel_watchdog needs ${device}, which another program has: ${DEVICE_TAKEN_HINT}`);
    await pause(POLL_MS, NEVER_ABORTED);
  }
  return device;
}

/** Keeps one resetter running for as long as a deadline lies ahead, or a guest executes after it. */
export class KernelWatchdog {
  readonly #directory: FenceDirectory;
  readonly #kind: FencingWatchdog['kind'];
  /** The last deadline that a resetter has got from this n3xd. */
  #deadlineMs = Number.NEGATIVE_INFINITY;
  /** The last failure of {@link armIfPossible}, and its monotonic time. */
  #failure: { readonly message: string; readonly atMs: number } | undefined;

  constructor(directory: FenceDirectory, kind: FencingWatchdog['kind']) {
    this.#directory = directory;
    this.#kind = kind;
  }

  /**
   * Makes sure that a resetter runs with this deadline. Call it once the directory has that deadline. Rejects if the
   * kernel's timer could not be set.
   */
  async arm(deadlineMs: number): Promise<void> {
    if (deadlineMs === NO_DEADLINE_MS) return await this.disarm();
    // A running resetter accepts only later deadlines, and may exit once its last deadline has passed.
    const canExtend = deadlineMs >= this.#deadlineMs && bootMs() < this.#deadlineMs;
    if (!canExtend || (await this.#state()) !== 'awake') await this.#replace(deadlineMs);
    this.#deadlineMs = deadlineMs;
  }

  /** Like {@link arm}, but it returns why the timer could not be set. The timer is then stopped. */
  async armIfPossible(deadlineMs: number): Promise<string | undefined> {
    if (deadlineMs === NO_DEADLINE_MS) {
      await this.disarm();
      return undefined;
    }
    // A resetter may have come up after its attempt was given up, and then needs care like any other.
    const hasResetter = await this.#directory.has('resetter');
    if (!hasResetter && performance.now() < (this.#failure?.atMs ?? -RETRY_MS) + RETRY_MS)
      return this.#failure?.message;
    try {
      if (!hasResetter) await checkSoftdog(this.#directory, 0);
      await this.arm(deadlineMs);
      this.#failure = undefined;
    } catch (error) {
      this.#failure = { message: describeError(error), atMs: performance.now() };
      await this.disarm();
    }
    return this.#failure?.message;
  }

  /** Whether the timer runs without a resetter. The kernel would then reset the host, even if all guests have stopped. */
  async isAbandoned(): Promise<boolean> {
    return (await this.#state()) === 'lost';
  }

  /** Stops the timer, also that of an earlier n3xd. */
  async disarm(): Promise<void> {
    this.#deadlineMs = Number.NEGATIVE_INFINITY;
    const holder = await this.#deviceHolder();
    if (holder === undefined) return;
    await endResetter(holder);
    // A resetter that exits cleanly removes its file. This one was killed, so stop the timer here, by writing the
    // kernel's "magic close" character.
    if (!(await this.#directory.has('resetter'))) return;
    await using device = await open(await findSoftdog(), constants.O_WRONLY);
    await device.write('V');
    await this.#directory.remove('resetter');
  }

  /** The processes of the resetter. The first one has the device, and leads their group. */
  async #processes(): Promise<ListedProcess[]> {
    const text = (await this.#directory.read('resetter')) ?? '';
    return [...text.matchAll(/(\d+) (\d+)/g)].map(([, pid, startTicks = '']) => ({ pid: Number(pid), startTicks }));
  }

  async #deviceHolder(): Promise<ListedProcess | undefined> {
    return (await this.#processes())[0];
  }

  /** `none`: no resetter is recorded. `awake`: all its processes run. `lost`: one of them is dead or stopped. */
  async #state(): Promise<'none' | 'awake' | 'lost'> {
    const awake = await Promise.all((await this.#processes()).map(isAwake));
    if (awake.length === 0) return 'none';
    return awake.includes(false) ? 'lost' : 'awake';
  }

  /** Starts a new resetter, ends the former one, and waits until the new one has the device. */
  async #replace(deadlineMs: number): Promise<void> {
    const device = await findSoftdog();
    const former = await this.#deviceHolder();
    await this.#directory.remove('resetter-failed');
    await this.#start(device, deadlineMs);
    if (former !== undefined) await endResetter(former);
    const limitMs = performance.now() + START_TIMEOUT_MS;
    for (;;) {
      const holder = await this.#deviceHolder();
      if (holder !== undefined && holder.pid !== former?.pid) return;
      // A resetter exits at once if the deadline has passed and no guest executes.
      if (holder === undefined && bootMs() >= deadlineMs) return;
      const failure = await this.#directory.read('resetter-failed');
      if (failure) throw new Error(`fence.kernel_watchdog cannot use ${device}: ${failure}`);
      if (performance.now() >= limitMs) throw new Error(`the timer of ${device} was not set: is perl installed?`);
      await pause(POLL_MS, NEVER_ABORTED);
    }
  }

  async #start(device: string, deadlineMs: number): Promise<void> {
    const words = [
      RESETTER,
      this.#directory.path,
      hundredths(deadlineMs),
      ...SYSTEM_CALLS.split(' '),
      device,
      hundredths(RESET_ALLOWANCE_MS),
    ];
    const quoted = words.map((word) => `'${String(word).replaceAll("'", "'\\''")}'`);
    const script = `set -- ${quoted.join(' ')}\n${START_COMMAND}\n`;
    if (this.#kind === 'systemd') {
      const unit = `n3x-resetter-${Math.floor(bootMs())}`;
      return await startService(exec, {
        unit,
        description: 'Kernel watchdog of n3xd',
        argv: ['/bin/sh', '-s'],
        script,
      });
    }
    await using devNull = await open('/dev/null', 'r+');
    await execDetached(['/bin/sh', '-c', script], {
      cwd: '/',
      env: childEnvironment(),
      stdio: [devNull.fd, devNull.fd, devNull.fd],
    });
  }
}

/** Ends a resetter. Only one that obeys SIGTERM stops the timer. */
async function endResetter({ pid, startTicks }: ListedProcess): Promise<void> {
  const isRunning = async () => (await readProcess(pid))?.startTicks === startTicks;
  for (const signals of [['SIGTERM', 'SIGCONT'], ['SIGKILL']] as const) {
    if (!(await isRunning())) return;
    for (const signal of signals) signalGroup(pid, signal);
    const limitMs = performance.now() + EXIT_TIMEOUT_MS;
    while ((await isRunning()) && performance.now() < limitMs) await pause(POLL_MS, NEVER_ABORTED);
  }
}
