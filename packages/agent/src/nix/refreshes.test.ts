import t from 'tap';
import { needsRefresh, Refreshes } from './refreshes.ts';

t.test('a reference with a commit needs no server', async (t) => {
  const refs = ['git://h/x?ref=main', `git://h/x?rev=${'a'.repeat(40)}`];
  t.same(
    refs.map((ref) => needsRefresh({ rebuilds: 0, fetches: 'first' }, ref)),
    [true, false],
  );
});

t.test('builds that wait together share one good refresh', async (t) => {
  const refreshes = new Refreshes();
  const ask = (ref = 'a') => refreshes.ask(ref, true, async (refresh) => refresh);
  const failing = refreshes.ask('a', true, () => Promise.reject(new Error('away')));
  const waiting = [ask(), ask(), ask('b')];
  await t.rejects(failing());
  const refreshed = [];
  for (const run of waiting) refreshed.push(await run());
  t.same(refreshed, [true, false, true]);
  t.equal(await ask()(), true, 'a later request may follow a later commit');
});
