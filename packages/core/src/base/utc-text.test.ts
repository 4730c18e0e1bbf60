import * as fc from 'fast-check';
import t from 'tap';
import { utcText } from './utc-text.ts';

t.test('it agrees with the calendar of JavaScript', async (t) => {
  const format = new Intl.DateTimeFormat('sv-SE', { timeZone: 'UTC', dateStyle: 'short', timeStyle: 'medium' });
  await t.resolves(
    fc.assert(fc.property(fc.integer({ min: 0, max: 2 ** 43 }), (ms) => utcText(ms) === format.format(ms))),
  );
  t.equal(utcText(951_868_799_000), '2000-02-29 23:59:59');
});
