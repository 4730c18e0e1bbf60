/** The speed of a disk through the storage daemon that n3xd starts, beside the same image without it. */
import { chmod, chown } from 'node:fs/promises';
import { join } from 'node:path';
import { exec, execPiped } from '@n3x/agent/base/exec';
import { exists } from '@n3x/agent/base/files';
import { scratch } from '@n3x/agent/base/test-scratch';
import { VolumeStore } from '@n3x/agent/drivers/storage/volumes/volume-store';
import { servedSocket } from '@n3x/core/runner/served-disks';
import { qemuDirectory } from '../compliance/newer-qemu/programs.ts';
import { tool } from '../compliance/pools/loop-disk.ts';
import { keptGuest } from '../compliance/snapshots/kept-guests.ts';
import { NOBODY } from '../compliance/snapshots/view-hosts.ts';
import { until } from '../e2e/until.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const SIZES_MIB = [128, 1_280];
const ROUNDS = 7;

/** The options of `qemu-img bench`, and the requests or MiB that they make. */
function loadsOf(sizeMib: number) {
  const synced = { count: 1_000, options: `-d 1 -s 4k -S ${sizeMib}k --flush-interval 1`, unit: 'writes/s' };
  const sequential = { count: sizeMib, options: `-d 4 -s 1M --flush-interval ${sizeMib}`, unit: 'MiB/s' };
  return { 'synced writes of 4 KiB': synced, 'sequential writes': sequential };
}

async function measure(sizeMib: number): Promise<Figure[]> {
  await using stack = new AsyncDisposableStack();
  const path = await scratch({ teardown: (work: () => unknown) => stack.defer(async () => void (await work())) });
  await chmod(path, 0o755);
  const store = new VolumeStore({ pools: [{ name: 'default', path }], exec, own: (one) => chown(one, NOBODY, NOBODY) });
  const volumeOf = (uid: string) => ({ uid, name: uid, pool: 'default', sizeMib, fsType: 'none', writer: 0 }) as const;
  for (const uid of ['v1-0', 'v1-1']) await store.create(volumeOf(uid));
  const guest = await keptGuest(path, store, [volumeOf('v1-0')], 'cloud-hypervisor');
  stack.defer(() => guest.shutDown());
  const empty = join(path, 'empty.sock');
  const daemon = execPiped([
    'qemu-storage-daemon',
    ...['--blockdev', `null-co,node-name=none,size=${sizeMib * 2 ** 20}`],
    ...['--export', `vhost-user-blk,id=none,node-name=none,addr.type=unix,addr.path=${empty},writable=on`],
  ]);
  stack.defer(() => void daemon.kill('SIGKILL'));
  await until('the daemon listens', 60_000, () => exists(empty));
  const disks = [
    `-t writeback driver=file,aio=io_uring,filename=${join(path, 'v1-1/volume.img')}`,
    ...[join(path, 'vms/db', servedSocket(0)), empty].map(
      (socket) => `-t none driver=virtio-blk-vhost-user,cache.direct=on,path=${socket}`,
    ),
  ];
  const rate = async (disk: string, { count, options }: { count: number; options: string }): Promise<number> => {
    const said = await tool(
      'qemu-img',
      ...`bench -w --pattern 7 -c ${count} ${options} --image-opts ${disk}`.split(' '),
    );
    return count / Number(/completed in (\S+) s/.exec(said)?.[1]);
  };
  for (const disk of disks) await rate(disk, loadsOf(sizeMib)['sequential writes']);
  const figures: Figure[] = [];
  for (const [what, load] of Object.entries(loadsOf(sizeMib))) {
    const rates = disks.map((): number[] => []);
    for (let turn = 0; turn < ROUNDS; turn++)
      for (const [at, disk] of disks.entries()) rates[at]?.push(await rate(disk, load));
    const [direct = 0, served = 0, unstored = 0] = rates.map(median);
    const name = `${what} on ${sizeMib} MiB, relative to the direct speed`;
    figures.push(
      { name, value: round(served / direct, 2), unit: '', aim: 'at least 0.9' },
      { name: `${name}: direct`, value: round(direct), unit: load.unit },
      { name: `${name}: a daemon that stores nothing`, value: round(unstored), unit: load.unit },
    );
  }
  return figures;
}

/** Needs root, and a temporary directory on ext4. */
export async function benchServedDisks(): Promise<Figure[]> {
  const { PATH } = process.env;
  process.env['PATH'] = `${qemuDirectory(11)}/bin:${PATH}`;
  try {
    const figures: Figure[] = [];
    for (const sizeMib of SIZES_MIB) figures.push(...(await measure(sizeMib)));
    return figures;
  } finally {
    process.env['PATH'] = PATH;
  }
}
