import t from 'tap';
import { SampleCluster } from '../machine/sample.ts';
import { Exclusion } from './exclusion.ts';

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
  return { exclusion, refuse };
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
  t.notOk(exclusion.isSuspected || exclusion.forbids);
  refuse(2, 60_000);
  t.notOk(exclusion.isCertain);
});
