/** A few clusters of `n3x-sim forecasts`. */
import { type ForecastFlags, runForecasts } from '@n3x/sim/commands/forecasts';
import t from 'tap';

function run(flags: Omit<ForecastFlags, 'runs'>): { code: number; text: string } {
  const lines: string[] = [];
  const out = (line: string): void => void lines.push(line);
  return { code: runForecasts({ ...flags, runs: '1' }, { out, err: out }), text: lines.join('\n') };
}

t.test('forecasts hold', async (t) => {
  t.match(run({ seeds: '1..6' }), { code: 0, text: /Leader.*NoRoom.*scheduler: every outcome held in 6 of 6/s });
});

t.test('the VMs that a lost quorum freezes count as down', async (t) => {
  t.match(run({ seeds: '8..8' }), { code: 0, text: /NoQuorum.*simulator: every outcome held in 1 of 1/s });
});

t.test('a forecast that overlooks placement rules is noticed', async (t) => {
  t.match(run({ seeds: '3..4', overlook: 'rules' }), {
    code: 1,
    text: /scheduler: .* in fact.*simulator: .* in fact/s,
  });
});
