import t from 'tap';
import { Exclusion } from './exclusion.ts';

const VOTERS = [1, 2, 3];

t.test('a host is out when nobody has known it for a while', async (t) => {
  const exclusion = new Exclusion();
  t.equal(exclusion.unknown(2, 1_000, VOTERS), false, 'a single answer may come from a lagging member');
  t.equal(exclusion.unknown(2, 3_999, VOTERS), false);
  t.equal(exclusion.unknown(2, 4_000, VOTERS), true);
  t.equal(exclusion.isCertain, true);
  t.equal(exclusion.unknown(2, 5_000, VOTERS), false, 'that is no news');
  exclusion.connected(2, true);
  t.equal(exclusion.isCertain, false, 'a member that knows it proves the opposite');
});

t.test('as long as one member knows it, a minority cannot put it out', async (t) => {
  const exclusion = new Exclusion();
  exclusion.unknown(2, 1_000, VOTERS);
  exclusion.connected(3, true);
  t.equal(exclusion.unknown(2, 9_000, VOTERS), false);
  exclusion.connected(3, false);
  t.equal(exclusion.unknown(2, 10_000, VOTERS), false, 'the time starts again');
  t.equal(exclusion.unknown(2, 13_000, VOTERS), true);
});

t.test('most voters overrule a member that knows it', async (t) => {
  const exclusion = new Exclusion();
  exclusion.connected(5, true);
  for (const id of [1, 2, 6]) exclusion.unknown(id, 1_000, VOTERS);
  for (const id of [1, 6]) t.equal(exclusion.unknown(id, 9_000, VOTERS), false, 'one old answer does not count');
  t.equal(exclusion.unknown(2, 9_000, VOTERS), true);
  exclusion.connected(7, true);
  t.equal(exclusion.isCertain, true);
  exclusion.connected(2, true);
  t.equal(exclusion.isCertain, false, 'that voter was only behind');
});

t.test('refusals from before a quorum, or during one, do not count later', async (t) => {
  const exclusion = new Exclusion();
  exclusion.connected(1, true);
  for (const nowMs of [0, 3_000]) for (const id of [2, 3]) exclusion.unknown(id, nowMs, VOTERS);
  t.ok(exclusion.isCertain);
  exclusion.clear();
  for (const nowMs of [4_000, 8_000]) for (const id of [2, 3]) exclusion.unknown(id, nowMs, []);
  exclusion.unknown(2, 60_000, VOTERS);
  t.notOk(exclusion.isCertain);
});
