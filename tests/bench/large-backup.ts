/** The memory of a real n3xd while it backs up a running VM with 20 GiB of data, and restores it. Needs room for twice that. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { keyFile } from '../e2e/backup-tools.ts';
import { Cluster, type Host } from '../e2e/cluster.ts';
import { must } from '../hosts/run-command.ts';
import { benchMib } from './copy-pair.ts';
import type { Figure } from './figure.ts';

const SLOW = { timeoutMs: 6 * 3_600_000 };
const SAMPLE_MS = 100;

function ctl(host: Host, line: string): Promise<string> {
  return host.ok([...line.split(' '), '--timeout', '6h'], SLOW);
}

function residentMib(pid: number): number {
  return Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024;
}

/** Runs a command, and compares the peaks of n3xd's memory in the first and in the last quarter of its time. */
async function watched(host: Host, what: string, line: string): Promise<Figure[]> {
  const samples: number[] = [];
  const ended = ctl(host, line).then(() => true);
  do samples.push(residentMib(host.pid));
  while (!(await Promise.race([ended, sleep(SAMPLE_MS, false)])));
  const quarter = Math.ceil(samples.length / 4);
  const peak = (some: readonly number[]) => Math.round(some.reduce((one, other) => Math.max(one, other)));
  return [
    { name: `${what}: peak memory in the first quarter`, value: peak(samples.slice(0, quarter)), unit: 'MiB' },
    { name: `${what}: peak memory in the last quarter`, value: peak(samples.slice(-quarter)), unit: 'MiB' },
  ];
}

/** Fails unless the restored disk has every byte. */
export async function benchLargeBackup(): Promise<Figure[]> {
  const mib = benchMib(20_480);
  const cluster = await Cluster.formed(1);
  try {
    const host = cluster.host(0);
    const image = join(host.stateDirectory, 'db', 'data.img');
    const data = `openssl enc -aes-128-ctr -K 00 -iv 0 </dev/zero 2>/dev/null | head -c ${mib}M`;
    await ctl(host, `vm create db --memory 64M --no-ssh --net none --volume data:${mib}M:/data --wait`);
    await ctl(host, 'vm stop db --wait');
    await must(['sh', '-ec', `${data} | dd of="$0" bs=1M conv=notrunc,fsync status=none`, image], SLOW);
    await ctl(host, 'vm start db --wait');
    const key = await keyFile(cluster.directory);
    await ctl(host, `backup target create vault ${join(cluster.directory, 'vault')} --key-file ${key}`);
    const before: Figure = { name: 'memory before', value: Math.round(residentMib(host.pid)), unit: 'MiB' };
    const backup = await watched(host, `backup of ${mib} MiB`, 'backup create db');
    await ctl(host, 'vm delete db --yes --wait');
    const restore = await watched(host, `restore of ${mib} MiB`, 'backup restore db');
    await ctl(host, 'vm start db --wait');
    await must(['sh', '-ec', `${data} | cmp - "$0"`, image], SLOW);
    return [before, ...backup, ...restore];
  } finally {
    await cluster.destroy();
  }
}
