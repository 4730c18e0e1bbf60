import * as fc from 'fast-check';
import t from 'tap';
import { isWithin, nextOpening, WEEKDAYS, type Window, windowText } from './window.ts';

const iso = (window: Window, now: string) =>
  Object.values(nextOpening(window, Date.parse(now)) ?? {}).map((ms) => new Date(ms).toISOString().slice(0, 16));

t.test('a window is open when the clocks of its zone show one of its days and hours', async () => {
  const time = fc
    .integer({ min: 0, max: 47 })
    .map((half) => `${String(half >> 1).padStart(2, '0')}:${half % 2 ? 30 : '00'}`);
  const windows = fc.record({
    days: fc.subarray([...WEEKDAYS], { minLength: 1 }),
    from: time,
    until: time,
    timeZone: fc.constantFrom('UTC', 'Asia/Kolkata', 'Pacific/Honolulu'),
  });
  await fc.assert(
    fc.property(windows, fc.integer({ min: 1.7e12, max: 1.9e12 }), (window, nowMs) => {
      const { days, from, until, timeZone } = window;
      const now = new Date(nowMs).toLocaleTimeString('en-GB', { timeZone }).slice(0, 5);
      const isOn = (atMs: number) =>
        days.some((day) => day === new Date(atMs).toLocaleDateString('en-GB', { timeZone, weekday: 'short' }));
      const isOpen =
        from < until
          ? isOn(nowMs) && from <= now && now < until
          : (isOn(nowMs) && from <= now) || (isOn(nowMs - 86_400_000) && now < until);
      return isWithin(nextOpening(window, nowMs), nowMs) === isOpen;
    }),
  );
});

t.test('a window follows daylight saving time', async (t) => {
  const window: Window = { days: ['Sun'], from: '01:00', until: '05:00', timeZone: 'Europe/Berlin' };
  t.same(iso(window, '2027-03-25T00:00Z'), ['2027-03-28T00:00', '2027-03-28T03:00']);
  t.same(iso(window, '2027-10-25T00:00Z'), ['2027-10-30T23:00', '2027-10-31T04:00']);
  t.same(iso({ ...window, from: '02:00', until: '03:00' }, '2027-03-25T00:00Z'), [
    '2027-04-04T00:00',
    '2027-04-04T01:00',
  ]);
  t.same(iso({ ...window, timeZone: 'Mars/Olympus' }, '2027-03-25T00:00Z'), []);
  t.equal(windowText(window), 'Sun 01:00-05:00 Europe/Berlin');
});
