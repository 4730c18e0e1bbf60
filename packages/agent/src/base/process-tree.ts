/**
 * Ends programs with all their descendants. A process group is not enough for Nix: each of its builders leads its own
 * session, and outlives a `nix build` that is killed before it can end them.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { readdir, readFile } from './disk.ts';
import { signalProcess } from './exec.ts';
import { unlessCode } from './files.ts';
import { readProcess } from './process-identity.ts';

/** Time in ms between two checks for remaining processes. */
const POLL_MS = 25;

/**
 * Terminates processes and their descendants, and kills the remaining ones after `graceMs`. Resolves once all have
 * ended.
 */
export async function endProcesses(pids: readonly number[], graceMs: number): Promise<void> {
  // The processes to end: the start time of each, by its pid.
  const tracked = new Map<number, string>();
  await addAlive(tracked, pids);
  await addDescendants(tracked);
  for (const pid of tracked.keys()) signalProcess(pid, 'SIGTERM');
  const deadline = performance.now() + graceMs;
  for (;;) {
    await addDescendants(tracked);
    const left = await alivePids(tracked);
    if (left.length === 0) return;
    if (performance.now() >= deadline) for (const pid of left) signalProcess(pid, 'SIGKILL');
    await pause(POLL_MS);
  }
}

/** The known processes that still run. The start time tells them from later processes with the same pid. */
async function alivePids(known: ReadonlyMap<number, string>): Promise<number[]> {
  const left: number[] = [];
  for (const [pid, startTicks] of known) if ((await readProcess(pid))?.startTicks === startTicks) left.push(pid);
  return left;
}

async function addAlive(known: Map<number, string>, pids: readonly number[]): Promise<void> {
  for (const pid of pids) {
    const found = await readProcess(pid);
    if (found !== undefined) known.set(pid, found.startTicks);
  }
}

/** Adds all descendants of the known processes. */
async function addDescendants(known: Map<number, string>): Promise<void> {
  const children = new Map<number, number[]>();
  for (const entry of await readdir('/proc')) {
    if (!/^\d+$/.test(entry)) continue;
    const parent = await parentOf(Number(entry));
    if (parent !== undefined) children.set(parent, [...(children.get(parent) ?? []), Number(entry)]);
  }
  const toVisit = await alivePids(known);
  for (let pid = toVisit.pop(); pid !== undefined; pid = toVisit.pop()) {
    const more = (children.get(pid) ?? []).filter((child) => !known.has(child));
    await addAlive(known, more);
    toVisit.push(...more);
  }
}

/** The parent of a process. Undefined when it has ended. */
export async function parentOf(pid: number): Promise<number | undefined> {
  const text = await unlessCode(readFile(`/proc/${pid}/stat`, 'utf8'), 'ENOENT', 'ESRCH');
  // The command, in parentheses, may contain anything.
  return text === undefined ? undefined : Number(text.slice(text.lastIndexOf(')') + 2).split(' ')[1]);
}
