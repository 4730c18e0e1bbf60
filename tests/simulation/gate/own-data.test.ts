/** One run in which guests have their own images and shares. `../own-data.test.ts` has more. */
import t from 'tap';
import { holds } from '../holds.ts';

t.test('guests keep their data', async (t) => {
  holds(t, 'own-data', ['default'], { startsWithData: 1, adoptionsInPlace: 1, startsAfterAdoption: 1 }, 30_000);
});
