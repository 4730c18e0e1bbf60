/** Any host takes the question whether a host has followed a change, and the named one answers. */
import t from 'tap';
import { guarded } from '../access/test-access.ts';
import { withData } from '../access/test-data.ts';

t.test('a host answers about objects that the caller may see', async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  data.vm('blog.web');
  const member = lab.user('ann', { role: 'owner', project: 'shop' });
  const ask = (query: string) => member.ask('GET', `/v1/hosts/n2/progress?${query}`);
  const own = 'kind=backup&object=shop.j7';
  t.equal((await ask(own)).at('message'), 'n2 works');
  const snapshot = `kind=snapshot&object=${data.snapshot('blog.web', 'old')}`;
  for (const query of ['kind=vm&object=blog.web', 'kind=secret&object=pw', 'kind=network&object=lan', snapshot]) {
    t.equal((await ask(query)).status, 403, query);
  }
});
