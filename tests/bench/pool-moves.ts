/** Moves the disk of a real QEMU to another pool, and lets the same QEMU mirror it with its defaults. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { exec } from '@n3x/agent/base/exec';
import { type DiskGuest, diskGuest } from '@n3x/agent/drivers/guests/test-disk-guest';
import { PoolMover } from '@n3x/agent/drivers/storage/pool-moves/pool-mover';
import { LiveCopies } from '@n3x/agent/drivers/storage/snapshots/live-copies';
import { VolumeStore } from '@n3x/agent/drivers/storage/volumes/volume-store';
import { tool } from '../compliance/pools/loop-disk.ts';
import { benchMib, fillVolume, NO_JOURNAL, seconds, VOLUME } from './copy-pair.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

/** Both take turns, so that they meet the same load. */
const ROUNDS = 3;
const POLL_MS = 5;
const WRITER = { name: 'db', isCached: false };

async function jobIs(guest: DiskGuest, status: string): Promise<void> {
  while (!JSON.stringify(await guest.ask('query-jobs')).includes(`"${status}"`)) await sleep(POLL_MS);
}

/** From the empty file to the pivot, with direct I/O as a guest of n3x has it. */
async function plainMirror(guest: DiskGuest, filename: string, mib: number): Promise<void> {
  await tool('truncate', '-s', `${mib}M`, filename);
  const both = { discard: 'unmap', cache: { direct: true } };
  const file = { driver: 'file', filename, aio: 'io_uring', ...both };
  await guest.ask('blockdev-add', { driver: 'raw', 'node-name': 'plain', file, ...both });
  const job = { 'job-id': 'plain', device: 'vd0', target: 'plain', sync: 'full', 'auto-dismiss': false };
  await guest.ask('blockdev-mirror', job);
  await jobIs(guest, 'ready');
  await guest.ask('job-complete', { id: 'plain' });
  await jobIs(guest, 'concluded');
}

async function measure(directory: string, mib: number): Promise<Figure[]> {
  const pools = ['default', 'fast'].map((name) => ({ name, path: join(directory, name) }));
  const store = new VolumeStore({ pools, exec, own: async () => undefined });
  const image = await fillVolume(store, mib);
  const volume = { ...VOLUME, sizeMib: mib };
  const plain = join(directory, 'plain.img');
  /** Each starts on the same image and without a target, and ends when the target is durable. */
  const timed = async (work: (guest: DiskGuest) => Promise<void>): Promise<number> => {
    await rm(plain, { force: true });
    await store.remove({ uid: volume.uid, pool: 'fast' });
    await tool('sync', '--file-system', directory);
    const guest = await diskGuest([`${image},cache.direct=on`]);
    return await seconds(() => work(guest)).finally(() => guest.end());
  };
  const move = async (guest: DiskGuest | undefined): Promise<void> => {
    const mover = new PoolMover({
      store,
      copies: new LiveCopies(NO_JOURNAL),
      guests: () => ({ hold: (_name, work) => work(guest) }),
      linkOf: async () => join(directory, 'data.img'),
      onChange: () => undefined,
    });
    const order = { volume, move: 1, ...(guest && { guest: WRITER }) };
    await mover.copy({ type: 'copyToPool', pool: 'fast', ...order });
    await mover.switch({ type: 'switch', ...order });
  };
  const rounds: Record<'qemu' | 'live' | 'still', number>[] = [];
  for (let turn = 0; turn < ROUNDS; turn += 1) {
    const qemu = await timed((guest) => plainMirror(guest, plain, mib));
    const live = await timed(move);
    await tool('dd', `if=${image}`, 'iflag=nocache', 'count=0', 'status=none');
    rounds.push({ qemu, live, still: await timed(() => move(undefined)) });
  }
  const of = (key: 'qemu' | 'live' | 'still') => median(rounds.map((one) => one[key]));
  return [
    { name: "QEMU's own mirror", value: round(mib / of('qemu')), unit: 'MiB/s' },
    { name: 'move of a running VM', value: round(mib / of('live')), unit: 'MiB/s' },
    { name: 'move of a stopped VM', value: round(mib / of('still')), unit: 'MiB/s' },
    {
      name: "running, speed relative to QEMU's own mirror",
      value: round(of('qemu') / of('live'), 2),
      unit: '',
      aim: '0.8 or more',
    },
  ];
}

/** Runs the measurement with 2 GiB. Needs twice that on the disk. */
export async function benchPoolMoves(): Promise<Figure[]> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-bench-pools-'));
  try {
    return await measure(directory, benchMib(2_048));
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
