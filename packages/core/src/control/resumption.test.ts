import t from 'tap';
import { Resumption } from './resumption.ts';

t.test('the wait of a twin for its first quorum is no outage, but a later loss is', async (t) => {
  const resumption = new Resumption(false);
  resumption.watch(60_000, 0, false);
  t.equal(resumption.isDue, false, 'before the first quorum');
  resumption.watch(61_000, null, true);
  resumption.watch(65_000, 62_000, false);
  t.equal(resumption.isDue, false, 'during an election');
  resumption.watch(72_000, 62_000, false);
  t.equal(resumption.isDue, true, 'after ten seconds');
});

t.test('a daemon that starts and then leads has an outage to record', async (t) => {
  const resumption = new Resumption();
  resumption.watch(60_000, 0, false);
  resumption.watch(61_000, null, true);
  t.equal(resumption.isDue, true);
});
