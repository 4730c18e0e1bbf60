/** Facts from /proc about the processes of a test cluster. VMs outlive the n3xd that started them. */
import { readdirSync, readlinkSync } from 'node:fs';
import { readFile } from 'node:fs/promises';

/** A process, distinguishable from a later one with the same pid. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Start of the process in clock ticks since the machine's boot (proc_pid_stat(5)). */
  readonly startTicks: string;
}

/** The living process with this pid. Undefined when it does not exist or is a zombie. */
export async function processOf(pid: number): Promise<ProcessIdentity | undefined> {
  let text: string;
  try {
    text = await readFile(`/proc/${pid}/stat`, 'utf8');
  } catch {
    // There is no such process, which is the answer.
    return undefined;
  }
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const state = fields[0];
  const startTicks = fields[19];
  if (startTicks === undefined || state === 'Z' || state === 'X') return undefined;
  return { pid, startTicks };
}

/** Command line of a process, with arguments joined by spaces. Empty when it has ended. */
export async function commandOf(pid: number): Promise<string> {
  return (await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')).replaceAll('\0', ' ').trim();
}

/** Pids of the processes that run in a directory or below it, even a removed one. This finds VMs. */
export function processesIn(directory: string): number[] {
  const pids = readdirSync('/proc').filter((entry) => /^\d+$/.test(entry));
  return pids.filter((pid) => `${directoryOf(pid)}/`.startsWith(`${directory}/`)).map(Number);
}

/** Empty for a process that has ended or is not ours. */
function directoryOf(pid: string): string {
  try {
    return readlinkSync(`/proc/${pid}/cwd`);
  } catch {
    return '';
  }
}

/** Whether a process exists and is stopped, as the fencing watchdog leaves a VM. */
export async function isFrozen(pid: number): Promise<boolean> {
  return /\) T /.test(await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => ''));
}
