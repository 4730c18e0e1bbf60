import t from 'tap';
import type { Command } from '../machine/command.ts';
import { Pace } from './pace.ts';

const SMALL: Command = { type: 'hostReachable', hostId: 7, reachable: false };
const LARGE: Command = { type: 'annotate', kind: 'vm', name: 'web', set: { note: 'n'.repeat(1_000) } };

t.test('a leader of 1,000 hosts decides in portions, and rests by their size, for a second at most', async (t) => {
  const pace = new Pace();
  const admitted = (command: Command, hosts = 1_000) =>
    Array.from({ length: 1_000 }).filter(() => pace.admits(command, hosts)).length;
  t.ok(pace.begin(0, false));
  t.equal(admitted(SMALL), 128);
  t.same([pace.begin(250, false), pace.begin(300, false)], [false, true]);
  t.same([admitted(LARGE), admitted(SMALL)], [128, 128]);
  t.same([pace.begin(1_299, false), pace.begin(1_300, false), pace.begin(1_300, false)], [false, true, true]);
  t.equal(admitted(SMALL, 100), 1_000);
});

t.test('while most agents lag, it makes four decisions of each type in a second', async (t) => {
  const pace = new Pace();
  const admitted = (command: Command) => Array.from({ length: 100 }).filter(() => pace.admits(command, 100)).length;
  t.ok(pace.begin(0, true));
  t.same([admitted(SMALL), admitted(LARGE)], [4, 4]);
  t.same([pace.begin(999, false), pace.begin(1_000, false)], [false, true]);
  t.equal(admitted(SMALL), 100);
});
