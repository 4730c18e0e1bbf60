import t from 'tap';
import { checkInvariants } from '../invariants.ts';
import { SampleCluster } from '../sample.ts';
import { graceMsOnHost, graceSecondsOf } from './grace.ts';

function lab() {
  const cluster = new SampleCluster();
  cluster.create('web', { hostLossGraceSeconds: 300 });
  cluster.assign('web', 1);
  const now = () => {
    const found = cluster.state.vm('web');
    if (found === undefined) throw new Error('there is no VM');
    return found;
  };
  const waits = () => graceSecondsOf(now(), cluster.state.host(1) ?? {});
  const update = (hostLossGraceSeconds: number) =>
    cluster.apply({ type: 'vmUpdate', name: 'web', rebuild: false, spec: { ...now().spec, hostLossGraceSeconds } });
  const { uid, assignment } = now();
  const epoch = assignment?.epoch ?? 0;
  const report = (pid: number) => {
    const status = { ...now().status, phase: 'running', pid, observedGeneration: now().generation } as const;
    cluster.apply({ type: 'vmReport', hostId: 1, reports: [{ name: 'web', uid, epoch, status }] });
  };
  const failOver = (graceSeconds: number) =>
    cluster.apply({ type: 'vmFailover', name: 'web', uid, hostId: 1, epoch, term: 1, graceSeconds });
  return { cluster, now, waits, update, report, failOver, epoch };
}

t.test('the host counts the grace short, so that it is over first with any clocks within their bound', async (t) => {
  const { cluster, now } = lab();
  t.ok(graceMsOnHost(cluster.state, now()) / 0.95 <= 300_000 / 1.05);
  t.ok(graceMsOnHost(cluster.state, now()) > 270_000);
});

t.test('no grace counts from the end of the guests in a shutdown until the host is back', async (t) => {
  const { cluster, waits, failOver } = lab();
  const { index } = cluster.apply({ type: 'hostRestarting', hostId: 1, bootId: 'b', cause: 'shutdown' });
  t.equal(waits(), 300);
  cluster.apply({ type: 'hostRestartOver', hostId: 1, index, cause: 'off' });
  t.equal(waits(), 0);
  cluster.apply({ type: 'hostRestartOver', hostId: 1, index, cause: 'back' });
  t.match(failOver(0), { ok: false }, 'a decision from before the return is refused');
});

t.test('a shorter grace counts from the next process on', async (t) => {
  const { waits, update, report } = lab();
  report(100);
  update(10);
  t.equal(waits(), 300);
  report(100);
  t.equal(waits(), 300);
  report(101);
  t.equal(waits(), 10);
});

t.test('a failover that was decided before the grace grew is refused', async (t) => {
  const { update, failOver } = lab();
  update(600);
  t.match(failOver(300), { ok: false, error: { code: 'N3X_CONFLICT' } });
  t.match(failOver(600), { ok: true, changed: true });
});

t.test('only the word that the host is off ends the grace, and only until the host is back', async (t) => {
  const { cluster, waits } = lab();
  const evacuate = { type: 'hostDrain', name: 'n1', mode: 'evacuate', parallel: 8 } as const;
  t.match(cluster.apply({ ...evacuate, isOff: true }), { ok: false, error: { code: 'N3X_REFUSED' } });
  cluster.apply({ type: 'hostReachable', hostId: 1, reachable: false });
  cluster.apply(evacuate);
  t.equal(waits(), 300);
  cluster.apply({ ...evacuate, isOff: true });
  t.equal(waits(), 0);
  cluster.apply({ type: 'hostReachable', hostId: 1, reachable: true });
  t.equal(waits(), 300);
});

t.test('a VM that comes back to its host keeps its epoch, unless it was changed meanwhile', async (t) => {
  const kept = lab();
  kept.failOver(300);
  kept.cluster.assign('web', 1);
  t.same([kept.now().assignment?.epoch, kept.now().takenFrom], [kept.epoch, undefined]);
  t.same(checkInvariants(kept.cluster.state), []);
  const changed = lab();
  changed.failOver(300);
  changed.update(10);
  changed.cluster.assign('web', 1);
  t.equal(changed.now().assignment?.epoch, changed.cluster.state.index);
});
