import t from 'tap';
import { SampleCluster } from '../machine/sample.ts';
import { explainPlacement } from './explain.ts';
import { schedule } from './schedule.ts';

/** n1 and n2, 8 CPUs and 16 GiB each. */
function pair(): SampleCluster {
  const cluster = new SampleCluster();
  cluster.join('n2', { settings: { labels: { ssd: 'yes' } } });
  cluster.members([1, 2]);
  return cluster;
}

function pass(cluster: SampleCluster): void {
  for (const command of schedule(cluster.state, 1)) cluster.apply(command);
}

function explain(cluster: SampleCluster, name: string) {
  const vm = cluster.state.vm(name);
  if (vm === undefined) throw new Error(`no VM ${name}`);
  return explainPlacement(cluster.state, vm);
}

t.test('the score is the sum of its parts, and the best is what the scheduler chooses', (t) => {
  const cluster = pair();
  cluster.create('a', { vcpu: 2, placement: { prefer: [{ label: 'ssd=yes', weight: 40 }], costWeight: 10 } });
  const before = explain(cluster, 'a');
  t.match(before, {
    choice: 'n2',
    summary: 'will be placed on n2',
    hosts: [
      {
        host: 'n1',
        score: 85,
        parts: [{ part: 'most-available', points: 75 }, { part: 'prefer ssd=yes', points: 0 }, Object],
      },
      { host: 'n2', score: 125, parts: [Object, { points: 40 }, { part: 'cost', points: 10 }] },
    ],
  });
  pass(cluster);
  t.match(explain(cluster, 'a'), {
    host: 'n2',
    summary: 'is on n2, which would be chosen again',
    hosts: before.hosts.map(({ score }) => ({ score })),
  });
  t.end();
});

t.test('who would make room, and who makes it, is told', (t) => {
  const cluster = pair();
  for (const name of ['a', 'b']) cluster.create(name, { memoryMib: 12_288 });
  pass(cluster);
  cluster.create('king', { memoryMib: 8192, priority: 7 });
  t.match(explain(cluster, 'king'), {
    priority: 7,
    choice: 'n2',
    displaces: ['b'],
    summary: 'will be placed on n2, after preempting b',
    hosts: [{ fits: false }, { fits: false, score: null }],
  });
  pass(cluster);
  t.equal(explain(cluster, 'king').summary, 'waits for capacity on n2');
  t.equal(explain(cluster, 'b').summary, 'is on n2, but is being preempted for king');
  t.end();
});

t.test('what fits nowhere says what would make it fit; what is placed by hand says how', (t) => {
  const cluster = pair();
  cluster.create('big', { memoryMib: 20_480 });
  cluster.create('hand', { placement: { strategy: 'manual' } });
  t.match(explain(cluster, 'big').summary, /To make it fit: ask for 4G of memory less, or add a larger host$/);
  t.match(explain(cluster, 'hand'), {
    choice: null,
    summary: /manual placement: n3xctl vm place hand/,
    hosts: [{ fits: true }, Object],
  });
  cluster.apply({ type: 'vmSetPower', name: 'hand', power: 'stopped' });
  cluster.create('later', { placement: { host: 'n2' } });
  cluster.apply({ type: 'vmSetPower', name: 'later', power: 'stopped' });
  t.equal(explain(cluster, 'later').summary, 'would be placed on n2, if it were started');
  t.end();
});
