import t from 'tap';
import { parseDurationMs } from './duration.ts';

t.test('durations as people write them', async (t) => {
  const cases: readonly (readonly [string, number])[] = [
    ['500ms', 500],
    ['90s', 90_000],
    [' 2m ', 120_000],
    ['1.5h', 5_400_000],
    ['1h30m', 5_400_000],
    ['7d', 604_800_000],
  ];
  for (const [text, ms] of cases) t.same(parseDurationMs(text), { ok: true, ms }, text);
});

t.test('anything else is refused', async (t) => {
  for (const text of ['', 'soon', '10', 's', '1M', '-1s', '1h 30', '5 mins', 'infinity', '1,5h', '1e3s']) {
    t.equal(parseDurationMs(text).ok, false, text);
  }
});

t.test("systemd's spellings", async (t) => {
  for (const [text, seconds] of [
    ['5min', 300],
    ['30sec', 30],
    ['1h 30min', 5400],
    ['2 hours', 7200],
    ['55s500msec', 55.5],
    ['1w', 604_800],
    ['1y 12month', 63_115_200],
  ] as const) {
    t.same(parseDurationMs(text), { ok: true, ms: seconds * 1000 }, text);
  }
});
