import t from 'tap';
import { Systemctl } from './systemctl.ts';

function setUp() {
  const calls: string[] = [];
  const systemctl = new Systemctl(async ([, verb, ...units]) => {
    calls.push([verb, ...units].join(' '));
    const stdout = verb === 'show' ? units.map((unit) => `Id=${unit}\n`).join('\n') : '';
    return { code: units.includes('bad') ? 1 : 0, signal: null, stdout, stderr: '', timedOut: false };
  });
  return { calls, systemctl };
}

t.test('calls that come during another share the next one, and each gets its own part', async (t) => {
  const { calls, systemctl } = setUp();
  const shown = await Promise.all([['a'], ['b', 'c'], ['d']].map((units) => systemctl.shared(['show'], ...units)));
  t.same(
    shown.map(({ stdout }) => stdout.match(/Id=./g)),
    [['Id=a'], ['Id=b', 'Id=c'], ['Id=d']],
  );
  await Promise.all(Array.from({ length: 100 }, () => systemctl.shared(['daemon-reload'])));
  t.same(calls, ['show a', 'show b c d', 'daemon-reload', 'daemon-reload']);
});

t.test('a unit that fails does not fail the others', async (t) => {
  const { systemctl } = setUp();
  const results = await Promise.all(['a', 'bad', 'c'].map((unit) => systemctl.shared(['start'], unit)));
  t.same(
    results.map(({ code }) => code),
    [0, 1, 0],
  );
});
