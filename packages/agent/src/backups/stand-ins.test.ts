import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { keepStandIns, withStandIns } from './stand-ins.ts';

t.test('given files stand in for those of a target while they exist, and while it has the same settings', async (t) => {
  const directory = t.testdir({ key: 'k', ssh: 's' });
  const repository = 'sftp:nas:/r';
  const own = { repository, keyFile: '/run/key', sshKeyFile: '/run/ssh', knownHostsFile: '/run/known' };
  const given = { repository, keyFile: join(directory, 'key'), sshKeyFile: join(directory, 'ssh') };
  const used = async (settings = own, name = 'vault') => (await withStandIns(directory, { name, settings })).settings;
  t.strictSame(await used(), own);
  await keepStandIns(directory, { name: 'vault', settings: own }, given);
  t.strictSame(await used(), given);
  t.strictSame(await used(own, 'other'), own);
  t.strictSame(await used({ ...own, keyFile: '/new' }), { ...own, keyFile: '/new' });
  await rm(given.keyFile);
  t.strictSame(await used(), { ...own, sshKeyFile: given.sshKeyFile });
  await rm(given.sshKeyFile);
  t.strictSame(await used(), own);
});
