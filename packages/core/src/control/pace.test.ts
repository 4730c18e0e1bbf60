import t from 'tap';
import type { Command } from '../machine/command.ts';
import { Pace } from './pace.ts';

const SMALL: Command = { type: 'hostReachable', hostId: 7, reachable: false };
const LARGE: Command = { type: 'annotate', kind: 'vm', name: 'web', set: { note: 'n'.repeat(1_000) } };

/** Offers 1,000 commands in each pass. Most agents get an entry after `lagMs`. Returns the entries of each second. */
function flood(lagMs: number, seconds: number, commands = [SMALL], hosts = 1_000): number[] {
  const pace = new Pace();
  const sentMs: number[] = [];
  for (let nowMs = 0; nowMs < seconds * 1_000; nowMs += 50) {
    const appliedByMost = sentMs.findLastIndex((atMs) => atMs + lagMs <= nowMs) + 1;
    if (!pace.begin(nowMs, { lastIndex: sentMs.length, appliedByMost })) continue;
    for (const command of commands)
      for (let left = 1_000; left > 0; left--) if (pace.admits(command, hosts)) sentMs.push(nowMs);
  }
  return Array.from({ length: seconds }, (_, at) => sentMs.filter((atMs) => Math.floor(atMs / 1_000) === at).length);
}

t.test('a leader of 1,000 hosts decides in portions, and rests by their size, for a second at most', async (t) => {
  const pace = new Pace();
  const begin = (nowMs: number) => pace.begin(nowMs, { lastIndex: 1, appliedByMost: 1 });
  const admitted = (command: Command, hosts = 1_000) =>
    Array.from({ length: 1_000 }).filter(() => pace.admits(command, hosts)).length;
  t.same(
    [0, 100, 300, 600].map((nowMs) => begin(nowMs) && admitted(SMALL)),
    [32, 64, 128, 128],
  );
  t.same([begin(850), begin(900)], [false, true]);
  t.same([admitted(LARGE), admitted(SMALL, 100)], [32, 384]);
  t.equal(begin(1_900), true);
  t.equal(admitted(LARGE), 64);
  t.same([begin(2_899), begin(2_900)], [false, true]);
});

t.test('its decisions double with each heartbeat of the agents', async (t) => {
  t.same(flood(1_000, 4, [SMALL], 100), [32, 64, 128, 256]);
});

t.test('while most agents lag, they lack at most 32 decisions of each type', async (t) => {
  t.same(flood(4_000, 9, [SMALL, LARGE]), [64, 0, 0, 0, 64, 0, 0, 0, 64]);
});

t.test('agents that never catch up still leave 32 decisions in 30 s', async (t) => {
  const seconds = flood(Number.POSITIVE_INFINITY, 61);
  t.same(
    [...seconds.entries()].filter(([, count]) => count > 0),
    [
      [0, 32],
      [30, 32],
      [60, 32],
    ],
  );
});

t.test('no VM goes to a lost host whose loss has found no room yet', async (t) => {
  const pace = new Pace();
  pace.begin(0, { lastIndex: 0, appliedByMost: 0 });
  for (let hostId = 1; hostId <= 33; hostId++) pace.admits({ type: 'hostReachable', hostId, reachable: false }, 100);
  const places = (hostId: number) => pace.admits({ type: 'vmAssign', hostId } as Command, 100);
  t.same([places(33), places(34)], [false, true]);
  pace.begin(1_000, { lastIndex: 33, appliedByMost: 0 });
  t.ok(places(33), 'the host is back');
});
