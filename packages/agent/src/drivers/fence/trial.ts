/** Tests the fencing watchdog of this host by letting a separate one fire. */

import { describeError } from '@n3x/core/base/errors';
import { bootMs } from '../../base/boot-clock.ts';
import { open } from '../../base/disk.ts';
import { childEnvironment, execDetached, signalGroup } from '../../base/exec.ts';
import { readProcess } from '../../base/process-identity.ts';
import { pause } from '../../base/waiting.ts';
import type { FenceDirectory } from './fence-directory.ts';
import { checkSoftdog } from './kernel-watchdog.ts';
import type { FencingWatchdog } from './watchdog.ts';

/**
 * The test's first deadline, in ms from now. It is long enough to verify the arming, and short enough that a leftover
 * watchdog soon ends if the daemon is killed.
 */
const FAR_DEADLINE_MS = 60_000;
/** The second deadline, in ms from now, at which the watchdog must fire. */
const NEAR_DEADLINE_MS = 300;
/** Time in ms that the test has to fire after its deadline. */
const FIRE_TIMEOUT_MS = 10_000;
const POLL_MS = 20;
const MAX_MESSAGE_LENGTH = 256;

/** The result, for the cluster. */
export interface FenceTrial {
  readonly works: boolean;
  readonly message: string;
}

/**
 * Sets a distant deadline, then a near one, and waits until the watchdog has fired and killed a test process. With
 * `usesKernel`, it also checks that the kernel's watchdog is available. With `auto`, the test passes without it.
 */
export async function tryFence(
  directory: FenceDirectory,
  createWatchdog: (directory: FenceDirectory) => FencingWatchdog,
  usesKernel: boolean | 'auto' = false,
): Promise<FenceTrial> {
  try {
    const backing = usesKernel === false ? '' : await backingText(directory, usesKernel === true);
    const trial = await directory.trial();
    const mechanism = createWatchdog(trial);
    try {
      await mechanism.arm(bootMs() + FAR_DEADLINE_MS);
      const victim = await startVictim(trial);
      try {
        await mechanism.arm(bootMs() + NEAR_DEADLINE_MS);
        await waitUntilFired(trial, victim);
      } finally {
        signalGroup(victim, 'SIGKILL');
      }
      return { works: true, message: `${mechanism.describe()}${backing}` };
    } finally {
      await mechanism.disarm();
      await trial.delete();
    }
  } catch (error) {
    return { works: false, message: describeError(error).slice(0, MAX_MESSAGE_LENGTH) };
  }
}

/** Only checks the device. Letting the kernel's watchdog fire would reset the host. */
async function backingText(directory: FenceDirectory, isRequired: boolean): Promise<string> {
  try {
    return `, backed by the kernel's watchdog ${await checkSoftdog(directory)}`;
  } catch (error) {
    if (isRequired) throw error;
    return ", without the kernel's watchdog";
  }
}

/** Starts a process that looks like a fenced VM to the test's watchdog. Returns its pid. */
async function startVictim(trial: FenceDirectory): Promise<number | undefined> {
  await using devNull = await open('/dev/null', 'r+');
  const child = await execDetached(trial.gated(['sleep', '60']), {
    // If n3xd and the watchdog are both killed now, only the working directory shows whose process this is.
    cwd: trial.path,
    env: childEnvironment(trial.environment),
    stdio: [devNull.fd, devNull.fd, devNull.fd],
  });
  return child.pid;
}

async function waitUntilFired(trial: FenceDirectory, victim: number | undefined): Promise<void> {
  const end = performance.now() + NEAR_DEADLINE_MS + FIRE_TIMEOUT_MS;
  const never = new AbortController().signal;
  for (;;) {
    const fired = await trial.has('fired');
    const gone = victim === undefined || (await readProcess(victim)) === undefined;
    if (fired && gone) return;
    if (performance.now() >= end) {
      throw new Error(
        fired ? 'it fired but did not kill the test process' : `it did not fire within ${FIRE_TIMEOUT_MS / 1000} s`,
      );
    }
    await pause(POLL_MS, never);
  }
}
