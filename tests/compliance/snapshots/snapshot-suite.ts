/** What every implementation of the snapshot port must do. */
import type { Test } from 'tap';
import { contentIn, filled, OK, type PoolHost, type PoolHosts, take, volumeOf } from './subject.ts';

const DATA = volumeOf('v1-0');
const LOG = volumeOf('v1-1');

function whole({ reported }: PoolHost): string[] {
  return reported.snapshots.flatMap(({ id, isWhole }) => (isWhole ? id : [])).sort();
}

/** Runs the suite. `make` gives new hosts for each test. */
export async function snapshotCompliance(t: Test, make: (t: Test) => Promise<PoolHosts>): Promise<void> {
  await t.test('a snapshot keeps the data of its moment', async (t) => {
    const [host] = await make(t);
    const before = [await filled(host, DATA), await filled(host, LOG)];
    t.same(await take(host, 's2', DATA, LOG), OK);
    t.match(host.reported.snapshots, [{ id: 's2', isWhole: true, moment: { consistency: 'stopped' } }]);
    const { snapshots } = host.reported;
    await host.write(DATA, 2);
    t.not(await host.content(DATA), before[0]);
    t.same(await take(host, 's2', DATA, LOG), OK, 'a repeated action succeeds');
    await host.volume({ type: 'remove', volume: LOG });
    await host.restart();
    t.same(host.reported.snapshots, snapshots, 'the next daemon finds it with its moment');
    t.same([await contentIn(host, 's2', DATA), await contentIn(host, 's2', LOG)], before, 'it outlives its volumes');
  });

  await t.test('a running guest gets a snapshot in every pool, and writes on', async (t) => {
    const [host] = await make(t);
    for (const volume of [DATA, LOG]) await filled(host, volume);
    const volumes = [DATA, LOG].map((volume) => ({ ...volume, writer: 1 }));
    const action = { type: 'take', id: 's2', vm: 'db', shouldRun: true, volumes } as const;
    const guest = await host.run([DATA, LOG]);
    t.teardown(() => guest.end());
    await guest.write();
    const before = [await host.content(DATA), await host.content(LOG)];
    t.same(await host.snapshot(action), OK);
    await Promise.all([host.snapshot({ ...action, id: 's3' }), host.snapshot({ type: 'drop', id: 's3' })]);
    t.match(host.reported.snapshots, [{ id: 's2', isWhole: true, moment: { consistency: 'running' } }]);
    t.equal(host.reported.snapshots.length, 1, 'a drop ends a running take');
    await guest.write();
    t.not(await host.content(DATA), before[0]);
    t.same([await contentIn(host, 's2', DATA), await contentIn(host, 's2', LOG)], before);
    await guest.end();
    t.match(await host.snapshot({ ...action, id: 's4' }), { ok: !host.copies }, 'no start waits for a full copy');
  });

  await t.test('a snapshot needs every volume, with the stamp of its last writer', async (t) => {
    const [host] = await make(t);
    const data = await filled(host, DATA);
    t.match(await take(host, 's2', DATA, LOG), { ok: false });
    t.match(await host.snapshot({ type: 'take', id: 's3', volumes: [{ ...DATA, writer: 2 }] }), { ok: false });
    t.same(whole(host), []);
    t.equal(await contentIn(host, 's2', DATA), undefined, 'nothing is restored from a part');
    await filled(host, LOG);
    t.same(await take(host, 's2', DATA, LOG), OK, 'a later attempt succeeds');
    t.equal(await contentIn(host, 's2', DATA), data);
  });

  await t.test('a drop deletes one snapshot and nothing else', async (t) => {
    const [host] = await make(t);
    const data = await filled(host, DATA);
    for (const id of ['s2', 's3']) await take(host, id, DATA);
    const made = volumeOf('v4-0');
    await host.volume({ type: 'restore', volume: made, from: { snapshot: 's2', uid: DATA.uid } });
    for (const id of ['s2', 's2', 's9']) t.same(await host.snapshot({ type: 'drop', id }), OK);
    t.same(
      host.reported.snapshots.map(({ id }) => id),
      ['s3'],
    );
    t.same([await host.content(DATA), await host.content(made), await contentIn(host, 's3', DATA)], [data, data, data]);
  });

  await t.test('a fetch gives the same data, with any base or none', async (t) => {
    const [a, b] = await make(t);
    const before = [await filled(a, DATA), await filled(a, LOG)];
    await take(a, 's2', DATA, LOG);
    const first = { type: 'fetch', id: 's2', sourceId: a.id, volumes: [DATA, LOG] } as const;
    t.same(await b.snapshot(first), OK);
    t.same([whole(b), b.reported.snapshots[0]?.moment, b.reported.volumes], [['s2'], undefined, []]);
    const bases = { s3: 'both hosts have', s4: 'the source has lost', s5: 'the reader has lost' };
    let snapshot = 's2';
    for (const [id, what] of Object.entries(bases)) {
      await a.write(DATA, 1);
      await take(a, id, DATA);
      if (id !== 's3') await (id === 's4' ? a : b).snapshot({ type: 'drop', id: snapshot });
      const volumes = [{ ...DATA, base: { snapshot, uid: DATA.uid } }];
      t.same(await b.snapshot({ type: 'fetch', id, sourceId: a.id, volumes }), OK);
      t.equal(await contentIn(b, id, DATA), await a.content(DATA), `with a base that ${what}`);
      snapshot = id;
    }
    t.same([await contentIn(b, 's2', DATA), await contentIn(b, 's2', LOG)], before, 'the base stays as it was');
    a.isReachable = false;
    t.same(await b.snapshot(first), OK, 'a whole snapshot needs no source');
  });

  await t.test('the way back has the base under the former uid', async (t) => {
    const [a, b] = await make(t);
    await filled(a, DATA);
    await take(a, 's2', DATA);
    await b.snapshot({ type: 'fetch', id: 's2', sourceId: a.id, volumes: [DATA] });
    await a.write(DATA, 1);
    const newer = await a.content(DATA);
    const next = volumeOf('v3-0', 6);
    const base = { snapshot: 's2', uid: DATA.uid };
    await b.volume({ type: 'restore', volume: next, from: base });
    await b.volume({ type: 'grow', volume: next });
    await b.write(next, 2);
    await take(b, 's4', next);
    t.same(await a.snapshot({ type: 'fetch', id: 's4', sourceId: b.id, volumes: [{ ...next, base }] }), OK);
    t.equal(await contentIn(a, 's4', next), await b.content(next));
    t.equal(await a.content(DATA), newer, 'what the old host has written since stays');
  });

  await t.test('a fetch that fails or is dropped leaves nothing whole', async (t) => {
    const [a, b] = await make(t);
    const data = await filled(a, DATA);
    const fetch = { type: 'fetch', id: 's2', sourceId: a.id, volumes: [DATA] } as const;
    t.match(await b.snapshot(fetch), { ok: false, retriable: true }, 'the source does not have it yet');
    await take(a, 's2', DATA);
    a.isReachable = false;
    t.match(await b.snapshot(fetch), { ok: false, retriable: true }, 'the source is away');
    t.same(whole(b), []);
    a.isReachable = true;
    const [, dropped] = await Promise.all([b.snapshot(fetch), b.snapshot({ type: 'drop', id: 's2' })]);
    await b.restart();
    t.same([dropped, b.reported.snapshots], [OK, []], 'a drop ends a running fetch');
    t.same(await b.snapshot(fetch), OK);
    t.equal(await contentIn(b, 's2', DATA), data);
  });
}
