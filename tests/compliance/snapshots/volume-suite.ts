/** What every implementation of the volume port must do. */
import type { Test } from 'tap';
import { filled, OK, type PoolHosts, take, volumeOf } from './subject.ts';

const DATA = volumeOf('v1-0');

/** Runs the suite. `make` gives new hosts for each test. */
export async function volumeCompliance(t: Test, make: (t: Test) => Promise<PoolHosts>): Promise<void> {
  await t.test('nothing overwrites a volume', async (t) => {
    const [host] = await make(t);
    t.same(await host.volume({ type: 'create', volume: DATA }), OK);
    t.match(host.reported.volumes, [{ uid: DATA.uid, epoch: 0, sizeMib: 4 }]);
    await host.write(DATA, 1);
    await take(host, 's2', DATA);
    await host.write(DATA, 2);
    const data = await host.content(DATA);
    t.same(await host.volume({ type: 'create', volume: DATA }), OK);
    t.same(await host.volume({ type: 'restore', volume: DATA, from: { snapshot: 's2', uid: DATA.uid } }), OK);
    await host.restart();
    t.equal(await host.content(DATA), data);
    t.match(host.reported.volumes, [{ uid: DATA.uid, epoch: 2 }]);
    for (const turn of ['first', 'second']) t.same(await host.volume({ type: 'remove', volume: DATA }), OK, turn);
    t.same(host.reported.volumes, []);
  });

  await t.test('a restored volume has its own data, and counts as never written', async (t) => {
    const [host] = await make(t);
    const data = await filled(host, DATA);
    const volume = volumeOf('v3-0');
    const other = volumeOf('v4-0');
    const from = { snapshot: 's2', uid: DATA.uid };
    t.match(await host.volume({ type: 'restore', volume, from }), { ok: false }, 'it needs its snapshot');
    t.equal(await host.content(volume), undefined);
    await take(host, 's2', DATA);
    t.same(await host.volume({ type: 'restore', volume, from }), OK);
    t.equal(host.reported.volumes.find(({ uid }) => uid === volume.uid)?.epoch, 0);
    t.equal(await host.content(volume), data);
    await host.write(volume, 2);
    await host.volume({ type: 'restore', volume: other, from });
    t.same([await host.content(DATA), await host.content(other)], [data, data], 'its writes reach nothing else');
  });

  await t.test('a volume grows, and never shrinks', async (t) => {
    const [host] = await make(t);
    t.match(await host.volume({ type: 'grow', volume: DATA }), { ok: false }, 'growth creates no volume');
    const data = await filled(host, DATA);
    for (const sizeMib of [8, 8, 6]) {
      t.same(await host.volume({ type: 'grow', volume: { ...DATA, sizeMib } }), OK);
      t.match(host.reported.volumes, [{ uid: DATA.uid, epoch: 1, sizeMib: 8 }]);
    }
    t.equal(await host.content(DATA), data, 'the old part keeps its data');
  });

  await t.test('a copy becomes the volume only when it is accepted', async (t) => {
    const [a, b] = await make(t);
    const data = await filled(a, DATA);
    const copy = { type: 'copy', volume: DATA, move: 5, sourceId: a.id } as const;
    a.isReachable = false;
    t.match(await b.volume(copy), { ok: false, retriable: true });
    t.match(await b.volume({ type: 'accept', volume: DATA, move: 5 }), { ok: false });
    a.isReachable = true;
    t.same(await b.volume(copy), OK);
    t.match(b.reported.copies, [{ uid: DATA.uid, move: 5, epoch: 1, isWhole: true }]);
    t.same(b.reported.volumes, []);
    t.same(await b.volume({ type: 'discard', volume: DATA }), OK);
    t.same(b.reported.copies, []);
    await b.volume(copy);
    for (const turn of ['first', 'second']) t.same(await b.volume({ type: 'accept', volume: DATA, move: 5 }), OK, turn);
    t.same([await b.content(DATA), b.reported.copies], [data, []]);
  });

  await t.test('a copy with a base has what was written after it', async (t) => {
    const [a, b] = await make(t);
    await filled(a, DATA);
    await take(a, 's2', DATA);
    await b.snapshot({ type: 'fetch', id: 's2', sourceId: a.id, volumes: [DATA] });
    for (const [move, snapshot] of [
      [5, 's2'],
      [6, 's9'],
    ] as const) {
      await a.write(DATA, move);
      const base = { snapshot, uid: DATA.uid };
      t.same(await b.volume({ type: 'copy', volume: DATA, move, sourceId: a.id, base }), OK);
      await b.volume({ type: 'accept', volume: DATA, move });
      t.equal(await b.content(DATA), await a.content(DATA), snapshot === 's2' ? 'both have it' : 'nobody has it');
      t.match(b.reported.volumes, [{ uid: DATA.uid, epoch: move }]);
    }
  });
}
