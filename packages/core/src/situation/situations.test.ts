import t from 'tap';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import type { Host } from '../model/host/host.ts';
import type { VmSpecInput } from '../model/vm/vm.ts';
import { explainPlacement } from '../scheduler/explain.ts';
import { type Standpoint, situationOfVm, situationsOf } from './situations.ts';

/** `db` is on n1, and n2 answers. */
function scene(spec: Partial<VmSpecInput>) {
  const lab = new DataCluster({ failover: 'restart', ...spec });
  const standpoint = (more: Partial<Standpoint> = {}) => ({ name: 'n2', leaderId: 2, wallMs: lab.wallMs, ...more });
  return {
    lab,
    ofDb: () => situationOfVm(lab.state, lab.db, standpoint()),
    all: (more?: Partial<Standpoint>, sees = (_kind: string) => true) =>
      situationsOf(lab.state, standpoint(more), sees),
  };
}

t.test('a failover has one host and one time from the loss of the host on', async (t) => {
  const { lab, ofDb, all } = scene({ maxLossSeconds: 3_600 });
  lab.settle();
  t.same(all(), []);
  const host = lab.state.host(lab.db.replication?.hostIds[0])?.name;
  lab.reach(1, false);
  t.has(ofDb(), { fact: 'n1 is down', next: { host, inMs: 122_310 } });
  t.same(ofDb()?.actions, [], 'it may still run');
  lab.lose();
  t.has(ofDb(), { next: { message: `db starts on ${host}`, inMs: 120_000 }, actions: [{ name: 'failover' }] });
  t.same(
    all({}, (kind) => kind === 'vm').map(({ name }) => name),
    ['db'],
  );
  const { choice, hosts } = explainPlacement(lab.state, lab.db);
  t.same([choice, hosts.find((one) => one.host === host)?.rules], [host, []]);
});

t.test('a VM that waits says why, once for all its disks', async (t) => {
  const { lab, ofDb } = scene({});
  lab.lose();
  t.has(ofDb(), { next: { message: 'db waits for n1' }, detail: 'It has volumes on n1.' });
  t.same(explainPlacement(lab.state, lab.db).hosts[1]?.rules, [
    { rule: 'data', text: 'does not have its volumes, which are on n1', remedy: 'bring n1 back' },
  ]);
});

t.test('a replica that is too old needs consent', async (t) => {
  const { lab, ofDb } = scene({ maxLossSeconds: 60 });
  lab.settle();
  lab.reach(1, false);
  lab.settle(600);
  t.has(ofDb(), { next: { message: 'db waits for n1' } });
  lab.lose();
  t.has(ofDb(), { detail: 'Its replica is older than the loss that it allows.', actions: [{ name: 'acceptLoss' }] });
});

t.test('a clock that is set back does not lengthen the countdown', async (t) => {
  const { lab, ofDb } = scene({ disposable: true, failover: 'restart' });
  lab.reach(1, false);
  const inMs = ofDb()?.next?.inMs;
  lab.wallMs -= 86_400_000;
  t.type(inMs, 'number');
  t.equal(ofDb()?.next?.inMs, inMs);
});

t.test('a large cluster names no host, but the same time', async (t) => {
  for (const [spec, inMs] of [
    [{ maxLossSeconds: 3_600 }, 122_310],
    [{}, undefined],
  ] as const) {
    const { lab, ofDb } = scene(spec);
    lab.settle();
    lab.create('idle');
    lab.reach(1, false);
    const idle = { ...(lab.state.vm('idle') ?? lab.db), power: 'stopped' } as const;
    for (let at = 0; at < 1_000; at++) lab.state.put({ ...idle, name: `vm${at}`, uid: `uid-${at}` });
    t.same([ofDb()?.next?.inMs, ofDb()?.next?.host], [inMs, undefined]);
  }
});

t.test('a host that is heard, shuts down or is off says so', async (t) => {
  const { lab, all } = scene({});
  const told = (fields: Partial<Host>) => {
    for (const host of lab.state.hosts()) if (host.id === 3) lab.state.put({ ...host, trouble: undefined, ...fields });
    return all().map(({ fact, detail = '' }) => `${fact}. ${detail}`)[0];
  };
  t.match(told({ reachable: false, trouble: 'load' }), /^n3 does not keep up\. It answers, but is overloaded/);
  t.match(told({ trouble: 'link' }), /its link is slow.*n3xctl doctor/);
  t.equal(told({ shutdownIndex: 5 }), 'n3 was shut down. ');
  t.equal(told({ reachable: true }), 'n3 is shutting down. ');
});

t.test('without a leader, nothing is promised', async (t) => {
  const { lab, all } = scene({ maxLossSeconds: 3_600 });
  for (const id of [1, 3]) lab.reach(id, false);
  t.same(
    all({ leaderId: 0 }).map(({ fact, next }) => [fact, next?.message]),
    [
      ['No quorum: n2 reaches 1 of 3 voters', 'Nothing can change until n1 or n3 is back'],
      ['n1 does not answer n2', undefined],
      ['n3 does not answer n2', undefined],
      ['n1 does not answer n2', 'db cannot fail over without a quorum'],
    ],
  );
  t.has(all({ takenOut: true })[0], { code: 'TakenOut' });
  t.has(all({ overloaded: true })[0], { fact: 'n2 is overloaded' });
});
