/** Finds the process of a VM that n3x did not start, or no longer knows, when no unit names it. */

import { uptime } from 'node:os';
import { basename } from 'node:path';
import { readdir, readFile, readlink, realpath } from '../../base/disk.ts';
import { unlessGone } from '../../base/files.ts';
import { HELPER_ID_VARIABLE, RUN_ID_VARIABLE, readProcess, ticksMs } from '../../base/process-identity.ts';

/** Hypervisors that microvm.nix's runners end up as. Some rename themselves to `microvm@<name>`. */
const HYPERVISORS =
  /^(?:microvm@.*|qemu-system-.*|qemu-kvm|\.qemu-.*|cloud-hypervisor|firecracker|crosvm|lkvm|kvmtool|stratovirt|alioth)$/;

/** A process that was found. */
export interface ForeignProcess {
  readonly pid: number;
  readonly startTicks: string;
  /** Wall clock, ms; to within a second. */
  readonly startedAtMs: number;
  /** The id of its run, from its environment, if n3x started it. */
  readonly runId?: string;
}

/**
 * Finds the main processes of a VM. They run in its state directory, and are a hypervisor or have a run id of n3x in
 * their environment. Helpers (such as virtiofsd) and child processes are left out. The caller must refuse more than
 * one.
 */
export async function findForeignProcesses(directory: string): Promise<ForeignProcess[]> {
  const real = await realpath(directory);
  const found = new Map<number, { readonly process: ForeignProcess; readonly parent: number }>();
  for (const entry of await readdir('/proc')) {
    if (!/^\d+$/.test(entry)) continue;
    const pid = Number(entry);
    const cwd = await unlessGone(readlink(`/proc/${pid}/cwd`));
    if (cwd !== real) continue;
    const variables = ((await unlessGone(readFile(`/proc/${pid}/environ`, 'utf8'))) ?? '').split('\0');
    const environment = (name: string) =>
      variables.find((variable) => variable.startsWith(`${name}=`))?.slice(name.length + 1);
    if (environment(HELPER_ID_VARIABLE) !== undefined) continue;
    const runId = environment(RUN_ID_VARIABLE);
    const [program = ''] = ((await unlessGone(readFile(`/proc/${pid}/cmdline`, 'utf8'))) ?? '').split('\0');
    if (runId === undefined && !HYPERVISORS.test(basename(program))) continue;
    const stat = await readProcess(pid);
    const parent = await parentOf(pid);
    if (stat === undefined || parent === undefined) continue;
    const ageMs = uptime() * 1000 - ticksMs(stat.startTicks);
    found.set(pid, {
      parent,
      process: {
        pid,
        startTicks: stat.startTicks,
        startedAtMs: Math.round(Date.now() - ageMs),
        ...(runId === undefined ? {} : { runId }),
      },
    });
  }
  return [...found.values()].filter(({ parent }) => !found.has(parent)).map(({ process }) => process);
}

/** A process that n3x started in a directory that no longer exists. */
export interface StrayProcess {
  readonly pid: number;
  readonly directory: string;
}

/**
 * Finds processes with a run id or helper id of n3x whose working directory was below `stateDir` and has been removed.
 */
export async function findStrayProcesses(stateDir: string): Promise<StrayProcess[]> {
  const pathPrefix = `${(await unlessGone(realpath(stateDir))) ?? stateDir}/`;
  const found: StrayProcess[] = [];
  for (const entry of await readdir('/proc')) {
    if (!/^\d+$/.test(entry)) continue;
    // proc_pid_cwd(5): the kernel marks a removed directory in the link.
    const cwd = (await unlessGone(readlink(`/proc/${entry}/cwd`))) ?? '';
    if (!cwd.startsWith(pathPrefix) || !cwd.endsWith(' (deleted)')) continue;
    const variables = ((await unlessGone(readFile(`/proc/${entry}/environ`, 'utf8'))) ?? '').split('\0');
    const ours = variables.some(
      (text) => text.startsWith(`${RUN_ID_VARIABLE}=`) || text.startsWith(`${HELPER_ID_VARIABLE}=`),
    );
    if (ours) found.push({ pid: Number(entry), directory: cwd.slice(0, -' (deleted)'.length) });
  }
  return found;
}

async function parentOf(pid: number): Promise<number | undefined> {
  const text = await unlessGone(readFile(`/proc/${pid}/stat`, 'utf8'));
  return text === undefined ? undefined : Number(text.slice(text.lastIndexOf(')') + 2).split(' ')[1]);
}
