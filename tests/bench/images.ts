/** Images on two real daemons: the memory for an upload, the start of a VM, and the copy to the second host. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatSizeMib } from '@n3x/core/model/quantity';
import { loopDisk, tool } from '../compliance/pools/loop-disk.ts';
import { Cluster, type Host, until } from '../e2e/cluster.ts';
import { benchMib, fillVolume, MIB, seconds, storeIn } from './copy-pair.ts';
import { rsyncDaemon } from './copying.ts';
import { create, N3XCTL } from './create.ts';
import type { Figure } from './figure.ts';
import { sshPipe } from './ssh-pipe.ts';
import { median, round } from './statistics.ts';

/** The pool of the first host that has clones. */
const CLONES = 'clones';
/** The size of the large image, in times of its data. */
const LARGE = 20;
const ROUNDS = 3;
const LOOK_MS = 50;
const COPY_MS = 600_000;

async function residentMib(pid: number | undefined): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
  return Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1] ?? 0) / 1024;
}

/** Uploads a file, and returns the peak memory that both programs had meanwhile, in MiB. */
async function upload(host: Host, name: string, file: string, pool: string): Promise<{ n3xd: number; n3xctl: number }> {
  const args = [N3XCTL, '--socket', host.socket, 'image', 'create', name, file, '--pool', pool];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'] });
  await once(child, 'spawn');
  const peak = { n3xd: 0, n3xctl: 0 };
  while (child.exitCode === null && child.signalCode === null) {
    peak.n3xd = Math.max(peak.n3xd, await residentMib(host.pid));
    peak.n3xctl = Math.max(peak.n3xctl, await residentMib(child.pid));
    await sleep(LOOK_MS);
  }
  if (child.exitCode !== 0) throw new Error(`the upload of ${file} has failed`);
  return peak;
}

/** Waits for the copy of an image to a host. Returns its seconds with the check of the digest, by the journal. */
async function copySeconds(host: Host, name: string): Promise<number> {
  const { id } = await host.json<{ id: string }>(['image', 'show', name]);
  return await until(`the second host has ${name}`, COPY_MS, async () => {
    const line = (await host.log())
      .split('\n')
      .find((one) => one.includes('"copy.received"') && one.includes(`"${id}"`));
    return line === undefined ? undefined : Number(/"ms":(\d+)/.exec(line)?.[1]) / 1000;
  });
}

/** Leaves the images `small` and `large` in the pool with clones. */
async function uploads(one: Host, two: Host, file: string, mib: number): Promise<Figure[]> {
  const add = async (name: string, from: string) => {
    const peak = await upload(one, name, from, CLONES);
    await copySeconds(two, name);
    return peak;
  };
  const small = `${file}.small`;
  const packed = `${file}.zst`;
  await writeFile(small, Buffer.alloc(MIB, 1));
  const usual = { n3xd: await residentMib(one.pid), n3xctl: (await add('small', small)).n3xctl };
  // Zeros travel like all other bytes, and need no room.
  await truncate(file, LARGE * mib * MIB);
  const large = await add('large', file);
  await truncate(file, mib * MIB);
  await tool('zstd', '-1', file, '-o', packed);
  const unpacking = await add('packed', packed);
  const more = (program: keyof typeof usual, peak: typeof usual, during: string): Figure => ({
    name: `more memory of ${program} during an upload of ${during}`,
    value: round(peak[program] - usual[program]),
    unit: 'MiB',
    aim: 'under 50',
  });
  return [
    more('n3xd', large, formatSizeMib(LARGE * mib)),
    more('n3xctl', large, formatSizeMib(LARGE * mib)),
    more('n3xd', unpacking, `${formatSizeMib(mib)} that it unpacks`),
  ];
}

async function starts(host: Host, image: string, mib: number): Promise<Figure> {
  const root = `name=root,size=${mib + 1024}M,pool=${CLONES}`;
  const flags = ['--image', image, '--volume', root, '--host', host.name, '--memory', '128M', '--no-ssh'];
  const times: number[] = [];
  for (let turn = 0; turn < ROUNDS; turn += 1) {
    times.push(await create(host, `${image}${turn}`, flags));
    await host.json(['vm', 'delete', `${image}${turn}`, '--wait', '--timeout', '60s']);
  }
  const name = `vm create to the start of its process with an image of ${formatSizeMib(mib)}`;
  return { name, value: round(median(times), 0), unit: 'ms', aim: 'under 1000' };
}

/** The programs take turns, on the same file system. */
async function copies(one: Host, two: Host, file: string, mib: number): Promise<Figure[]> {
  using daemon = await rsyncDaemon(one.directory, file);
  const shell = await sshPipe(one.directory);
  const plain = join(two.directory, 'plain');
  const rsync = async (...from: string[]): Promise<number> => {
    await rm(plain, { force: true });
    return await seconds(() => tool('rsync', '--whole-file', '--fsync', ...from, plain));
  };
  const times: Record<'ours' | 'ssh' | 'daemon', number[]> = { ours: [], ssh: [], daemon: [] };
  for (let turn = 0; turn < ROUNDS; turn += 1) {
    times.daemon.push(await rsync(daemon.url));
    times.ssh.push(await rsync('--rsh', shell, `localhost:${file}`));
    await upload(one, `disk${turn}`, file, 'default');
    times.ours.push(await copySeconds(two, `disk${turn}`));
  }
  const against = (name: string, theirs: number[]): Figure[] => [
    { name, value: round(mib / median(theirs)), unit: 'MiB/s' },
    {
      name: `speed relative to ${name}`,
      value: round(median(theirs) / median(times.ours), 2),
      unit: '',
      aim: '0.8 or more',
    },
  ];
  return [
    { name: 'copy of an image to a second host', value: round(mib / median(times.ours)), unit: 'MiB/s' },
    ...against('rsync over ssh', times.ssh),
    ...against('rsync from its daemon', times.daemon),
  ];
}

/** Runs the measurement with 512 MiB of data. Needs root, and 15 times that on the disk. */
export async function benchImages(): Promise<Figure[]> {
  const mib = benchMib(512);
  const cluster = await Cluster.create(2, 'linux');
  const one = cluster.host(0);
  const two = cluster.host(1);
  // The volumes of deleted VMs stay, and count with their whole size.
  const disk = await loopDisk('xfs', (ROUNDS + 1) * LARGE * mib + 10_240);
  try {
    await one.configure(`[[pools]]\nname = "${CLONES}"\npath = "${disk.path}"`);
    await cluster.form();
    const file = await fillVolume(storeIn(join(one.directory, 'files')), mib);
    return [
      ...(await uploads(one, two, file, mib)),
      await starts(one, 'small', 1),
      await starts(one, 'large', LARGE * mib),
      ...(await copies(one, two, file, mib)),
    ];
  } finally {
    await cluster.destroy().finally(() => disk.remove());
  }
}
