import t from 'tap';
import type { Command } from '../machine/command.ts';
import { Pace } from './pace.ts';

t.test('a leader of 1,000 hosts decides in portions, and rests for a second at most', async (t) => {
  const pace = new Pace();
  const admitted = (type: Command['type'], hosts = 1_000) =>
    Array.from({ length: 1_000 }).filter(() => pace.admits(type, hosts)).length;
  t.ok(pace.begin(0));
  t.equal(admitted('hostReachable'), 128);
  t.same([pace.begin(499), pace.begin(500)], [false, true]);
  t.same([admitted('hostReachable'), admitted('vmFailover'), admitted('vmAssign')], [128, 128, 128]);
  t.same([pace.begin(1_499), pace.begin(1_500), pace.begin(1_500)], [false, true, true]);
  t.equal(admitted('vmAssign', 100), 1_000);
});
