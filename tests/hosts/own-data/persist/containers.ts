/** The scenario on three containers, with real systemd, QEMU and virtiofsd. Their /persist is in a loop file. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { type LoopDisk, loopDisk } from '../../../compliance/pools/loop-disk.ts';
import { Lab, type LabOptions } from '../../lab.ts';
import { ctl, STEP_MS, sh } from '../wiki.ts';
import { givePersistFlake, SHARE } from './guest.ts';
import { type Stage, tryPersist } from './scenario.ts';

const DISK_MIB = 32_768;

/** Where /persist is. */
export interface Layout extends Pick<Stage, 'takesOver'> {
  /** On btrfs, the share is a subvolume. */
  readonly type: 'ext4' | 'btrfs';
  /** Whether it is a folder on the file system of the pool. Otherwise each host has a disk for it. */
  readonly isWithPool: boolean;
}

/** Makes the disks, and adds them to `disks`. */
async function makeDisks({ type, isWithPool }: Layout, disks: LoopDisk[]): Promise<LabOptions> {
  const add = async () => {
    const disk = await loopDisk(type, DISK_MIB);
    disks.push(disk);
    return disk.path;
  };
  if (!isWithPool) {
    const persist = async () => ({ '/persist': await add() });
    return { folders: { n1: await persist(), n2: await persist(), n3: await persist() } };
  }
  const directory = join(await add(), 'lab');
  await mkdir(directory);
  return { directory };
}

/** Runs the whole scenario. */
export async function tryInContainers(t: Test, layout: Layout): Promise<void> {
  const disks: LoopDisk[] = [];
  let started: Lab | undefined;
  t.teardown(async () => {
    try {
      // The lab cannot remove subvolumes. They go with their disk.
      await started?.destroy(layout.isWithPool);
    } finally {
      for (const disk of disks) await disk.remove();
    }
  });
  const lab = await Lab.start(await makeDisks(layout, disks));
  started = lab;
  for (const host of lab.hosts) {
    await givePersistFlake(host);
    await sh(host, 'mkdir -p /persist');
  }
  await lab.form();
  await tryPersist(t, {
    lab,
    ctl: (line) => ctl(lab.host('n1'), line),
    boot: (host) => host.boot(),
    makeShare: `${layout.type === 'btrfs' ? 'btrfs subvolume create' : 'mkdir'} ${SHARE}`,
    takesOver: layout.takesOver,
    maxLoss: '30s',
    limitMs: STEP_MS,
    pauseMs: 0,
  });
}
