/** Fetches a snapshot in full, and then later ones in which 1 % has changed. Both pools are on XFS in a loop file. */
import { randomBytes, randomInt } from 'node:crypto';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { IMAGE_FILE } from '@n3x/agent/drivers/storage/pools/pool-driver';
import { fetchSnapshot } from '@n3x/agent/drivers/storage/snapshots/snapshot-fetch';
import { SnapshotStore } from '@n3x/agent/drivers/storage/snapshots/snapshot-store';
import { loopDisk, tool } from '../compliance/pools/loop-disk.ts';
import { benchMib, copyPair, fillVolume, MIB, NO_JOURNAL, seconds, storeIn, VOLUME } from './copy-pair.ts';
import type { Figure } from './figure.ts';
import { round } from './statistics.ts';

/** Sizes of the changed pieces in KiB. Small ones come last, because they fragment the images. */
const PIECES_KIB = [1_024, 64, 4];

/** Overwrites 1 % of an image, in pieces at random places. */
export async function change(image: string, bytes: number, pieceBytes: number): Promise<void> {
  const places = new Set<number>();
  while (places.size < bytes / pieceBytes / 100) places.add(randomInt(bytes / pieceBytes));
  await using file = await open(image, 'r+');
  for (const place of places) await file.write(randomBytes(pieceBytes), 0, pieceBytes, place * pieceBytes);
  await file.sync();
}

async function measure(path: string, mib: number): Promise<Figure[]> {
  const store = storeIn(join(path, 'source'));
  const image = await fillVolume(store, mib);
  const theirs = new SnapshotStore(store);
  const ours = new SnapshotStore(storeIn(join(path, 'target')));
  await using pair = await copyPair(join(path, 'source'));
  let last = 0;
  const replicate = async (isForMove = false): Promise<number> => {
    const base = { snapshot: `s${last}`, uid: VOLUME.uid };
    const id = `s${++last}`;
    await theirs.make(id, [VOLUME], async (images) => {
      const from = await store.directory(VOLUME);
      await store.driver(VOLUME.pool).snapshot(images.map(({ directory }) => ({ from, to: directory })));
      return { atMs: Date.now(), consistency: 'stopped' };
    });
    const options = { source: pair.source, images: ours, journal: NO_JOURNAL, signal: new AbortController().signal };
    return await seconds(() =>
      fetchSnapshot({ ...options, isForMove, action: { id, volumes: [{ ...VOLUME, base }] } }),
    );
  };
  const full = await replicate();
  const figures: Figure[] = [{ name: `full copy of ${mib} MiB`, value: round(full, 2), unit: 's' }];
  for (const kib of PIECES_KIB) {
    await change(image, mib * MIB, kib * 1_024);
    const name = `1 % changed in pieces of ${kib} KiB`;
    const took = await replicate();
    figures.push({ name, value: round(took, 2), unit: 's' });
    figures.push({
      name: `${name}, times faster than the full copy`,
      value: round(full / took),
      unit: '',
      aim: '20 or more',
    });
  }
  const copied = await ours.part({ snapshot: `s${last}`, uid: VOLUME.uid });
  await tool('cmp', image, join(copied?.directory ?? path, IMAGE_FILE));
  return [
    ...figures,
    {
      name: 'a replica that has to read and compare the whole volume',
      value: round(await replicate(true), 2),
      unit: 's',
    },
  ];
}

/** Runs the measurement with 10 GiB. Needs root, and up to three times that on the disk. */
export async function benchReplicas(): Promise<Figure[]> {
  const mib = benchMib(10_240);
  const disk = await loopDisk('xfs', 4 * mib + 512);
  try {
    return await measure(disk.path, mib);
  } finally {
    await disk.remove();
  }
}
