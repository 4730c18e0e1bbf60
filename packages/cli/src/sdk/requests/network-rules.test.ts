import t from 'tap';
import { parseRules } from './network-rules.ts';

t.test('who may connect to whom', async (t) => {
  t.same(parseRules(['from=role=web,to=role=db,to=project:shop,port=5432,port=53-54/udp']), [
    {
      from: { labels: { role: 'web' } },
      to: { labels: { role: 'db' }, project: 'shop' },
      ports: [
        { protocol: 'tcp', first: 5432, last: 5432 },
        { protocol: 'udp', first: 53, last: 54 },
      ],
    },
  ]);
  t.same(parseRules(['to=vm:web', 'from=any']), [
    { from: {}, to: { vm: 'web' } },
    { from: {}, to: {} },
  ]);
  t.same(parseRules(['none']), []);
  t.equal(parseRules(['any']), null);
  t.equal(parseRules(undefined), undefined);
  for (const texts of [
    ['web'],
    ['from='],
    ['from=web'],
    ['port=http'],
    ['port=0'],
    ['none', 'to=vm:a'],
    [''],
    ['from=role=web,from=role=db'],
  ]) {
    t.throws(() => parseRules(texts), { name: 'UsageError', message: /^--allow: / }, texts.join());
  }
});
