/** Surveys of a pool read only what has changed, and notice what guests and other programs do. */
import { mkdir, open, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { exec } from '../../base/exec.ts';
import { scratch } from '../../base/test-scratch.ts';
import { eventually } from '../vm/test-host.ts';
import { ImageStore } from './images/image-store.ts';
import { MARK_FILE, PoolMarks } from './pools/pool-marks.ts';
import { SnapshotStore } from './snapshots/snapshot-store.ts';
import { VolumeStore } from './volumes/volume-store.ts';

const ONE = { uid: 'v5-0', name: 'one', pool: 'default', sizeMib: 4, fsType: 'ext2', writer: 0 } as const;
const TWO = { ...ONE, uid: 'v5-1', name: 'two' } as const;

t.setTimeout(300_000);

async function hostOf(t: Test) {
  const root = await scratch(t);
  const pool = join(root, 'pool');
  const marks = new PoolMarks(join(root, 'marks'));
  const store = new VolumeStore({ pools: [{ name: 'default', path: pool }], exec, marks, own: async () => undefined });
  t.teardown(() => store.events.close());
  for (const volume of [ONE, TWO]) await store.create(volume);
  const reads = t.capture(store.reads, 'run', store.reads.run);
  /** Repeats a survey until it makes only the reads of one that finds nothing changed. */
  const settle = async (survey: () => Promise<unknown>, fewest: number): Promise<void> => {
    for (let quiet = 0; quiet < 3; await sleep(50)) {
      reads();
      await survey();
      quiet = reads().length <= fewest ? quiet + 1 : 0;
    }
  };
  const survey = () => store.survey(() => undefined);
  return { pool, store, survey, settle, rest: () => settle(survey, 4) };
}

t.test('a change of one volume is in the next survey, which reads no other', async (t) => {
  const { store, survey, rest } = await hostOf(t);
  const driver = store.driver('default');
  const sizes = t.capture(driver, 'size', driver.size);
  // The other volume is read once more some seconds after it was made.
  for (let sizeMib = 5, readsOther = true; readsOther; sizeMib++) {
    await rest();
    sizes();
    await store.grow({ ...ONE, sizeMib });
    t.equal((await survey()).volumes[0]?.sizeMib, sizeMib);
    readsOther = sizes().some(({ args }) => args[0].endsWith(TWO.uid));
  }
});

t.test('writes of a guest, a vanished image and a vanished volume are noticed', async (t) => {
  const { pool, survey, rest } = await hostOf(t);
  await using image = await open(join(pool, ONE.uid, 'volume.img'), 'r+');
  await rest();
  await image.write(Buffer.alloc(3 * 1_048_576, 1));
  await eventually(async () => ((await survey()).volumes[0]?.usedBytes ?? 0) >= 3 * 1_048_576);
  await rest();
  await rm(join(pool, TWO.uid, 'volume.img'));
  await eventually(async () => (await survey()).volumes.length === 1);
  await rm(join(pool, TWO.uid), { recursive: true });
  await rest();
  await rename(join(pool, ONE.uid), join(pool, 'elsewhere'));
  await eventually(async () => (await survey()).volumes.length === 0);
  t.pass();
});

t.test('a damaged stamp, and a pool that is replaced and comes back, are noticed', async (t) => {
  const { pool, survey, rest } = await hostOf(t);
  await rest();
  await rename(pool, `${pool}.away`);
  await mkdir(pool);
  await eventually(async () => (await survey()).failed !== undefined);
  await rm(pool, { recursive: true });
  await rename(`${pool}.away`, pool);
  t.equal((await survey()).volumes.length, 2);
  await rest();
  await writeFile(join(pool, ONE.uid, 'stamp.json'), 'nonsense');
  await eventually(async () => (await survey()).unreadable?.[0] === ONE.uid);
  await rm(join(pool, ONE.uid), { recursive: true });
  await rest();
  await rm(join(pool, MARK_FILE));
  await eventually(async () => (await survey()).failed !== undefined);
});

t.test('a snapshot and an image that lose their data are noticed', async (t) => {
  const { pool, store, settle } = await hostOf(t);
  const snapshots = new SnapshotStore(store);
  await snapshots.make('s9', [ONE], async (to) => {
    for (const { driver, directory } of to) await driver.create(directory, 1);
    return { consistency: 'stopped', atMs: 0 };
  });
  const isWhole = async () => (await snapshots.survey(() => undefined))[0]?.isWhole;
  await settle(isWhole, 1);
  t.equal(await isWhole(), true);
  await rm(join(pool, 'snapshots', 's9', ONE.uid, 'volume.img'));
  await eventually(async () => (await isWhole()) === false);

  const images = new ImageStore(store);
  const place = await images.begin('i7-0', 'default');
  await place.driver.create(place.directory, 1);
  const digest = '0'.repeat(64);
  await images.finish(place, { type: 'disk', format: 'raw', sha256: digest, digest, bytes: 1, usedMib: 1 });
  const hasContent = async () => (await images.survey())[0]?.content !== undefined;
  await settle(hasContent, 1);
  t.equal(await hasContent(), true);
  await rm(join(place.directory, 'volume.img'));
  await eventually(async () => !(await hasContent()));
});
