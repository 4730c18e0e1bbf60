import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SampleCluster } from '@n3x/core/machine/sample';
import type { ObservedSnapshot, SnapshotAction } from '@n3x/core/ports/snapshots';
import type { VolumeAction, VolumeOutcome } from '@n3x/core/ports/volumes';
import t, { type Test } from 'tap';
import { writeMark } from '../../../base/mark.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import { PoolMarks } from '../pools/pool-marks.ts';
import { VolumeDriver } from '../volume-driver.ts';
import { SnapshotDriver } from './snapshot-driver.ts';
import { readRecord, writeRecord } from './snapshot-record.ts';

const MIB = 1_048_576;
const ONE = { uid: 'v5-0', name: 'one', pool: 'default', sizeMib: 2, fsType: 'ext2', writer: 0 } as const;
const TWO = { ...ONE, uid: 'v5-1', name: 'two', pool: 'fast' } as const;
const TAKE = { type: 'take', id: 's9', volumes: [ONE, TWO], vm: 'db' } as const;

/** A host with two pools, and a volume in each. */
async function hostOf(t: Test, reserveMib = 0) {
  const root = await mkdtemp(join(tmpdir(), 'n3x-snapshots-'));
  const { state } = new SampleCluster();
  const waiting = new Map<number, (outcome: VolumeOutcome) => void>();
  const onDone = (token: number, outcome: VolumeOutcome) => waiting.get(token)?.(outcome);
  const journal = { log: () => undefined, fatal: () => undefined };
  const volumes = new VolumeDriver({
    pools: ['default', 'fast'].map((name) => ({ name, path: join(root, name), reserveMib })),
    hostName: 'n1',
    journal,
    onDone,
    marks: new PoolMarks(join(root, 'marks')),
    own: async () => undefined,
    onObserved: () => undefined,
    member: () => ({ state, hostId: 1 }),
    source: () => ({ name: 'n2', open: () => Promise.reject(new Error('nothing is copied')) }),
  });
  const seen: { snapshots: readonly ObservedSnapshot[]; guest?: RunningGuest } = { snapshots: [] };
  const driver = new SnapshotDriver({
    volumes: volumes.store,
    snapshots: volumes.snapshots,
    journal,
    onDone,
    guests: { hold: (_, work) => work(seen.guest) },
    async fetch({ id, volumes: asked }, signal) {
      await volumes.snapshots.receive(id, asked);
      if (!signal.aborted) await once(signal, 'abort');
      signal.throwIfAborted();
    },
    onObserved: (snapshots) => Object.assign(seen, { snapshots }),
  });
  t.teardown(async () => {
    await Promise.all([driver.close(), volumes.close()]);
    await rm(root, { recursive: true });
  });
  const act = (action: SnapshotAction | VolumeAction) =>
    new Promise<VolumeOutcome>((resolve) => {
      waiting.set(waiting.size, resolve);
      if ('id' in action) driver.perform(waiting.size - 1, action);
      else volumes.perform(waiting.size - 1, action);
    });
  for (const volume of [ONE, TWO]) await volumes.store.create(volume);
  const inspect = async () => driver.observe().then(() => seen.snapshots);
  return { path: (path: string) => join(root, path), act, seen, inspect, store: volumes.snapshots, volumes };
}

t.test('a snapshot is taken once, outlives its volume, and is restored', async (t) => {
  const { path, act, seen, volumes } = await hostOf(t);
  const before = await readFile(path('fast/v5-1/volume.img'));
  t.same(await act(TAKE), { ok: true });
  t.match(seen.snapshots, [{ id: 's9', isWhole: true, moment: { consistency: 'stopped' }, mark: { host: String } }]);
  await writeFile(path('fast/v5-1/volume.img'), 'later', { flag: 'r+' });
  await act(TAKE);
  await act({ type: 'remove', volume: TWO });
  const volume = { ...TWO, uid: 'v20-0', sizeMib: 3 };
  const from = { snapshot: 's9', uid: TWO.uid };
  t.same(await act({ type: 'restore', volume: { ...TWO, uid: 'v19-0', pool: 'default' }, from }), { ok: true });
  t.ok(before.equals(await readFile(path('default/v19-0/volume.img'))), 'also in another pool');
  t.same(await act({ type: 'restore', volume, from }), { ok: true });
  await act({ type: 'drop', id: 's9' });
  t.same(seen.snapshots, []);
  t.ok(before.equals(await readFile(path('fast/v20-0/volume.img'))));
  t.match(await volumes.store.find(volume), { epoch: 0, sizeMib: 2 });
  await act({ type: 'grow', volume });
  t.match(await volumes.store.find(volume), { sizeMib: 3, stamp: { sizeMib: 3 } });
  t.match(await act({ type: 'restore', volume: { ...volume, uid: 'v21-0' }, from }), { reason: 'VolumeMissing' });
  t.same((await readdir(path('fast'))).sort(), ['.n3x-pool.json', 'snapshots', 'v20-0']);
});

t.test('a refusal leaves nothing', async (t) => {
  const { act, seen, volumes } = await hostOf(t);
  t.match(await act({ ...TAKE, volumes: [ONE, { ...TWO, writer: 4 }] }), { reason: 'VolumeStale' });
  t.match(await act({ ...TAKE, volumes: [{ ...ONE, uid: 'v6-0' }] }), { reason: 'VolumeMissing' });
  seen.guest = { name: 'db', pid: 0, hypervisor: 'kvmtool', note: async () => undefined };
  const isCopy = (await volumes.store.driver('fast').abilities()).snapshots === 'copy';
  t.match(await act(TAKE), {
    retriable: false,
    message: isCopy ? /kvmtool cannot copy .*: stop db first/ : /cannot pause/,
  });
  t.same(seen.snapshots, []);
  const full = await hostOf(t, 2 ** 40);
  t.match(await full.act(TAKE), { reason: 'DiskFull', message: /in reserve/ });
  await t.rejects(full.store.receive('s9', [ONE]), { message: /in reserve/ });
});

t.test('a snapshot in two pools is whole in both or not at all', async (t) => {
  const { path, act, inspect, store } = await hostOf(t);
  await act(TAKE);
  await rename(path('fast'), path('unmounted'));
  t.match(await inspect(), [{ isWhole: false }]);
  t.match(await act(TAKE), { reason: 'PoolMissing' });
  await rename(path('unmounted'), path('fast'));
  t.match(await inspect(), [{ isWhole: true }], 'nothing was deleted while a disk was away');
  for (const pool of ['default', 'fast']) {
    const directory = path(`${pool}/snapshots/s9`);
    const record = await readRecord(directory);
    if (record !== undefined) await writeRecord(directory, { ...record, state: 'partial' });
    t.match(await inspect(), [{ isWhole: false }], `after a crash before the record in ${pool}`);
    t.equal(await store.part({ snapshot: 's9', uid: ONE.uid }), undefined);
    await act(TAKE);
    t.match(await inspect(), [{ isWhole: true }]);
  }
  await rm(path('fast/snapshots/s9/v5-1/volume.img'));
  t.match(await inspect(), [{ isWhole: false }], 'without an image');
});

t.test('a fetch keeps its progress, finishes after a crash, and ends with a drop', async (t) => {
  const { path, act, inspect, store } = await hostOf(t);
  const images = (await store.receive('s9', [ONE, TWO])) ?? [];
  for (const { driver, directory } of images) await driver.create(directory, MIB);
  await store.progress('s9', 500);
  t.same(await store.receive('s9', [ONE, TWO]), images);
  t.match(await inspect(), [{ isWhole: false, copiedBytes: 500 }]);
  await store.finish('s9');
  const record = await readRecord(path('fast/snapshots/s9'));
  if (record !== undefined) await writeRecord(path('fast/snapshots/s9'), { ...record, state: 'received' });
  t.match(await inspect(), [{ isWhole: false }]);
  t.equal(await store.receive('s9', [ONE, TWO]), undefined);
  t.match(await inspect(), [{ isWhole: true, moment: undefined }]);
  const fetched = act({ type: 'fetch', id: 's10', volumes: [ONE], sourceId: 2 });
  t.same(await act({ type: 'drop', id: 's10' }), { ok: true });
  t.match(await fetched, { ok: false });
  t.same(await readdir(path('default/snapshots')), ['s9']);
});

t.test('what another cluster left is shown, and deleted only by its name', async (t) => {
  const { path, act, inspect, store } = await hostOf(t);
  const take = { ...TAKE, volumes: [ONE] };
  await act(take);
  const mark = { cluster: 'b'.repeat(32), host: 'n1' };
  await writeMark(path('default/snapshots/s9'), mark);
  t.equal(await store.part({ snapshot: 's9', uid: ONE.uid }), undefined);
  await act(take);
  t.match(await inspect(), [{ mark }, { id: 's9', isWhole: true }]);
  await act({ type: 'drop', id: 's9' });
  t.match(await store.left(), [{ what: 'default/snapshots/s9', name: 'one', mark }]);
  await store.erase('default', path('default/snapshots/s9'));
  t.same(await inspect(), []);
});
