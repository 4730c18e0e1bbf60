/**
 * Checks whether a process is still the expected one. A pid alone is not enough, since another process may have it by
 * now. So this also compares the start time and the mark: an environment variable with the id of the VM's run. Source
 * of the fields: proc_pid_stat(5), proc_pid_environ(5).
 */

import { readdir, readFile, readlink } from './disk.ts';
import { unlessGone } from './files.ts';

/** Environment variable that marks a VM's process. It survives `exec`. */
export const RUN_ID_VARIABLE = 'N3X_RUN_ID';
/** Environment variable that marks the helpers of a run, such as virtiofsd. */
export const HELPER_ID_VARIABLE = 'N3X_HELPER_OF_RUN';

/** Clock ticks per second of `/proc`, the same on every Linux that n3x runs on (proc_pid_stat(5), USER_HZ). */
const TICKS_PER_SECOND = 100;

/** When a process started on the boot clock, in ms, from its {@link ProcessStat.startTicks}. */
export function ticksMs(startTicks: string): number {
  return (Number(startTicks) / TICKS_PER_SECOND) * 1000;
}

/** Facts about a process from `/proc`. */
export interface ProcessStat {
  /** One letter: `R`, `S`, `D`, `Z`... */
  readonly state: string;
  /** Start of the process in clock ticks since the host's boot. */
  readonly startTicks: string;
}

let ownBootId: string | undefined;

/** Id of the host's current boot. */
export async function readBootId(): Promise<string> {
  ownBootId ??= (await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim();
  return ownBootId;
}

/** Reads the process with this pid. Returns undefined when it does not exist, or is a zombie. */
export async function readProcess(pid: number): Promise<ProcessStat | undefined> {
  const text = await readProc(`/proc/${pid}/stat`);
  if (text === undefined) return undefined;
  // The command in parentheses may contain anything, so count fields from the last parenthesis.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const state = fields[0];
  const startTicks = fields[19];
  if (state === undefined || startTicks === undefined || state === 'Z' || state === 'X') return undefined;
  return { state, startTicks };
}

/** Returns a string that distinguishes a process from all others that have had its pid. Undefined when it has ended. */
export async function processIdentity(pid: number): Promise<string | undefined> {
  const found = await readProcess(pid);
  return found && `${await readBootId()}/${found.startTicks}`;
}

/** A process as n3xd has recorded it. */
export interface ExpectedProcess {
  /** The id of the run, which the process has as its mark. */
  readonly id: string;
  readonly pid: number | null;
  readonly startTicks: string | null;
  readonly bootId: string;
  /** Someone else started it, so it has no mark. */
  readonly unmarked?: true | undefined;
}

/**
 * Whether the expected process still runs: it has the same boot, pid, start time and mark. If it is unmarked or its
 * environment is unreadable, its working directory is compared with `directory` instead, where that is readable.
 */
export async function isSameProcess(expected: ExpectedProcess, bootId: string, directory: string): Promise<boolean> {
  const { pid } = expected;
  if (pid === null || expected.bootId !== bootId) return false;
  const found = await readProcess(pid);
  if (found === undefined || found.startTicks !== expected.startTicks) return false;
  const environment = expected.unmarked === true ? '' : await readProc(`/proc/${pid}/environ`);
  if (environment !== undefined && environment !== '') return hasMark(environment, RUN_ID_VARIABLE, expected.id);
  const cwd = await unlessGone(readlink(`/proc/${pid}/cwd`));
  return cwd === undefined || cwd === directory;
}

/** The oldest process with a mark. Finds a started process whose pid was not recorded in time. */
export async function findMarkedProcess(
  id: string,
  variable = RUN_ID_VARIABLE,
): Promise<{ pid: number; startTicks: string } | undefined> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name)).map(Number);
  let oldest: { pid: number; startTicks: string } | undefined;
  for (const pid of pids) {
    const environment = await readProc(`/proc/${pid}/environ`);
    if (environment === undefined || !hasMark(environment, variable, id)) continue;
    const found = await readProcess(pid);
    if (found === undefined) continue;
    if (oldest === undefined || BigInt(found.startTicks) < BigInt(oldest.startTicks)) {
      oldest = { pid, startTicks: found.startTicks };
    }
  }
  return oldest;
}

/** Whether a process has this variable in its environment, if that is readable. */
export async function hasVariable(pid: number, variable: string, id: string): Promise<boolean> {
  return hasMark((await readProc(`/proc/${pid}/environ`)) ?? '', variable, id);
}

function hasMark(environment: string, variable: string, id: string): boolean {
  return environment.split('\0').includes(`${variable}=${id}`);
}

async function readProc(path: string): Promise<string | undefined> {
  return await unlessGone(readFile(path, 'utf8'));
}
