import t from 'tap';
import { SampleCluster } from '../machine/sample.ts';
import { RelayedAgents } from './relayed-agents.ts';

t.test('a leader waits for an agent only while others arrive, and for three minutes at most', async (t) => {
  const cluster = new SampleCluster();
  cluster.join('n2', { settings: { role: 'agent' } });
  const agents = new RelayedAgents();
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
    const agents = new RelayedAgents();
    for (let at = 0; at <= 500; at++) agents.reported(3 + at, 1, at * everyMs);
    const waits = (nowMs: number) =>
      agents.isTooEarly(cluster.state, { type: 'hostReachable', hostId: 2, reachable: false }, nowMs);
    t.same([waits(untilMs - 1), waits(untilMs)], [true, false]);
    agents.reported(1_000, 1, 100_000);
    t.notOk(waits(104_000), 'a straggler does not bring the long wait back');
  }
});
