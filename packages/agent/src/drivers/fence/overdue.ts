/**
 * Lets n3xd freeze overdue VMs itself, when the fencing watchdog is dead or late. It starts no process, and leaves the
 * killing to the watchdog.
 */
import { bootMs } from '../../base/boot-clock.ts';
import { readdir, readFile } from '../../base/disk.ts';
import { signalGroup } from '../../base/exec.ts';
import { unlessGone } from '../../base/files.ts';
import type { FenceDirectory, FreezableRun } from './fence-directory.ts';

/** Time in ms after a deadline in which the watchdog is left to act first. */
const HEAD_START_MS = 100;
/** SIGSTOP in the masks of proc_pid_status(5). */
const STOP_BIT = 1n << 18n;

/** Whether a process still executes: it is not exiting, no thread has stopped, and none has a SIGSTOP pending. */
async function isExecuting(pid: number): Promise<boolean> {
  let hasMemory = false;
  for (const thread of (await unlessGone(readdir(`/proc/${pid}/task`))) ?? []) {
    const status = (await unlessGone(readFile(`/proc/${pid}/task/${thread}/status`, 'utf8'))) ?? '';
    const pending = [...status.matchAll(/^S..Pnd:\s*(\w+)$/gm)].some(([, mask]) => BigInt(`0x${mask}`) & STOP_BIT);
    if (pending || /^State:\s*[Tt]/m.test(status)) return false;
    hasMemory ||= /^VmSize:/m.test(status);
  }
  // A process that is exiting has released its memory, and takes no more signals.
  return hasMemory;
}

/**
 * Whether the pid still belongs to this run, and leads a session without a terminal. The kernel may resume any other
 * stopped process.
 */
async function isSafeToFreeze({ pid, startTicks }: FreezableRun): Promise<boolean> {
  const stat = (await unlessGone(readFile(`/proc/${pid}/stat`, 'utf8'))) ?? '';
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // The fields after the command's name in proc_pid_stat(5): 19 is the start time, 3 the session, and 4 the terminal.
  return fields[19] === startTicks && fields[3] === String(pid) && fields[4] === '0';
}

/** Freezes each listed VM that still executes after the deadline plus its grace time. */
export async function freezeOverdue(directory: FenceDirectory, deadlineMs: number): Promise<void> {
  for (const [name, run] of directory.freezable()) {
    const dueMs = deadlineMs + run.graceMs;
    if (bootMs() < dueMs + HEAD_START_MS || !(await isSafeToFreeze(run)) || !(await isExecuting(run.pid))) continue;
    // A lease may have come meanwhile.
    if ((await directory.deadlineMs()) !== deadlineMs) return;
    signalGroup(run.pid, 'SIGSTOP');
    await directory.noteFreeze(name, run.pid, bootMs() - dueMs);
  }
}
