import t from 'tap';
import { matcher } from './word-search.ts';

t.test('a short word is found in names and words, and not in ids', async (t) => {
  for (const text of ['shop.db', 'on MongoDB', 'db-1 has started']) t.ok(matcher('db')('web', text), text);
  t.ok(matcher('db')('db12345'));
  for (const id of [
    'db3fa9c1e0a1b2c3',
    '3fa9c1e0-a1db-4c3d-8e9f-0a1b2c3d4e5f',
    '02:6e:db:00:00:01',
    '/nix/store/0c7xdbz1r5k9w2m4n6p8q0s2v4x6y8za-runner',
  ])
    t.notOk(matcher('db')('web', `has ${id}`), id);
});

t.test('a part of an id finds it, and every word must match', async (t) => {
  t.ok(matcher('DB3F ann')('ann', 'with invitation db3fa9c1e0a1b2c3'));
  t.notOk(matcher('db3f bob')('ann', 'with invitation db3fa9c1e0a1b2c3'));
  t.ok(matcher(' ')(''));
});
