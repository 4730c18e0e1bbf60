import t from 'tap';
import { SampleCluster } from '../machine/sample.ts';
import type { Host } from '../model/host/host.ts';
import { renew } from '../recovery/renew.ts';
import { Exclusion, joinedLater } from './exclusion.ts';

const CONF = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

function made() {
  const lines: string[] = [];
  const { state } = new SampleCluster();
  const exclusion = new Exclusion({ log: (_level, event) => lines.push(event), fatal: () => undefined });
  /** Returns whether this refusal has told the user of a removal. */
  const refuse = (id: number, nowMs: number): boolean => {
    exclusion.refused(id, state, CONF, nowMs);
    return lines.pop() === 'cluster.takenOut';
  };
  return { exclusion, refuse, lines, state };
}

t.test('a host is out when nobody has known it for a while', async (t) => {
  const { exclusion, refuse } = made();
  t.equal(refuse(2, 1_000), false, 'a single answer may come from a lagging member');
  t.equal(refuse(2, 3_999), false);
  t.equal(refuse(2, 4_000), true);
  t.equal(exclusion.isCertain, true);
  t.equal(refuse(2, 5_000), false, 'that is no news');
  exclusion.connected(2, true);
  t.equal(exclusion.isCertain, false, 'a member that knows it proves the opposite');
});

t.test('as long as one member knows it, a minority cannot put it out', async (t) => {
  const { exclusion, refuse } = made();
  refuse(2, 1_000);
  exclusion.connected(3, true);
  t.equal(refuse(2, 9_000), false);
  exclusion.connected(3, false);
  t.equal(refuse(2, 10_000), false, 'the time starts again');
  t.equal(refuse(2, 13_000), true);
});

t.test('most voters overrule a member that knows it', async (t) => {
  const { exclusion, refuse } = made();
  exclusion.connected(5, true);
  for (const id of [1, 2, 6]) refuse(id, 1_000);
  for (const id of [1, 6]) t.equal(refuse(id, 9_000), false, 'one old answer does not count');
  t.equal(refuse(2, 9_000), true);
  exclusion.connected(7, true);
  t.equal(exclusion.isCertain, true);
  exclusion.connected(2, true);
  t.equal(exclusion.isCertain, false, 'that voter was only behind');
});

t.test('refusals from before a current state do not count later', async (t) => {
  const { exclusion, refuse } = made();
  exclusion.connected(1, true);
  for (const nowMs of [0, 3_000]) for (const id of [2, 3]) refuse(id, nowMs);
  t.ok(exclusion.isCertain);
  exclusion.clear();
  t.notOk(exclusion.isSuspected || exclusion.forbidsStarts);
  refuse(2, 60_000);
  t.notOk(exclusion.isCertain);
});

t.test('a refusal that holds back VMs is logged once for each loss of the quorum', async (t) => {
  const { exclusion, refuse, lines, state } = made();
  for (const nowMs of [0, 60_000]) {
    exclusion.warn(state);
    t.same(lines, []);
    refuse(2, nowMs);
    exclusion.warn(state);
    exclusion.warn(state);
    t.same(lines.splice(0), ['cluster.refused']);
    exclusion.clear();
  }
});

t.test('a lost host that knows the recovered cluster has joined again, unless that join has expired', async (t) => {
  const cluster = new SampleCluster();
  const { state } = cluster;
  cluster.join('n2');
  const successor = { type: 'member', hostId: 1 } as const;
  renew(state, { clusterId: 'fe'.repeat(16), cause: 'restored', atMs: 1, lastIndex: state.index, term: 2, successor });
  t.same(
    [1, 2, 3].map((id) => joinedLater(state, id)),
    [false, true, true],
  );
  state.put({ ...(state.host(2) as Host), membership: 'joining', generation: 2 });
  cluster.apply({ type: 'hostJoinExpired', hostId: 2 });
  t.same([state.host(2)?.membership, joinedLater(state, 2)], ['lost', false]);
});
