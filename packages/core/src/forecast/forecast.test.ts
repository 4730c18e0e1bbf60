import t from 'tap';
import type { HostEvent, HostForecast } from '../api/forecast-routes.ts';
import { assert } from '../base/assert.ts';
import { runToEnd } from '../base/steps.ts';
import { MirrorLab } from '../machine/mirror/test-cluster.ts';
import { SAMPLE_START_MS, type SampleCluster, sampleSpec } from '../machine/sample.ts';
import type { VmSpecInput } from '../model/vm/vm.ts';
import { forecastDeaths, forecastHost } from './forecast.ts';
import { snapshotOf } from './sandbox.ts';
import { clusterWith } from './test-cluster.ts';
import { coverageView, forecastView } from './views.ts';

const BASIS = { index: 1, atMs: 0, stale: false };
const DATA: Partial<VmSpecInput> = {
  source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64, mountPoint: '/data' }] },
};

function ask({ state }: SampleCluster, name: string, event: HostEvent = 'dies'): HostForecast {
  const host = state.hostByName(name);
  assert(host !== undefined, 'the host exists');
  return forecastView(runToEnd(forecastHost(snapshotOf(state, SAMPLE_START_MS), host, event)), BASIS);
}

const fates = ({ vms }: HostForecast) => vms.map((vm) => `${vm.name} ${vm.to ?? vm.outcome} ${vm.reason}`.trim());

const mixed = () =>
  clusterWith(3, [
    ['a', 1, { vcpu: 7 }],
    ['b', 3, { vcpu: 6 }],
    ['big', 2, { vcpu: 3 }],
    ['db', 2, DATA],
    ['pin', 2, { placement: { host: 'n2' } }],
    ['stay', 2, { failover: 'stay' }],
    ['web', 2, { vcpu: 2 }],
  ]);

t.test('each VM of a dead host moves, or has a reason and a remedy', async (t) => {
  const cluster = mixed();
  const before = [...cluster.state.records()];
  const forecast = ask(cluster, 'n2');
  t.same(fates(forecast), ['big down NoRoom', 'db down HasData', 'pin down Pinned', 'stay down Stays', 'web n3']);
  t.equal(forecast.summary, 'the cluster goes on; 1 of 5 VMs would run again');
  t.match(forecast.vms[0]?.remedy, /^free 2 vcpu on n1/);
  t.same(forecast.tight, [
    '2 of 3 voters are left: the quorum tolerates no more failure',
    'n3 has allocated 100 % of its vcpu',
  ]);
  t.same([...cluster.state.records()], before, 'the state is unchanged');
});

t.test('a drain takes volumes along, and leaves running what cannot move', async (t) => {
  const cluster = clusterWith(3, [
    ['a', 1, { vcpu: 8 }],
    ['b', 3, { vcpu: 6 }],
    ['big', 2, { vcpu: 3 }],
    ['db', 2, DATA],
  ]);
  const forecast = ask(cluster, 'n2', 'drains');
  t.same(fates(forecast), ['big stays NoRoom', 'db n3']);
  t.equal(forecast.summary, 'the drain gets stuck; 1 of 2 VMs would move');
});

t.test('a VM with a mirror goes to the host that has its data', async (t) => {
  for (const engine of ['drbd', 'rbd'] as const) {
    const lab = new MirrorLab(undefined, engine);
    lab.running({ failover: 'restart' });
    t.match(ask(lab, 'n1').vms, [{ to: 'n2', message: 'keeps its mirrored data' }], engine);
    t.same(fates(ask(lab, 'n1', 'drains')), ['db n2'], engine);
  }
});

t.test('the VMs of a set leave a drained host one after the other', async (t) => {
  const cluster = clusterWith(2, []);
  const limits = { replicas: 2, maxUnavailable: 1, onFailure: 'pause' } as const;
  cluster.apply({ type: 'vmSetCreate', name: 'web', uid: 'web', template: sampleSpec(), ...limits });
  for (const ordinal of [0, 1]) {
    cluster.apply({ type: 'vmSetStep', name: 'web', uid: 'web', step: { type: 'create', ordinal } });
    cluster.assign(`web-${ordinal}`, 2);
    const vm = cluster.state.vm(`web-${ordinal}`);
    assert(vm !== undefined && vm.assignment !== null, 'it has a host');
    const status = { ...vm.status, phase: 'running' } as const;
    const reports = [{ name: vm.name, uid: vm.uid, epoch: vm.assignment.epoch, status }];
    cluster.apply({ type: 'vmReport', hostId: 2, reports });
  }
  t.same(fates(ask(cluster, 'n2', 'drains')), ['web-0 n1', 'web-1 n1']);
});

t.test('an important VM preempts another', async (t) => {
  const cluster = clusterWith(3, [
    ['batch', 1, { vcpu: 8, priority: -1 }],
    ['b', 3, { vcpu: 8 }],
    ['web', 2],
  ]);
  t.same(fates(ask(cluster, 'n2')), ['batch down Preempted', 'web n1']);
});

t.test('a VM with a grace period comes too late for the last room', async (t) => {
  const cluster = clusterWith(3, [
    ['a', 1, { vcpu: 8 }],
    ['b', 3, { vcpu: 7 }],
    ['old', 2, { hostLossGraceSeconds: 5 }],
    ['young', 2],
  ]);
  t.same(fates(ask(cluster, 'n2')), ['old down NoRoom', 'young n3']);
});

t.test('without a quorum, VMs with a lease stop on the other hosts too', async (t) => {
  const cluster = clusterWith(3, [
    ['db', 1, DATA],
    ['web', 1],
  ]);
  cluster.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  t.same(fates(ask(cluster, 'n2')), ['web down NoQuorum']);
  t.equal(ask(cluster, 'n2').verdict, 'quorum');
  t.equal(ask(cluster, 'n3').verdict, 'covered', 'a dead host does not die twice');
});

t.test('the coverage has the same forecasts from one copy, and counts only what the reader sees', async (t) => {
  const cluster = mixed();
  const all = runToEnd(forecastDeaths(snapshotOf(cluster.state, SAMPLE_START_MS)));
  t.same(
    all.map((one) => forecastView(one, BASIS)),
    ['n1', 'n2', 'n3'].map((name) => ask(cluster, name)),
  );
  t.equal(coverageView(all, BASIS).summary, 'VMs find no capacity if one of n1, n2, n3 dies; 3 VMs cannot fail over');
  t.same(coverageView(all, BASIS, (vm) => vm === 'big').uncovered, ['n2']);
});

t.test('a stopped VM counts if the event takes something from it', async (t) => {
  const cluster = clusterWith(3, [
    ['db', 2, DATA],
    ['free', 2],
    ['pin', 2, { placement: { host: 'n2' } }],
  ]);
  for (const name of ['db', 'free', 'pin']) cluster.apply({ type: 'vmSetPower', name, power: 'stopped' });
  t.same(fates(ask(cluster, 'n2')), ['db down HasData', 'pin down Pinned']);
  t.equal(ask(cluster, 'n2').summary, 'the cluster goes on; no VM runs on n2; 0 of 2 stopped VMs could still start');
  t.same(fates(ask(cluster, 'n2', 'drains')), ['pin stays Pinned', 'db n1', 'free n3']);
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.match(ask(cluster, 'n2', 'drains'), { verdict: /^bound$/, summary: 'the drain gets stuck until n2 is back' });
});

t.test('a stopped VM with a mirror could still start', async (t) => {
  const lab = new MirrorLab(undefined, 'drbd');
  lab.running({ failover: 'restart' });
  lab.apply({ type: 'vmSetPower', name: 'db', power: 'stopped' });
  t.match(ask(lab, 'n1'), { verdict: /^covered$/, summary: '1 of 1 stopped VM could still start' });
});

t.test('a quorum that is lost already is no forecast', async (t) => {
  const cluster = clusterWith(3, [['web', 1]]);
  for (const hostId of [2, 3]) cluster.apply({ type: 'hostReachable', hostId, reachable: false });
  const all = runToEnd(forecastDeaths(snapshotOf(cluster.state, SAMPLE_START_MS)));
  for (const { summary } of [ask(cluster, 'n1'), ask(cluster, 'n1', 'drains'), coverageView(all, BASIS)])
    t.match(summary, /^the cluster has no quorum now, with 1 of 3 voters reachable/);
});
