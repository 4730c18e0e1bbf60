/** Images on two real daemons: how fast the second host gets one, and how much memory an upload takes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { tool } from '../compliance/pools/loop-disk.ts';
import { Cluster, type Host, until } from '../e2e/cluster.ts';
import { benchMib, fillVolume, MIB, seconds, storeIn } from './copy-pair.ts';
import { rsyncDaemon } from './copying.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const N3XCTL = join(import.meta.dirname, '../../packages/cli/bin/n3xctl.mjs');
const [ROUNDS, LOOK_MS, COPY_MS] = [3, 50, 600_000];

async function residentMib(pid: number | undefined): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
  return Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1] ?? 0) / 1024;
}

/** Uploads a file, and returns the most memory that both programs had meanwhile, in MiB. */
export async function upload(host: Host, name: string, file: string): Promise<{ n3xd: number; n3xctl: number }> {
  const args = [N3XCTL, '--socket', host.socket, 'image', 'create', name, file, '--raw'];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'] });
  await once(child, 'spawn');
  const most = { n3xd: 0, n3xctl: 0 };
  while (child.exitCode === null && child.signalCode === null) {
    most.n3xd = Math.max(most.n3xd, await residentMib(host.pid));
    most.n3xctl = Math.max(most.n3xctl, await residentMib(child.pid));
    await sleep(LOOK_MS);
  }
  if (child.exitCode !== 0) throw new Error(`the upload of ${file} has failed`);
  return most;
}

/** Seconds that the `nth` copy to a host took with the check of its digest, by its journal. */
function copySeconds(host: Host, nth: number): Promise<number> {
  return until('the second host has the image', COPY_MS, async () => {
    const line = (await host.log()).split('\n').filter((one) => one.includes('"copy.received"'))[nth];
    return line === undefined ? undefined : Number(/"ms":(\d+)/.exec(line)?.[1]) / 1000;
  });
}

async function measure(one: Host, two: Host, mib: number): Promise<Figure[]> {
  const [file, plain] = [await fillVolume(storeIn(join(one.directory, 'files')), mib), join(two.directory, 'plain')];
  await writeFile(plain, 'small');
  const usual = { n3xd: await residentMib(one.pid), n3xctl: (await upload(one, 'small', plain)).n3xctl };
  await copySeconds(two, 0);
  using rsync = await rsyncDaemon(one.directory, file);
  const [ours, theirs]: [number[], number[]] = [[], []];
  for (let turn = 1; turn <= ROUNDS; turn += 1) {
    await rm(plain);
    theirs.push(await seconds(() => tool('rsync', '--whole-file', '--fsync', rsync.url, plain)));
    await upload(one, 'disk', file);
    ours.push(await copySeconds(two, turn));
    await one.ok(['image', 'delete', 'disk']);
  }
  // Zeros travel like all other bytes, and need no room.
  await truncate(file, 10 * mib * MIB);
  const most = await upload(one, 'large', file);
  const more = (program: keyof typeof most): Figure => ({
    name: `more memory of ${program} during an upload of ${round((10 * mib) / 1024)} GiB`,
    ...{ value: round(most[program] - usual[program]), unit: 'MiB', aim: 'under 50' },
  });
  return [
    { name: 'copy of an image to a second host', value: round(mib / median(ours)), unit: 'MiB/s' },
    { name: 'rsync --fsync from its daemon', value: round(mib / median(theirs)), unit: 'MiB/s' },
    { name: 'speed relative to rsync', value: round(median(theirs) / median(ours), 2), unit: '', aim: '0.8 or more' },
    more('n3xd'),
    more('n3xctl'),
  ];
}

/** Runs the measurement with 1 GiB of data. Needs four times that on the disk. */
export async function benchImages(): Promise<Figure[]> {
  const cluster = await Cluster.formed(2);
  try {
    return await measure(cluster.host(0), cluster.host(1), benchMib(1_024));
  } finally {
    await cluster.destroy();
  }
}
