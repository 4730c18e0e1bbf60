import t from 'tap';
import { SampleCluster } from '../machine/sample.ts';
import type { Mark } from '../ports/mark.ts';
import { disownForeignVms, isOwnVm, ownMarks, ownVolumes } from './marks.ts';

const OTHER = 'b'.repeat(32);

function made(cluster: SampleCluster): Mark {
  const own = ownMarks(cluster.state, 1);
  if (own === undefined) throw new Error('host 1 is missing');
  return own.mark;
}

function vm(name: string, uid: string, mark?: Mark) {
  const managed = { uid, epoch: 3, builtGeneration: 1, restarts: 0, ...(mark === undefined ? {} : { mark }) };
  return { name, managed, ready: false };
}

t.test('a microVM that another cluster or another host made is one that n3x does not manage', async (t) => {
  const cluster = new SampleCluster();
  cluster.create('db');
  const mark = made(cluster);
  const found = [
    vm('db', 'uid-db', mark),
    // Its uid may be known: a backup was restored, or its disk is in another machine.
    vm('db', 'uid-db', { ...mark, cluster: OTHER }),
    vm('db', 'uid-db', { ...mark, host: 'other' }),
    vm('gone', 'uid-gone', mark),
    vm('gone', 'uid-gone', { ...mark, cluster: OTHER }),
  ];
  const seen = disownForeignVms(cluster.state, 1, found);
  t.same(
    seen.map(({ managed }) => managed !== undefined),
    [true, false, false, true, false],
  );
  t.match(seen[4]?.leftBy, `host ${mark.host} in cluster bbbbbbbb`);
  t.same(disownForeignVms(cluster.state, 99, found.slice(0, 1)), [
    { name: 'db', ready: false, leftBy: `host ${mark.host} in cluster ${mark.cluster.slice(0, 8)}` },
  ]);
});

t.test('a microVM that names nobody is of the cluster that knows its uid', async (t) => {
  const cluster = new SampleCluster();
  cluster.create('db');
  t.ok(isOwnVm(cluster.state, 1, { name: 'db', uid: 'uid-db' }));
  t.notOk(isOwnVm(cluster.state, 1, { name: 'db', uid: 'uid-other' }));
  t.notOk(isOwnVm(cluster.state, 1, { name: 'gone', uid: 'uid-gone' }));
});

t.test('of volumes with one uid the one with the own mark counts', async (t) => {
  const cluster = new SampleCluster();
  cluster.create('db', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100 }] } });
  const mark = made(cluster);
  const uid = cluster.state.vm('db')?.volumes?.[0]?.uid ?? '';
  const volume = { uid, pool: 'default', epoch: 0, usedBytes: 1 };
  const others = [
    { ...volume, epoch: 9, mark: { ...mark, cluster: OTHER } },
    { ...volume, epoch: 9 },
  ];
  t.equal(ownVolumes(cluster.state, 1, others).size, 0);
  t.same([...ownVolumes(cluster.state, 1, [...others, { ...volume, mark }]).values()], [{ ...volume, mark }]);
  t.equal(ownVolumes(cluster.state, 1, [{ ...volume, epoch: 9, mark }]).size, 0, 'written on before it was made');
});
