/** What the API lists and restores when targets are silent or damaged. */
import { chmod, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { guarded } from '@n3x/agent/access/test-access';
import { call } from '@n3x/agent/api/test-cluster';
import t from 'tap';
import { startRelay, startServer } from './servers.ts';
import { openVault } from './vault.ts';

const server = await startServer(t, 'rest');

t.test('silent targets keep no other from being listed', async (t) => {
  const lab = await guarded(t);
  const relay = await startRelay(t, server);
  relay.decide = () => 'silent';
  const vault = await openVault(t, server);
  const id = await vault.save();
  for (const name of ['a', 'b', 'c']) {
    const { settings } = (await openVault(t, server, { port: relay.port })).target;
    lab.must({ type: 'backupTargetAdd', name, settings });
  }
  lab.must({ type: 'backupTargetAdd', ...vault.target });
  const listed = await call(lab.one.socket, 'GET', '/v1/backups', undefined, { 'n3x-timeout-ms': '12000' });
  t.same([listed.status, listed.at('items.0.id'), listed.at('problems.length')], [200, id, 3]);
  t.match(listed.at('problems.0'), /^backup target a has not answered within/);
});

t.test('with an unreadable snapshot, a name is refused and an id is taken', async (t) => {
  const lab = await guarded(t);
  const vault = await openVault(t, server);
  const old = await vault.save();
  const newest = await vault.save();
  await chmod(join(vault.path, 'snapshots', newest), 0o600);
  await truncate(join(vault.path, 'snapshots', newest), 0);
  lab.must({ type: 'backupTargetAdd', ...vault.target });
  const ask = (path: string, backup: string) =>
    call(lab.one.socket, 'POST', `/v1/backups/${path}`, { backup }, { 'n3x-timeout-ms': '300000' });
  t.match(
    (await ask('restore', 'db')).at('error.message'),
    new RegExp(`^the list of backups is not complete.*delete the file snapshots/${newest}.*give an id from`),
  );
  t.equal((await ask('verify', old.slice(0, 8))).at('job.backup'), old);
});
