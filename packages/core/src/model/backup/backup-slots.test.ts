import t from 'tap';
import { slotsAround } from './backup-slots.ts';

t.test('a schedule has one moment a day, also when the clocks change', async (t) => {
  for (const from of ['2026-03-27T12:00Z', '2026-10-23T12:00Z']) {
    const seen = new Set<number>();
    for (let hour = 0; hour <= 96; hour += 0.5) {
      seen.add(slotsAround({ at: ['02:30'], timeZone: 'Europe/Berlin' }, Date.parse(from) + hour * 3_600_000).lastMs);
    }
    t.equal(seen.size, 5, from);
  }
  t.same(slotsAround({ at: ['06:00', '18:00:30'], timeZone: 'Asia/Kolkata' }, Date.parse('2026-01-01T01:00Z')), {
    lastMs: Date.parse('2026-01-01T00:30Z'),
    nextMs: Date.parse('2026-01-01T12:30:30Z'),
  });
});

t.test('a host that does not know the zone keeps the schedule in UTC', async (t) => {
  const { lastMs } = slotsAround({ at: ['06:00'], timeZone: 'Mars/Olympus' }, Date.parse('2026-01-01T07:00Z'));
  t.equal(lastMs, Date.parse('2026-01-01T06:00Z'));
});
