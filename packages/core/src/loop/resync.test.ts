import t from 'tap';
import { firstDifference } from '../machine/invariants.ts';
import { ROUND_MS } from './comparisons.ts';
import { chunkChecksum } from './snapshot-checksum.ts';
import { cutPieces } from './snapshot-sender.ts';
import { TestWorld } from './test-world.ts';

function worldOf(hosts: number): TestWorld {
  const world = new TestWorld({ tickMs: 200 });
  for (let id = 2; id <= hosts; id++) world.join(id);
  return world;
}

/** Gives a host a record that no entry has made. */
function plant(world: TestWorld, id: number): void {
  const { state } = world.host(id).loop;
  const [token] = state.table('token').all();
  if (token !== undefined) state.put({ ...token, id: 'f'.repeat(16) });
}

function named(world: TestWorld): string[] {
  return [...world.leader.loop.state.hosts()].filter(({ divergence }) => divergence).map(({ name }) => name);
}

t.test('an idle cluster compares without entries, and a leader that differs hands over', async (t) => {
  const world = worldOf(3);
  world.must({ type: 'clusterSet', settings: { leaseTtlSeconds: 50 } });
  const { index } = world.leader.loop.state;
  world.run(2 * ROUND_MS);
  t.equal(world.leader.loop.state.index, index);
  plant(world, 1);
  world.run(2 * ROUND_MS);
  t.same(named(world), ['h1']);
  world.run(ROUND_MS);
  t.not(world.leader.id, 1);
});

t.test(
  'a host is found while entries keep coming, and takes a state although it has refused the request',
  async (t) => {
    const world = worldOf(3);
    const { state } = world.host(3).loop;
    const self = state.host(3);
    if (self !== undefined) state.put({ ...self, name: 'other' });
    const work = (ms: number): void => {
      for (const endMs = world.nowMs + ms; world.nowMs < endMs; world.run(200))
        world.must({ type: 'annotate', kind: 'host', name: 'h1', set: { at: String(world.nowMs) } });
    };
    work(2 * ROUND_MS);
    t.same(named(world), ['h3']);
    world.must({ type: 'hostResync', name: 'h3' });
    work(2 * ROUND_MS + 2_000);
    t.same(named(world), []);
    t.equal(firstDifference(world.host(3).loop.state, world.leader.loop.state), undefined);
  },
);

t.test('the only voter takes the state of the other host, and keeps its term and its log', async (t) => {
  const world = worldOf(2);
  plant(world, 1);
  world.run(2 * ROUND_MS);
  t.same(named(world), ['h1', 'h2']);
  const one = world.host(1);
  const { term } = one.loop.status;
  world.must({ type: 'hostResync', name: 'h1', from: 'h2' });
  one.isDiskStuck = true;
  world.run(1_400);
  const synced = one.writes.filter(({ sync }) => sync);
  t.same(
    synced.map(({ applied, snapshot, entries, compact }) => [applied?.replacesAll, snapshot ?? entries ?? compact]),
    [[true, undefined]],
  );
  one.isDiskStuck = false;
  world.run(2 * ROUND_MS);
  t.same([named(world), one.loop.status.term], [[], term]);
  t.equal(firstDifference(one.loop.state, world.host(2).loop.state), undefined);
});

t.test('a state that nobody has asked for, or that cannot be read, is dropped', async (t) => {
  const world = worldOf(2);
  const { loop, events } = world.host(2);
  const { state } = loop;
  const { term, confState } = loop.status;
  const [whole = []] = cutPieces(state.records());
  for (const records of [whole, [['cluster', Uint8Array.of(1)] as const]]) {
    const snapshot = { index: state.index, term, confState };
    const checksum = chunkChecksum(records);
    world.send(1, 2, {
      type: 'resync',
      message: { type: 'snapshotChunk', term, snapshot, offset: 0, last: true, records, checksum },
    });
    world.run(400);
  }
  t.same(
    events.filter((event) => event.startsWith('resync.')),
    ['resync.dropped', 'resync.dropped'],
  );
  t.equal(loop.state, state);
});
