/** Replicas whose source has only a view, and the progress of long copies. */
import t from 'tap';
import { holds } from '../../model/snapshot/snapshot.ts';
import { snapshotsOf } from './find.ts';
import { replicaHosts } from './standing.ts';
import { DataCluster } from './test-cluster.ts';

/** A VM with a replica every ten minutes, of which the first round is whole. */
function replicated() {
  const lab = new DataCluster();
  lab.makesViews = true;
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 600 } });
  const [targetId = 0] = lab.db.replication?.hostIds ?? [];
  const rounds = () => snapshotsOf(lab.state, { uid: lab.uid() }, 'replica');
  return { lab, targetId, rounds };
}

t.test('a view ends once it was read, without a warning, and is the base of the next round', async (t) => {
  const { lab, targetId, rounds } = replicated();
  const [first] = rounds();
  t.same(
    lab.actions.map(({ type }) => type),
    ['take', 'fetch', 'release'],
  );
  t.same(
    [1, targetId].map((id) => first && holds(first, id)),
    [false, true],
  );
  lab.settle(600);
  t.has(
    lab.actions.findLast(({ type }) => type === 'fetch'),
    { compareMs: 120_000, volumes: [{ base: { snapshot: first?.id } }] },
  );
  t.same([rounds().length, lab.snapshots.get(1)?.size], [1, 1]);
  t.same(
    [...lab.state.events(0)].filter(({ severity }) => severity === 'warning'),
    [],
  );
});

t.test('a view that ends unread is taken again within a minute', async (t) => {
  const { lab, targetId, rounds } = replicated();
  lab.idle.add(targetId);
  lab.settle(600);
  const id = rounds()[0]?.id ?? '';
  t.not(lab.actions.at(-1)?.type, 'release');
  lab.snapshots.get(1)?.set(id, { id, isWhole: false, isView: true, copiedBytes: 0 });
  lab.idle.clear();
  lab.settle(60);
  const [next] = rounds();
  t.ok(next !== undefined && next.id !== id && holds(next, targetId));
});

t.test('a view does not wait for a host that is away', async (t) => {
  const { lab, targetId, rounds } = replicated();
  lab.idle.add(targetId);
  lab.settle(600);
  const id = rounds()[0]?.id;
  lab.reach(targetId, false);
  lab.settle();
  t.ok(lab.actions.some((action) => action.type === 'release' && action.id === id));
});

t.test('the log learns how far a long copy is, and how far the comparison', async (t) => {
  const { lab, targetId, rounds } = replicated();
  const shown = () => replicaHosts(lab.state, lab.db, rounds())[0];
  lab.idle.add(targetId);
  lab.settle(600);
  const { id = '', targets: [{ since = 0 } = {}] = [] } = rounds()[0] ?? {};
  const report = { type: 'snapshotFetched', hostId: targetId, id, since } as const;
  lab.must(lab.apply({ ...report, problem: '', percent: 35 }));
  t.has(shown(), { problem: null, copying: { percent: 35 } });
  lab.must(lab.apply({ ...report, percent: 12 }));
  t.same([shown()?.copying, shown()?.comparedPercent], [undefined, 12]);
  t.notOk([...lab.state.events(0)].some(({ reason }) => reason === 'SnapshotNotCopied'));
});
