/**
 * Records the end of a run, which is one process of a VM: whether it ended by itself, and whether the fencing watchdog
 * ended it.
 */
import { crashIn } from '@n3x/core/model/vm/console-signs';
import { DISKS_LOST } from '@n3x/core/model/vm/run-state';
import { STORAGE_DAEMON } from '@n3x/core/runner/served-disks';
import { exists, isFull } from '../../../base/files.ts';
import { discard, unlessRefused } from '../../../base/guarded-files.ts';
import { ticksMs } from '../../../base/process-identity.ts';
import type { FenceDirectory } from '../../fence/fence-directory.ts';
import type { Layout } from '../../microvm/layout.ts';
import type { Run } from '../../microvm/marker.ts';
import { consoleEnd } from '../console/console.ts';

/** The file in the VM's state directory that shows that the fencing watchdog ended the last process. */
const LEASE_LOST_FILE = 'lease-lost';

/** Resolution in ms of the kernel's start times of processes. */
const CLOCK_STEP_MS = 10;

/** How a process ended, as far as anybody saw it. */
export interface Exit {
  readonly code: number | null;
  readonly signal: string | null;
}

/** Whether the fencing watchdog ended the last process of a VM. */
export async function hasLostLease(layout: Layout, name: string): Promise<boolean> {
  return await layout.has(name, LEASE_LOST_FILE);
}

/** Removes the record that the fencing watchdog ended the last process. */
export async function forgetLostLease(layout: Layout, name: string): Promise<void> {
  await discard(layout.path(name, LEASE_LOST_FILE));
}

/** Records the end of a VM's run. `exit` is missing if n3xd stopped it, or its host lost power. May be repeated. */
export async function recordRunEnd(
  { layout, fence }: { readonly layout: Layout; readonly fence: FenceDirectory },
  name: string,
  run: Run,
  exit: Exit | undefined,
): Promise<void> {
  const isKilledByWatchdog = exit !== undefined && (await wasKilledByWatchdog(layout, fence, run));
  if (isKilledByWatchdog) await noteLostLease(layout, name);
  else await forgetLostLease(layout, name);
  const crashText = exit && (await crashOf(layout, name, run, exit));
  // Record a crash like a process that a signal ended, with the kind of crash in place of the signal.
  const crash = crashText && ({ code: null, signal: crashText, unhealthy: true } as const);
  await layout.updateMarkerEvenIfFull(name, (marker) => {
    if (marker.run?.id !== run.id) return marker;
    const endedByItself = exit !== undefined && !isKilledByWatchdog && !marker.run.stopping;
    return {
      ...marker,
      run: null,
      ...(endedByItself ? { lastExit: { ...exit, ...crash, atMs: layout.markerMs() } } : {}),
    };
  });
}

async function crashOf(layout: Layout, name: string, run: Run, { code }: Exit): Promise<string | undefined> {
  // In microvm.nix's runners, a panic resets the guest, and the hypervisor then exits as after a shutdown.
  if (code === 0) return crashIn(await consoleEnd(layout.directory(name), run.consoleOffset));
  // The VMs' user makes this file.
  return (await exists(layout.path(name, STORAGE_DAEMON.lost))) ? DISKS_LOST : undefined;
}

async function wasKilledByWatchdog(
  layout: Layout,
  fence: FenceDirectory,
  { pid, startTicks, startedAtMs }: Run,
): Promise<boolean> {
  if (pid === null) return false;
  // The start time tells the process from an earlier one with the same pid. If the process ended before n3xd read that
  // time, accept any start time since the run began.
  const sinceMs = layout.sinceBoot(startedAtMs) - CLOCK_STEP_MS;
  return await fence.hasKilledProcess(pid, (ticks) =>
    startTicks === null ? ticksMs(ticks) >= sinceMs : ticks === startTicks,
  );
}

async function noteLostLease(layout: Layout, name: string): Promise<void> {
  try {
    await unlessRefused(layout.writeFile(name, LEASE_LOST_FILE, ''));
  } catch (error) {
    // A full disk must not keep the end from being recorded; only the reason is lost.
    if (!isFull(error)) throw error;
  }
}
