/** Who may read the files in a snapshot. */
import { POLICY_LANGUAGE } from '@n3x/core/model/user/user';
import t from 'tap';
import { guarded } from './test-access.ts';
import { withData } from './test-data.ts';

t.test('files need the rights of an export and of a restore, through any host', async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  data.vm('shop.db');
  const id = data.snapshot('shop.db', 'before');
  lab.one.host.files.send = async (_source, { path }, output) => void output.write(path);
  const member = lab.user('member', { role: 'member', project: 'shop' });
  const operator = lab.user('operator', { role: 'operator', project: 'shop' });
  const other = lab.user('other', { role: 'owner', project: 'blog' });
  const query = 'backup=shop.db&snapshot=before&path=/a';
  const statuses = async (user: typeof member, asked = query) => [
    (await user.ask('GET', `/v1/backups/files?${asked}`)).status,
    (await user.ask('GET', `/v1/backups/file?${asked}`)).status,
  ];
  for (const user of [member, lab.bearer(member, lab.remoteTwo)]) {
    const { text, headers } = await user.ask('GET', `/v1/backups/file?${query}`);
    t.same([text, headers['content-disposition']], ['/a', 'attachment']);
  }
  t.same(await statuses(operator), [403, 403]);
  t.same(await statuses(other), [403, 403]);
  t.same(await statuses(other, 'backup=shop.db'), [403, 403]);
  t.same(await statuses(other, `backup=blog.db&snapshot=${id}`), [404, 404]);
  for (const action of ['vm.export', 'volume.restore', 'backup.download']) {
    const text = `forbid(principal, action == Action::"${action}", resource) when { resource.vm == "shop.db" };`;
    lab.must({ type: 'policySet', name: 'rule', text, language: POLICY_LANGUAGE });
    t.same(await statuses(member), [403, 403], action);
  }
});
