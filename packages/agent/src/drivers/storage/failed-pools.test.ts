/** A host with two pools, one of which gives errors, hangs, or is not mounted. */
import { mkdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SampleCluster } from '@n3x/core/machine/sample';
import type { FoundVolumes, VolumeOutcome } from '@n3x/core/ports/volumes';
import t, { type Test } from 'tap';
import { exec } from '../../base/exec.ts';
import { scratch } from '../../base/test-scratch.ts';
import { until } from '../../transport/test-loopback.ts';
import { eventually } from '../vm/test-host.ts';
import { MARK_FILE, PoolMarks } from './pools/pool-marks.ts';
import { PoolReads } from './pools/pool-reads.ts';
import { SnapshotDriver } from './snapshots/snapshot-driver.ts';
import { VolumeDriver } from './volume-driver.ts';

const GOOD = { uid: 'v50-0', name: 'one', pool: 'default', sizeMib: 2, fsType: 'ext2', writer: 0 } as const;
const BAD = { ...GOOD, uid: 'v50-1', pool: 'hdd' } as const;

async function hostOf(t: Test, limitMs?: number) {
  const root = await scratch(t);
  const cluster = new SampleCluster();
  let found: FoundVolumes = { volumes: [], copies: [] };
  const driver = new VolumeDriver({
    pools: ['hdd', 'default'].map((name) => ({ name, path: join(root, name) })),
    hostName: 'n1',
    journal: { log: () => undefined, fatal: () => undefined },
    onDone: () => undefined,
    marks: new PoolMarks(join(root, 'marks')),
    reads: new PoolReads(limitMs),
    own: async () => undefined,
    member: () => ({ state: cluster.state, hostId: 1 }),
    onObserved: (now) => {
      found = now;
    },
    source: () => ({ name: 'n2', open: () => Promise.reject(new Error('nothing is copied')) }),
  });
  t.teardown(() => driver.close());
  const { store, snapshots } = driver;
  let onDone = (_outcome: VolumeOutcome): void => undefined;
  const taker = new SnapshotDriver({
    volumes: store,
    snapshots,
    journal: { log: () => undefined, fatal: () => undefined },
    fetch: async () => undefined,
    onObserved: () => undefined,
    onDone: (_: number, outcome: VolumeOutcome) => onDone(outcome),
    guests: { hold: (_, work) => work(undefined) },
  });
  t.teardown(() => taker.close());
  const take = (id: string, volume: typeof GOOD | typeof BAD, promisedMib = 0) =>
    new Promise<VolumeOutcome>((resolve) => {
      onDone = resolve;
      taker.perform(1, { type: 'take', id, volumes: [{ ...volume, promisedMib }] });
    });
  for (const volume of [GOOD, BAD]) await store.create(volume);
  await take('s60', BAD);
  const inspect = () => driver.observe().then(() => found);
  /** Everything that walks all pools works for the good one. */
  const goesOn = async (t: Test): Promise<void> => {
    await store.create({ ...GOOD, uid: 'v51-0' });
    await take('s61', GOOD);
    await Promise.all([store.sweep(), snapshots.sweep()]);
    t.match(await snapshots.list(() => undefined), [{ id: 's61', isWhole: true, used: [{ uid: GOOD.uid, mib: 1 }] }]);
    t.ok(await snapshots.part({ snapshot: 's61', uid: GOOD.uid }));
    await snapshots.drop('s61');
    t.same([await store.left(), await snapshots.left()], [[], []]);
    t.same(
      (await inspect()).volumes.map(({ uid }) => uid),
      [GOOD.uid, 'v51-0'],
    );
  };
  return { hdd: join(root, 'hdd'), cluster, driver, store, snapshots, take, inspect, goesOn };
}

t.test('a pool that gives errors fails alone, and is measured again when it is back', async (t) => {
  const { hdd, snapshots, take, inspect, goesOn } = await hostOf(t);
  await snapshots.list(() => undefined);
  await rename(hdd, `${hdd}.away`);
  // Every call into it fails with ELOOP.
  await symlink(hdd, hdd);
  t.match((await inspect()).failed, [{ pool: 'hdd', message: /ELOOP/ }]);
  await goesOn(t);
  t.match(await take('s62', BAD), { reason: 'PoolMissing', message: /ELOOP/ });
  const unknown: string[] = [];
  await snapshots.list((id) => unknown.push(id));
  t.same(unknown, ['s60'], 'its snapshots are not known to be gone');
  await rm(hdd);
  await rename(`${hdd}.away`, hdd);
  const back = await inspect();
  t.same([back.failed, back.measured?.map(({ name }) => name), back.volumes.length], [undefined, ['hdd'], 3]);
  t.ok(await snapshots.has('s60'));
});

t.test('a pool that is not mounted does not look empty', async (t) => {
  const { hdd, inspect, goesOn } = await hostOf(t);
  await rename(hdd, `${hdd}.away`);
  await mkdir(hdd);
  t.match((await inspect()).failed, [{ pool: 'hdd', message: /is missing from .*: mount its disk/ }]);
  await goesOn(t);
});

t.test('a pool that hangs takes one thread, however often it is asked', async (t) => {
  const { hdd, store, inspect, goesOn } = await hostOf(t, 3_000);
  const mark = join(hdd, MARK_FILE);
  const text = await readFile(mark);
  await rm(mark);
  // A read of a pipe without a writer blocks its thread, like a read of a dead file server.
  await exec(['mkfifo', mark], { timeoutMs: 30_000 });
  t.match((await inspect()).failed, [
    { pool: 'hdd', message: 'the pool hdd has not answered for 3 s: check its disk' },
  ]);
  for (let count = 0; count < 8; count += 1) {
    await t.rejects(store.create({ ...BAD, uid: `v52-${count}` }), {
      reason: 'PoolFailed',
      message: /has not answered/,
    });
    await inspect();
  }
  await goesOn(t);
  await rename(mark, `${hdd}.pipe`);
  await writeFile(mark, text);
  await writeFile(`${hdd}.pipe`, text);
  let found = await inspect();
  await until('it is back', () => {
    void inspect().then((now) => {
      found = now;
    });
    return found.failed === undefined;
  });
  t.equal(found.volumes.length, 3);
});

t.test('a volume that the cluster has forgotten is listed as left', async (t) => {
  const { cluster, store } = await hostOf(t);
  t.same(await store.left(), [], 'not while the log may still bring it');
  while (cluster.state.index < 50) cluster.create(`vm-${cluster.state.index}`);
  t.match(await store.left(), [
    { what: 'hdd/v50-1', name: 'one', isOwn: true },
    { what: 'default/v50-0', isOwn: true },
  ]);
});

t.test('a snapshot that is a full copy leaves the room that volumes were promised', async (t) => {
  const { store, take } = await hostOf(t);
  store.driver('default').abilities = async () => ({ backend: 'ext4', snapshots: 'copy', changes: false });
  t.match(await take('s63', GOOD, 2 ** 40), { reason: 'DiskFull', message: /MiB for its volumes/ });
});

t.test('a pool that failed only while it was measured is measured again', async (t) => {
  const { driver, inspect } = await hostOf(t);
  const [first] = await driver.measure([{ name: 'hdd', path: '/nonexistent' }]);
  t.equal(first?.sizeMib, 0);
  await eventually(async () => (await inspect()).measured !== undefined);
  t.ok((await inspect()).measured?.some(({ name, sizeMib }) => name === 'hdd' && sizeMib > 0));
});
