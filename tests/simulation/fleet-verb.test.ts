/** `n3x-sim fleet`. */
import { run } from '@n3x/sim/program';
import t from 'tap';

t.setTimeout(10 * 60_000);

async function fleet(words: string) {
  const lines: string[] = [];
  const keep = (line: string): void => void lines.push(line);
  const code = await run(['fleet', ...words.split(' ')], { out: keep, err: keep });
  return { code, text: lines.join('\n') };
}

t.test('a seed determines a trial', async (t) => {
  const first = await fleet('--hosts 20 --fault restart');
  t.match(first, { code: 0, text: /^restart: all leases hold from \d+ s after the fault on; 17 ended leases/ });
  t.same(await fleet('--hosts 20 --fault restart'), first);
});

t.test('it finds a planted bug', { timeout: 300_000 }, async (t) => {
  t.match(await fleet('--hosts 50 --fault thin-burst --planted grants-need-whole-log'), {
    code: 1,
    text: /VIOLATED L2 fleet-spared/,
  });
});

t.test('wrong options get one line', async (t) => {
  t.match(await fleet('--fault flood'), { code: 2, text: /^.*unknown fault flood: choose all, restart, .*$/ });
  for (const hosts of [16, 1_001]) t.match(await fleet(`--hosts ${hosts}`), { code: 2, text: /^.*--hosts.*$/ });
});
