/**
 * Memory of an idle n3xd in a cluster of three, compared with an empty process of the same Node. Much of both is Node's
 * own program file, which all Node processes share. How much of that counts as resident depends on how the kernel has
 * read it.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { Cluster } from '../e2e/cluster.ts';
import type { Figure } from './figure.ts';
import { round } from './statistics.ts';

/** Time in ms after which start-up garbage has been collected. */
const IDLE_MS = 60_000;

interface Memory {
  /** Value from `ps`, in MiB. */
  readonly resident: number;
  /** Memory that no other process shares, in MiB. */
  readonly own: number;
}

async function memoryOf(pid: number): Promise<Memory> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  const field = (name: string) => Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? Number.NaN) / 1024;
  return { resident: field('VmRSS'), own: field('RssAnon') };
}

/** Memory of an idle Node process. */
async function emptyNode(): Promise<Memory> {
  const child = spawn(process.execPath, ['-e', 'console.log(); setInterval(() => {}, 60_000)'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  try {
    await once(child.stdout, 'data');
    return await memoryOf(child.pid ?? 0);
  } finally {
    child.kill('SIGKILL');
  }
}

/** Resident memory of each host after a while without work. */
export async function benchMemory(cluster: Cluster): Promise<Figure[]> {
  await new Promise((resolve) => setTimeout(resolve, IDLE_MS));
  const empty = await emptyNode();
  const figures: Figure[] = [
    { name: 'resident memory of an empty Node process', value: round(empty.resident), unit: 'MiB' },
  ];
  for (const host of cluster.hosts) {
    const { resident, own } = await memoryOf(host.pid);
    figures.push(
      {
        name: `resident memory of the idle n3xd on ${host.name}`,
        value: round(resident),
        unit: 'MiB',
        aim: 'under 135',
      },
      { name: `${host.name} to an empty Node`, value: round(resident / empty.resident, 2), unit: '' },
      { name: `the part that no other process shares, on ${host.name}`, value: round(own), unit: 'MiB' },
    );
  }
  return figures;
}
