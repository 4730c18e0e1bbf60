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
 * The test's first deadline, in ms. It is long enough to verify the arming, and short enough that a leftover watchdog
 * soon ends if the daemon is killed.
 */
const FAR_MS = 60_000;
const NEAR_MS = 300;
/** Time in ms that the test has to fire after its deadline. */
const PATIENCE_MS = 10_000;
const POLL_MS = 20;
const MESSAGE_LENGTH = 256;

/** The result, for the cluster. */
export interface FenceTrial {
  readonly works: boolean;
  readonly message: string;
}

/** Sets a distant deadline, then a near one, and waits until the watchdog has fired and killed a marked process. */
export async function tryFence(
  directory: FenceDirectory,
  make: (directory: FenceDirectory) => FencingWatchdog,
  usesKernel = false,
): Promise<FenceTrial> {
  try {
    // Trying the kernel's watchdog would reset the host.
    const backing = usesKernel ? `, backed by the kernel's watchdog ${await checkSoftdog(directory)}` : '';
    const trial = await directory.trial();
    const mechanism = make(trial);
    try {
      await mechanism.arm(bootMs() + FAR_MS);
      const victim = await startVictim(trial);
      try {
        await mechanism.arm(bootMs() + NEAR_MS);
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
    return { works: false, message: describeError(error).slice(0, MESSAGE_LENGTH) };
  }
}

async function startVictim(trial: FenceDirectory): Promise<number | undefined> {
  await using none = await open('/dev/null', 'r+');
  const child = await execDetached(trial.gated(['sleep', '60']), {
    // If n3xd and the watchdog are both killed now, this is the only sign of whose process it is.
    cwd: trial.path,
    env: childEnvironment(trial.environment),
    stdio: [none.fd, none.fd, none.fd],
  });
  return child.pid;
}

async function waitUntilFired(trial: FenceDirectory, victim: number | undefined): Promise<void> {
  const end = performance.now() + NEAR_MS + PATIENCE_MS;
  const never = new AbortController().signal;
  for (;;) {
    const fired = await trial.has('fired');
    const gone = victim === undefined || (await readProcess(victim)) === undefined;
    if (fired && gone) return;
    if (performance.now() >= end) {
      throw new Error(
        fired ? 'it fired but did not kill the test process' : `it did not fire within ${PATIENCE_MS / 1000} s`,
      );
    }
    await pause(POLL_MS, never);
  }
}
