import t from 'tap';
import { SampleCluster } from '../machine/sample.ts';
import { planPlacement } from './placement.ts';
import { RelayedAgents } from './relayed-agents.ts';

t.test('a leader waits for an agent only while others arrive, and for three minutes at most', async (t) => {
  const cluster = new SampleCluster();
  cluster.join('n2', { settings: { role: 'agent' } });
  const agents = new RelayedAgents(16, { of: () => null });
  const waits = (nowMs: number, hostId = 2) =>
    agents.isTooEarly(cluster.state, { type: 'hostReachable', hostId, reachable: false }, nowMs);
  t.notOk(waits(0));
  agents.startedMs = 0;
  t.same([waits(119), waits(120)], [true, false], 'and after its own start');
  agents.reported(3, 1, 0);
  agents.reported(3, 1, 3_000);
  t.same([waits(3_999), waits(3_999, 1), waits(4_000)], [true, false, false]);
  agents.reported(4, 1, 179_000);
  t.same([waits(179_999), waits(180_000)], [true, false]);
});

t.test('a slow return of many agents may have long gaps, and a quick one may not', async (t) => {
  const cluster = new SampleCluster();
  cluster.join('n2', { settings: { role: 'agent' } });
  for (const [everyMs, untilMs] of [
    [1, 4_500],
    [100, 65_000],
  ] as const) {
    const agents = new RelayedAgents(16, { of: () => null });
    for (let at = 0; at <= 500; at++) agents.reported(3 + at, 1, at * everyMs);
    const waits = (nowMs: number) =>
      agents.isTooEarly(cluster.state, { type: 'hostReachable', hostId: 2, reachable: false }, nowMs);
    t.same([waits(untilMs - 1), waits(untilMs)], [true, false]);
    agents.reported(1_000, 1, 100_000);
    t.notOk(waits(104_000), 'a straggler does not bring the long wait back');
  }
});

/** Twenty agents with the ids 2 to 21, which were all heard at 0. From then on, only the last `left` of them are. */
function silenced(left: number, directHosts = 3) {
  const cluster = new SampleCluster();
  const ids = Array.from({ length: 20 }, (_, at) => at + 2);
  for (const id of ids) cluster.join(`n${id}`, { settings: { role: 'agent' } });
  cluster.members([1], ids);
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: true });
  cluster.create('web', { source: { kind: 'inline' } });
  cluster.assign('web', 2);
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  const { state } = cluster;
  const { uid = '', assignment } = state.vm('web') ?? {};
  const failover = { type: 'vmFailover', name: 'web', uid, hostId: 2, epoch: assignment?.epoch ?? 0, term: 1 } as const;
  const unreachable = new Map<number, number>();
  const agents = new RelayedAgents(directHosts, { of: (id) => unreachable.get(id) ?? null });
  const hear = (count: number, nowMs: number): void => {
    for (const id of ids.slice(ids.length - count)) agents.reported(id, 1, nowMs);
    agents.look(state, nowMs);
  };
  hear(20, 0);
  for (const nowMs of [3_000, 4_000]) hear(left, nowMs);
  return {
    cluster,
    state,
    agents,
    failover,
    hear,
    unreachable,
    waits: (nowMs: number, id = 2) => agents.isAwaited(state, id, nowMs),
  };
}

t.test('if most agents of a fleet are silent, they keep their VMs and turns for three minutes', async (t) => {
  const { cluster, state, agents, waits } = silenced(2);
  t.same([waits(179_999), waits(180_000)], [true, false]);
  const step = { type: 'skip', hostId: 2 } as const;
  t.ok(agents.isTooEarly(state, { type: 'rolloutControl', name: 'r', createdIndex: 1, step }, 20_000));
  t.notOk(agents.isTooEarly(state, { type: 'hostReachable', hostId: 3, reachable: false }, 20_000), 'users are told');
  cluster.apply({ type: 'hostDrain', name: 'n2', mode: 'evacuate', parallel: 1, deadlineMs: 2e12 });
  t.notOk(waits(20_000), 'a user need not wait');
  t.same([silenced(5).waits(20_000), silenced(6).waits(20_000)], [true, false], 'three in four');
  t.notOk(silenced(0, 20).waits(20_000), 'a smaller cluster');
});

t.test('after an outage of some seconds, a late agent still has its three minutes', async (t) => {
  const { hear, waits } = silenced(0);
  hear(0, 7_000);
  hear(19, 20_000);
  t.same([waits(179_999), waits(180_000), waits(30_000, 21)], [true, false, false]);
});

t.test('after a moment of silence, the wait ends when no more agents arrive', async (t) => {
  const { hear, waits } = silenced(0);
  hear(6, 5_000);
  t.same([waits(8_999), waits(9_000)], [true, false]);
  hear(0, 23_000);
  t.ok(waits(30_000, 21), 'the link fails again');
});

t.test('neither a link that comes and goes nor elections keep the VMs of a dead agent for ever', async (t) => {
  const { agents, unreachable, hear, waits } = silenced(0);
  for (let nowMs = 6_000; nowMs <= 360_000; nowMs += 3_000) hear(nowMs % 6_000 === 0 ? 19 : 0, nowMs);
  t.same([waits(359_999), waits(360_000)], [true, false]);
  unreachable.set(2, 400_000);
  agents.clear();
  hear(0, 579_000);
  t.same([waits(579_999), waits(580_000)], [true, false]);
});

t.test('agents that have been off for long do not delay the failovers of the rest', async (t) => {
  const { hear, waits } = silenced(2);
  hear(2, 500_000);
  hear(1, 507_000);
  t.notOk(waits(507_000, 20));
});

t.test('after a longer outage, the first agents to return do not get the VMs of the others', async (t) => {
  const { cluster, state, agents, failover, hear } = silenced(1);
  hear(1, 179_000);
  cluster.apply(failover);
  hear(2, 600_000);
  const placed = (nowMs: number) =>
    planPlacement(state, {
      selfId: 1,
      inFlight: new Set(),
      wallMs: 0,
      awaitsHost: (vm) => agents.awaitsHost(state, vm, nowMs),
    }).length;
  t.same([placed(633_999), placed(634_000)], [0, 1]);
  t.ok(agents.isTooEarly(state, { type: 'vmUseReplica', name: 'web', snapshot: 's1' }, 601_000));
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: true });
  t.equal(placed(601_000), 1);
});

t.test('a new value of outage-wait counts for the present outage', async (t) => {
  const { cluster, waits } = silenced(2);
  cluster.apply({ type: 'clusterSet', settings: { outageWaitSeconds: 600 } });
  t.same([waits(599_999), waits(600_000)], [true, false]);
  cluster.apply({ type: 'clusterSet', settings: { outageWaitSeconds: 0 } });
  t.notOk(waits(20_000));
});

t.test('a leader that is elected while the agents return waits for the rest of their time', async (t) => {
  const { cluster, agents, unreachable, hear, waits } = silenced(0);
  for (let hostId = 2; hostId <= 21; hostId++) {
    cluster.apply({ type: 'hostReachable', hostId, reachable: false, inOutage: true });
    unreachable.set(hostId, 4_000);
  }
  agents.clear();
  hear(15, 60_000);
  t.same([waits(183_999), waits(184_000), waits(70_000, 21)], [true, false, false]);
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: true });
  t.notOk(waits(70_000), 'it was back, and is lost again');
});

t.test('after a lost quorum, late agents get their time too, but not after an ordinary election', async (t) => {
  for (const noQuorumMs of [1_000, 30_000]) {
    const { agents, hear, waits } = silenced(20);
    agents.startedMs = 0;
    agents.clear();
    agents.watch(60_000, 60_000 - noQuorumMs, 1);
    hear(10, 60_100);
    t.equal(waits(70_000), noQuorumMs === 30_000);
  }
});

t.test('so does a second leader, before the log has any mark of that outage', async (t) => {
  const { agents, hear, waits } = silenced(20);
  agents.startedMs = 0;
  agents.watch(60_000, 30_000, 1);
  agents.clear();
  hear(10, 75_000);
  t.same([waits(239_999), waits(240_000)], [true, false]);
});

t.test('a server that alone was cut off does not take that for an outage when it leads', async (t) => {
  for (const termAfter of [1, 2]) {
    const { agents, hear, waits } = silenced(20);
    agents.clear();
    agents.watch(0, null, 1);
    agents.watch(60_000, 55_000, 1);
    for (const nowMs of [61_000, 62_000]) agents.watch(nowMs, null, termAfter);
    hear(19, 90_000);
    t.equal(waits(100_000), termAfter === 2);
  }
});
