import t from 'tap';
import { KeepingUp } from './keeping-up.ts';

t.test('a host that is heard but stays behind the commit index is judged after as long as a silent one', async (t) => {
  const hosts = new KeepingUp();
  t.equal(hosts.judge(2, 10, 10, true, 0), true);
  hosts.judge(2, 10, 11, true, 200);
  t.equal(hosts.judge(2, 10, 12, true, 4_200), true);
  t.equal(hosts.judge(2, 10, 12, true, 4_201), false);
  t.ok(hosts.isBehind(2));
  t.equal(hosts.judge(2, 12, 12, true, 9_000), true, 'it has everything again');
});

t.test('one that is always a little behind keeps up, and one that is always far behind does not', async (t) => {
  for (const [lagMs, expected] of [
    [1_000, true],
    [3_000, true],
    [6_000, false],
  ] as const) {
    const hosts = new KeepingUp();
    const verdicts = [];
    // The index is the time of its commit.
    for (let nowMs = 10_000; nowMs < 60_000; nowMs += 200)
      verdicts.push(hosts.judge(2, nowMs - lagMs, nowMs, true, nowMs));
    t.same([...new Set(verdicts.slice(25))], [expected], `${lagMs} ms behind`);
  }
});

t.test('a host that returns is not blamed for the time that it was away', async (t) => {
  const hosts = new KeepingUp();
  hosts.judge(2, 10, 20, false, 0);
  hosts.judge(2, 10, 30, false, 60_000);
  t.equal(hosts.judge(2, 10, 30, true, 60_200), undefined);
  t.equal(hosts.judge(2, 30, 30, true, 60_400), true);
});

t.test('the agent of a relay may lag for a minute while it advances, unless it blames its disk', async (t) => {
  const firstVerdictMs = (matchAt: (nowMs: number) => number, said = {}) => {
    const hosts = new KeepingUp();
    hosts.received(2, said);
    let nowMs = 0;
    while (hosts.judge(2, matchAt(nowMs), 1_000_000, true, nowMs, { isRelayed: true }) !== false) nowMs += 1_000;
    return nowMs;
  };
  t.equal(
    firstVerdictMs((nowMs) => nowMs),
    61_000,
  );
  t.equal(
    firstVerdictMs((nowMs) => Math.min(nowMs, 10_000)),
    19_000,
  );
  t.equal(
    firstVerdictMs((nowMs) => nowMs, { isDiskSlow: true }),
    5_000,
  );
});

t.test('under an overloaded server, the links of others are not blamed for a minute', async (t) => {
  const hosts = new KeepingUp();
  const verdicts = [0, 60_000, 61_000].map((nowMs) =>
    hosts.judge(2, 10, 11, true, nowMs, { isServerOverloaded: true }),
  );
  t.same(verdicts, [undefined, undefined, false]);
});

t.test('the cause is its disk or its load if it has said so, and otherwise its link', async (t) => {
  const hosts = new KeepingUp();
  t.equal(hosts.troubleOf(2), 'link');
  hosts.received(2, { isOverloaded: true });
  t.equal(hosts.troubleOf(2), 'load');
  hosts.received(2, { isDiskSlow: true });
  t.equal(hosts.troubleOf(2), 'disk');
  hosts.received(2, {});
  t.equal(hosts.troubleOf(2), 'link');
});
