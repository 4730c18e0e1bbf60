/**
 * The cost of a replica of one changed block, on a fresh disk and on one that has aged as a database's does. Both hosts are in
 * this process, and a real QEMU has the disk and the small volume of a UEFI guest. Needs root.
 */
import { readFileSync } from 'node:fs';
import { chmod, open, rm, truncate, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { DiskGuest } from '@n3x/agent/drivers/guests/test-disk-guest';
import { EFI_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { loopDisk, tool } from '../compliance/pools/loop-disk.ts';
import { ViewHosts } from '../compliance/snapshots/view-hosts.ts';
import { benchMib, MIB } from './copy-pair.ts';
import type { Figure } from './figure.ts';
import { treeCpuMs } from './process-cpu.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 7;
const BLOCK = 4_096;
/** The index of that field in the `stat` of a block device. */
const WRITTEN_SECTORS = 6;
/** Scattered writes for each MiB of the disk. */
const WRITES_PER_MIB = 40;
const AGE = `open(F, "+<", $ARGV[0]); srand(1); $blocks = (-s F) / 4096;
for (1 .. $ARGV[1]) { sysseek(F, int(rand($blocks)) * 4096, 0); syswrite(F, pack("N", $_) x 1024) }`;

/** Means of one round. The pause is a median. */
interface Cost {
  readonly cpuMs: number;
  readonly readKib: number;
  readonly writtenKib: number;
  readonly sentKib: number;
  readonly pauseMs: number;
}

/** Processor time in ms, and the KiB that were read, also from the page cache. */
function countersOf(pids: readonly number[]): number[] {
  const sum = (of: (pid: number) => number) => pids.reduce((all, pid) => all + of(pid), 0);
  const readKib = (pid: number) => Number(/^rchar: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]) / 1024;
  return [sum(treeCpuMs), sum(readKib)];
}

/**
 * What the block device under a file has got, with the journal of its file system. The counter of a process would charge a whole
 * folio of the page cache, up to 2 MiB, for one dirty block.
 */
async function writtenKibOf(path: string): Promise<number> {
  await tool('sync', '--file-system', path);
  const device = basename((await tool('findmnt', '--noheadings', '--output', 'SOURCE', '--target', path)).trim());
  return Number(readFileSync(`/sys/block/${device}/stat`, 'utf8').trim().split(/\s+/)[WRITTEN_SECTORS]) / 2;
}

/** The first round warms up. Each resolves to its pause and the bytes that it has sent. */
async function costOf(
  path: string,
  guest: DiskGuest | undefined,
  rounds: number,
  one: (at: number) => Promise<[number, number]>,
): Promise<Cost> {
  const pids = [process.pid, ...(guest ? [guest.pid] : [])];
  await one(0);
  const writtenBefore = await writtenKibOf(path);
  const before = countersOf(pids);
  const results: [number, number][] = [];
  for (let at = 1; at <= rounds; at++) results.push(await one(at));
  const [cpuMs = 0, readKib = 0] = countersOf(pids).map((count, at) => (count - (before[at] ?? 0)) / rounds);
  const writtenKib = ((await writtenKibOf(path)) - writtenBefore) / rounds;
  const sentKib = median(results.map(([, bytes]) => bytes)) / 1024;
  return { cpuMs, readKib, writtenKib, sentKib, pauseMs: median(results.map(([ms]) => ms)) };
}

/** One disk, and its replica. */
class Replicated {
  readonly hosts: ViewHosts;
  #last = 0;

  constructor(hosts: ViewHosts) {
    this.hosts = hosts;
  }

  /** Without a guest, the round takes a reflink, whose time would be the pause, and the target clones its base. */
  async round(): Promise<[number, number]> {
    const { hosts } = this;
    const { source, target, guest } = hosts;
    const base = this.#last === 0 ? undefined : `s${this.#last}`;
    const id = `s${++this.#last}`;
    const began = performance.now();
    await hosts.take(id);
    const pauseMs = guest ? ((await source.observed(id))?.moment?.pausedMs ?? 0) : performance.now() - began;
    await target.must({ ...hosts.fetchOf(id, base), ...(guest === undefined && { compareMs: undefined }) } as never);
    await source.must({ type: 'release', id });
    if (base !== undefined) for (const host of [source, target]) await host.must({ type: 'drop', id: base });
    return [pauseMs, Number(target.received.at(-2)?.['sentBytes'])];
  }

  async byN3x(): Promise<Cost> {
    const guest = await this.hosts.start();
    await this.round();
    return await costOf(this.hosts.image(0), guest, ROUNDS, async (at) => {
      await guest.write(0, (100 + at) * MIB, BLOCK, this.#last % 256);
      return await this.round();
    });
  }

  byReflinks(): Promise<Cost> {
    return costOf(this.hosts.image(0), undefined, 2, async (at) => {
      await using file = await open(this.hosts.image(0), 'r+');
      await file.write(Buffer.alloc(BLOCK, this.#last), 0, BLOCK, (120 + at) * MIB);
      return await this.round();
    });
  }
}

/** QEMU's own incremental backup into a file on the same host, as Proxmox begins one. */
async function byQemu(guest: DiskGuest, filename: string, bytes: number): Promise<Cost> {
  await writeFile(filename, '');
  await truncate(filename, bytes);
  await chmod(filename, 0o666);
  await guest.ask('blockdev-add', { driver: 'file', 'node-name': 'copy', filename });
  await guest.ask('block-dirty-bitmap-add', { node: 'vd0', name: 'changes' });
  return await costOf(filename, guest, 10 * ROUNDS, async (at) => {
    await guest.write(0, (140 + at) * MIB, BLOCK, 1);
    await guest.ask('blockdev-backup', { device: 'vd0', target: 'copy', sync: 'incremental', bitmap: 'changes' });
    while (JSON.stringify(await guest.ask('query-jobs')) !== '[]') await sleep(1);
    await using file = await open(filename, 'r');
    await file.sync();
    return [0, 0];
  }).finally(() => rm(filename));
}

async function measure(type: 'ext4' | 'xfs' | 'btrfs', mib: number): Promise<Record<string, Cost>> {
  await using stack = new AsyncDisposableStack();
  const disk = await loopDisk(type, 5 * mib + 1_024);
  stack.defer(() => disk.remove());
  await chmod(dirname(disk.path), 0o755);
  const hosts = await ViewHosts.create({ teardown: (end) => stack.defer(end) }, disk.path, disk.path, mib, EFI_VOLUME);
  const image = hosts.image(0);
  await tool(
    'sh',
    '-ec',
    `openssl enc -aes-128-ctr -K 00 -iv 0 </dev/zero 2>/dev/null | head -c ${mib}M | dd of="$0" bs=1M conv=notrunc,fsync status=none`,
    image,
  );
  const replicated = new Replicated(hosts);
  const fresh = await replicated.byN3x();
  await hosts.stop();
  // The snapshot of this round makes the writes fragment the disk, and the next round does that to the replica.
  await replicated.round();
  await tool('sh', '-ec', `perl -e '${AGE}' "$0" ${WRITES_PER_MIB * mib}; sync "$0"`, image);
  const reflinks = type === 'ext4' ? {} : { 'aged, by reflinks': await replicated.byReflinks() };
  const aged = await replicated.byN3x();
  const qemu = hosts.guest && { 'aged, by QEMU alone': await byQemu(hosts.guest, join(disk.path, 'copy'), mib * MIB) };
  return { fresh, aged, ...reflinks, ...qemu };
}

function figuresOf(what: string, { cpuMs, readKib, writtenKib, sentKib, pauseMs }: Cost): Figure[] {
  const aim = (text: string) => (what.endsWith('aged') || what.endsWith('fresh') ? { aim: text } : {});
  return [
    { name: `${what}: processor`, value: round(cpuMs), unit: 'ms' },
    { name: `${what}: read`, value: Math.round(readKib), unit: 'KiB' },
    { name: `${what}: written`, value: Math.round(writtenKib), unit: 'KiB', ...aim('under 1,024') },
    { name: `${what}: sent`, value: sentKib, unit: 'KiB' },
    { name: `${what}: pause`, value: Math.round(pauseMs), unit: 'ms', ...aim('under 100') },
  ];
}

/** Runs the measurement with 2560 MiB, and a tenth of that. */
export async function benchAging(): Promise<Figure[]> {
  const mib = Math.max(256, benchMib(2_560) / 10);
  const figures: Figure[] = [];
  for (const type of ['ext4', 'xfs', 'btrfs'] as const) {
    const small = await measure(type, mib);
    const large = await measure(type, 10 * mib);
    const ratio = (name: string, one?: Cost, other?: Cost): Figure => ({
      name: `${type}: processor time ${name}`,
      value: round((one?.cpuMs ?? 0) / (other?.cpuMs ?? 0), 2),
      unit: 'times',
      aim: 'at most 2',
    });
    figures.push(
      ratio('aged, to fresh', large['aged'], large['fresh']),
      ratio('at ten times the size', large['aged'], small['aged']),
      ...Object.entries(large).flatMap(([way, cost]) => figuresOf(`${type}, ${10 * mib} MiB, ${way}`, cost)),
      ...Object.entries(small).flatMap(([way, cost]) => figuresOf(`${type}, ${mib} MiB, ${way}`, cost)),
    );
  }
  return figures;
}
