import * as fc from 'fast-check';
import t from 'tap';
import { formatRetention, parseRetention, retained } from './retention.ts';

t.test('months, years and days are those of the calendar', async (t) => {
  const times = fc.array(fc.integer({ min: 0, max: 60_000 }), { minLength: 1, maxLength: 40 });
  await fc.assert(
    fc.property(times, fc.integer({ min: 1, max: 400 }), (days, spread) => {
      const first = days[0] ?? 0;
      const items = days
        .map((day) => ({ atMs: (first + (day % spread)) * 86_400_000 }))
        .sort((a, b) => b.atMs - a.atMs);
      return (
        [
          ['years', 4],
          ['months', 7],
          ['days', 10],
        ] as const
      ).every(([unit, length]) => {
        const period = ({ atMs }: { atMs: number }): string => new Date(atMs).toISOString().slice(0, length);
        const expected = items.filter((item, at) => items.findIndex((one) => period(one) === period(item)) === at);
        const kept = [...retained({ [unit]: 5 }, items)];
        return kept.length === Math.min(5, expected.length) && kept.every((item, at) => item === expected[at]);
      });
    }),
    { numRuns: 300 },
  );
  t.pass();
});

t.test('weeks begin on Monday, and rules add up', async (t) => {
  const items = ['2026-12-28', '2026-12-27', '2026-12-26', '2026-12-21', '2026-12-20'].map((day) => ({
    day,
    atMs: Date.parse(day),
  }));
  const days = (rule: Parameters<typeof retained>[0]): string[] =>
    [...retained(rule, items)].map(({ day }) => day.slice(8));
  t.same(days({ weeks: 3 }), ['28', '27', '20']);
  t.same(days({ last: 3, weeks: 3 }), ['28', '27', '26', '20']);
});

t.test('texts', async (t) => {
  const read = (text: string): string => {
    const result = parseRetention(text);
    return result.ok ? formatRetention(result.retention) : result.reason;
  };
  t.equal(read('12m, 7d,3,4w,0y'), '3,7d,4w,12m');
  t.match(read('0d,0w'), /keeps nothing/);
  t.match(read('7d,8d'), /repeats a unit/);
  t.match(read('1001'), /too many/);
  for (const text of ['', '7x', '-1', '1.5d', '7d,']) t.match(read(text), /each part is a number/, text);
});
