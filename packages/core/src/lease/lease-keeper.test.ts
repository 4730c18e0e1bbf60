import t from 'tap';
import { applyConfState } from '../machine/apply.ts';
import { SampleCluster } from '../machine/sample.ts';
import type { LeaseRenewMessage } from '../wire/peer-message.ts';
import { LeaseKeeper } from './lease-keeper.ts';

const NOTHING: ReadonlySet<string> = new Set();

function renewal(sequence: number): LeaseRenewMessage {
  return { type: 'leaseRenew', bootId: 'b', sequence };
}

/** Takes hosts 1 and 2 into the group. */
function letIn({ state }: SampleCluster): void {
  const rest = { votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  applyConfState(state, state.index + 1, { voters: [1, 2], ...rest });
}

/** A cluster of two with a VM on the second, and a leader in office since 0. */
function lab(): { cluster: SampleCluster; keeper: LeaseKeeper } {
  const cluster = new SampleCluster();
  cluster.join('n2');
  letIn(cluster);
  cluster.create('web');
  cluster.assign('web', 2);
  const keeper = new LeaseKeeper();
  keeper.becomeLeader();
  keeper.clock(0);
  return { cluster, keeper };
}

/** Renews the lease of host 2 at `nowMs`, with the proof at once. */
function renew(keeper: LeaseKeeper, cluster: SampleCluster, nowMs: number, sequence = nowMs): unknown {
  keeper.clock(nowMs);
  keeper.renewal(2, renewal(sequence));
  if (!keeper.wantsProof(1)) throw new Error('no proof is wanted');
  return keeper.proved(cluster.state, 1, cluster.state.index, NOTHING);
}

t.test('a VM goes elsewhere a whole lease after the last renewal that was granted', (t) => {
  const { cluster, keeper } = lab();
  t.match(renew(keeper, cluster, 1_000), [{ to: 2, message: { sequence: 1_000, durationMs: 5_190, renewMs: 1_500 } }]);
  keeper.clock(7_309);
  t.same(keeper.plan(cluster.state, 1), []);
  keeper.clock(7_310);
  t.match(keeper.plan(cluster.state, 1), [
    { key: 'failover/2/web', command: { type: 'vmFailover', name: 'web', term: 1 } },
  ]);
  t.end();
});

t.test('a host that is back has the time of one lease to get a new one', (t) => {
  const { cluster, keeper } = lab();
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  keeper.clock(20_000);
  t.equal(keeper.plan(cluster.state, 1).length, 1);
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: true });
  keeper.clock(26_309);
  t.same(keeper.plan(cluster.state, 1), []);
  keeper.clock(26_310);
  t.equal(keeper.plan(cluster.state, 1).length, 1);
  t.end();
});

t.test('a reachable host without a lease keeps a VM that it gets anew for the time of one lease', (t) => {
  const { cluster, keeper } = lab();
  const planned = (nowMs: number): string[] => {
    keeper.clock(nowMs);
    return keeper.plan(cluster.state, 1).map(({ key }) => key);
  };
  t.same(planned(6_310), ['failover/2/web']);
  cluster.create('next');
  cluster.assign('next', 2);
  t.same(planned(6_320), ['failover/2/web'], 'what it had before does not wait');
  t.same(planned(12_629), ['failover/2/web']);
  t.same(planned(12_630).sort(), ['failover/2/next', 'failover/2/web']);
  renew(keeper, cluster, 13_000);
  t.equal(planned(19_310).length, 2, 'after a renewal, only the lease counts');
  cluster.create('last');
  cluster.assign('last', 2);
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.equal(planned(19_320).length, 3, 'nothing waits for an unreachable host');
  t.end();
});

t.test('a new leader lets every lease run out that another may have granted', (t) => {
  const { cluster, keeper } = lab();
  renew(keeper, cluster, 1_000);
  keeper.stopLeading();
  keeper.clock(90_000);
  t.same(keeper.plan(cluster.state, 1), [], 'not in office');
  keeper.becomeLeader();
  t.same(keeper.plan(cluster.state, 2), [], 'not before it has read the time');
  keeper.clock(100_000);
  keeper.clock(106_309);
  t.same(keeper.plan(cluster.state, 2), []);
  keeper.clock(106_310);
  t.match(keeper.plan(cluster.state, 2), [{ command: { term: 2 } }]);
  t.end();
});

t.test('a leader that was told of longer leases waits for those', (t) => {
  const { cluster, keeper } = lab();
  cluster.apply({ type: 'clusterSet', settings: { leaseTtlSeconds: 20 } });
  cluster.apply({ type: 'clusterSet', settings: { leaseTtlSeconds: 6 } });
  keeper.clock(21_009);
  t.same(keeper.plan(cluster.state, 1), []);
  keeper.clock(21_010);
  t.equal(keeper.plan(cluster.state, 1).length, 1);
  t.end();
});

t.test('a renewal is granted only with proof from after its receipt, in the same term', (t) => {
  const { cluster, keeper } = lab();
  keeper.clock(1_000);
  keeper.renewal(2, renewal(1));
  t.equal(keeper.wantsProof(1), true);
  keeper.renewal(1, renewal(1));
  t.equal(keeper.wantsProof(1), false, 'one proof at a time');
  t.match(keeper.proved(cluster.state, 1, 9, NOTHING), [{ to: 2, message: { index: 9 } }]);
  t.equal(keeper.wantsProof(1), true, 'who came meanwhile waits for the next');
  t.same(keeper.proved(cluster.state, 2, 9, NOTHING), [], 'that of another term counts for nothing');
  t.end();
});

t.test('a host that loses a VM gets no lease while that is under way', (t) => {
  const { cluster, keeper } = lab();
  keeper.clock(7_000);
  keeper.renewal(2, renewal(1));
  keeper.wantsProof(1);
  t.same(keeper.proved(cluster.state, 1, 9, new Set(['failover/2/web'])), []);
  keeper.renewal(2, renewal(2));
  keeper.wantsProof(1);
  t.equal(keeper.proved(cluster.state, 1, 9, new Set(['failover/20/web'])).length, 1);
  t.end();
});

t.test('a host that leaves or is unknown gets no lease', (t) => {
  const { cluster, keeper } = lab();
  const rest = { votersOutgoing: [], learners: [2], learnersNext: [], autoLeave: false };
  applyConfState(cluster.state, cluster.state.index + 1, { voters: [1], ...rest });
  cluster.apply({ type: 'hostRemove', name: 'n2', force: true });
  keeper.renewal(2, renewal(1));
  keeper.renewal(7, renewal(1));
  keeper.wantsProof(1);
  t.same(keeper.proved(cluster.state, 1, 9, NOTHING), []);
  t.end();
});

t.test('a VM that stays, and one within its grace, are left where they are', (t) => {
  const { cluster, keeper } = lab();
  cluster.create('calm', { failover: 'stay' });
  cluster.assign('calm', 2);
  cluster.create('patient', { hostLossGraceSeconds: 60 });
  cluster.assign('patient', 2);
  keeper.clock(6_310);
  const names = () => keeper.plan(cluster.state, 1).map(({ key }) => key);
  t.same(names(), ['failover/2/web']);
  keeper.clock(66_310);
  t.same(names().sort(), ['failover/2/patient', 'failover/2/web']);
  keeper.clock(6_310);
  const evacuate = { type: 'hostDrain', name: 'n2', mode: 'evacuate', parallel: 8 } as const;
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  cluster.apply(evacuate);
  t.same(names(), ['failover/2/web'], 'it may still run, whatever an operator wishes');
  cluster.apply({ ...evacuate, isOff: true });
  t.same(names().sort(), ['failover/2/patient', 'failover/2/web'], 'a host that is off ends the grace, not the lease');
  keeper.clock(6_000);
  t.same(names(), []);
  t.end();
});

t.test('a host that restarts keeps its VMs until its longer lease has run out, whoever leads', (t) => {
  const { cluster, keeper } = lab();
  renew(keeper, cluster, 1_000);
  const { index } = cluster.apply({ type: 'hostRestarting', hostId: 2, bootId: 'b' });
  const overdue = { key: 'restartOver/2', command: { type: 'hostRestartOver', hostId: 2, index, cause: 'overdue' } };
  keeper.stopLeading();
  keeper.noteRestartLeases(cluster.state);
  keeper.clock(50_000);
  keeper.becomeLeader();
  keeper.clock(70_000);
  t.same(keeper.plan(cluster.state, 1), [], 'it counts from the first reading of the clock after it was known');
  keeper.stopLeading();
  keeper.becomeLeader();
  keeper.clock(100_000);
  keeper.clock(113_009);
  t.same(keeper.plan(cluster.state, 2), []);
  keeper.clock(113_010);
  t.match(keeper.plan(cluster.state, 2), [overdue]);
  cluster.apply({ type: 'hostRestartOver', hostId: 2, index, cause: 'overdue' });
  t.match(keeper.plan(cluster.state, 2), [{ key: 'failover/2/web' }]);
  t.end();
});

t.test('a host that is back from its restart fails over as quickly as ever', (t) => {
  const { cluster, keeper } = lab();
  const { index } = cluster.apply({ type: 'hostRestarting', hostId: 2, bootId: 'b' });
  keeper.plan(cluster.state, 1);
  renew(keeper, cluster, 20_000);
  cluster.apply({ type: 'hostRestartOver', hostId: 2, index, cause: 'back' });
  keeper.clock(26_309);
  t.same(keeper.plan(cluster.state, 1), []);
  keeper.clock(26_310);
  t.match(keeper.plan(cluster.state, 1), [{ key: 'failover/2/web' }]);
  t.end();
});

t.test('the VMs of an awaited host do not crowd out the failovers of another', async (t) => {
  const { cluster, keeper } = lab();
  const web = cluster.state.vm('web');
  if (web?.assignment == null) throw new Error('web has no host');
  const assignment = { ...web.assignment, hostId: 1 };
  for (let at = 0; at < 300; at++) cluster.state.put({ ...web, name: `v${at}`, uid: `v${at}`, assignment });
  keeper.clock(7_000);
  const keys = (awaited: number) => keeper.plan(cluster.state, 1, (id) => id === awaited).map(({ key }) => key);
  t.notOk(keys(0).includes('failover/2/web'), 'they fill a pass');
  t.same(keys(1), ['failover/2/web']);
});

t.test('the agent of a relay needs new entries for a grant only if it may have lost a VM', async (t) => {
  const { cluster, keeper } = lab();
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: true });
  /** The log ends at the index `nowMs`. */
  const needed = (nowMs: number, bootId = 'b', isRelayed = true) => {
    keeper.clock(nowMs);
    keeper.plan(cluster.state, 1);
    keeper.renewal(2, { ...renewal(nowMs), bootId }, isRelayed);
    keeper.wantsProof(1);
    return keeper.proved(cluster.state, 1, nowMs, NOTHING)[0]?.message.index;
  };
  t.same([needed(1_000), needed(2_000), needed(8_000)], [1_000, 1_000, 1_000]);
  t.same([needed(15_000), needed(16_000)], [15_000, 15_000], 'its lease had ended');
  t.same([needed(17_000, 'c'), needed(18_000, 'c')], [17_000, 17_000], 'its daemon has restarted');
  t.equal(needed(19_000, 'c', false), 19_000, 'it has asked the leader itself');
  keeper.becomeLeader();
  t.equal(needed(20_000, 'c'), 20_000, 'the leader is new');
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.equal(needed(21_000, 'c'), 20_000);
  t.ok(cluster.apply({ type: 'hostDrain', name: 'n2', mode: 'evacuate', parallel: 1, isOff: true }).ok);
  t.equal(needed(22_000, 'c'), 22_000, 'an operator says that it is off');
});
