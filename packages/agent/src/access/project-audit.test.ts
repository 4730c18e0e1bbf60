import { lineOfProject } from '@n3x/core/access/project-audit';
import { type AuditLine, auditLineSchema } from '@n3x/core/model/user/audit';
import t from 'tap';
import { guarded } from './test-access.ts';
import { withData } from './test-data.ts';

t.test('an owner sees only the part of a line that is about the project', async (t) => {
  const lab = await guarded(t);
  lab.user('dev', { role: 'member', project: 'shop' });
  lab.user('writer', { role: 'member', project: 'blog' });
  const { state } = withData(lab);
  const base = {
    v: 1,
    type: 'change',
    time: new Date().toISOString(),
    index: state.index,
    host: 'n1',
    principal: 'ops',
    ip: '192.0.2.7',
    policies: ['blog-rules'],
    requestId: 'blog-1',
    outcome: 'changed',
  };
  const sight = (line: AuditLine) => lineOfProject(state, 'shop', line, Date.parse(line.time));
  const seen = (facts: object) => {
    const line = sight(auditLineSchema.parse({ ...base, ...facts }));
    t.notMatch(JSON.stringify(line ?? {}), /blog|writer|192\.0/);
    if (line !== undefined) t.same(sight(line), line, 'a second host changes nothing');
    return line;
  };
  const fields = ['networkCreate:shop', 'projectSet:blog', 'vmCreate:blog.a', 'vmDelete:shop.a', 'vmSetScale:shop'];
  const apply = { command: 'collectionApply', object: 'blog-and-shop', fields };
  t.match(seen(apply), { object: '(hidden)', fields: { length: 1, 0: 'vmDelete:shop.a' } });
  t.match(seen({ ...apply, object: 'mine', fields: ['vmCreate:shop.a'] }), { object: 'mine' });
  t.equal(seen({ ...apply, fields: ['vmCreate:blog.a'] }), undefined);
  for (const command of ['volumeAttach', 'backupRestore']) {
    t.match(seen({ command, project: 'shop', object: 'blog.a' }), { object: '(hidden)' });
    t.match(seen({ command, project: 'blog', object: 'shop.a' }), { object: 'shop.a' });
  }
  const own = { command: 'vmDelete', project: 'shop', object: 'shop.a' };
  t.equal(seen({ ...own, index: 1 }), undefined, 'an earlier project, whatever the clock said');
  t.equal(seen({ ...own, type: 'access', outcome: 'allowed', time: '2001-01-01T00:00:00.000Z' }), undefined);
  for (const type of ['change', 'access']) {
    const refused = (user: string) => seen({ ...own, type, outcome: 'refused', principal: user, user });
    t.match([refused('dev'), refused('writer')], [{ principal: 'dev' }, { principal: '(hidden)' }]);
  }
});
