/** The backup driver with the real restic, on rclone's S3 server. That server checks signatures. */
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { copySnapshots } from '@n3x/agent/backups/copy';
import { Restic } from '@n3x/agent/backups/restic';
import t from 'tap';
import { testTarget } from './every-target.ts';
import { SECRET, startServer } from './servers.ts';
import { openVault, withEachRestic } from './vault.ts';

const server = await startServer(t, 's3');
testTarget(server);

t.test('a file is not removed with the wrong secret', async (t) => {
  const { restic, target, home, path } = await openVault(t, server);
  const credentialsFile = join(home, 'wrong');
  await writeFile(credentialsFile, `AWS_ACCESS_KEY_ID=someone\nAWS_SECRET_ACCESS_KEY=${SECRET}x\n`);
  const settings = { ...target.settings, credentialsFile };
  const files = await new Restic({ ...target, settings }, restic.host, new AbortController().signal).files();
  await t.rejects(files.remove(['config']), { message: /the server answers DELETE with 40[013]$/ });
  await t.resolves(readFile(join(path, 'config')));
});

t.test('a file is removed below a path with special characters', async (t) => {
  const { restic, target, path } = await openVault(t, server);
  const folder = 'a+b c=ü(1)[2]';
  await mkdir(join(path, folder));
  for (const name of ['gone', 'kept']) await writeFile(join(path, folder, name), name);
  const settings = { ...target.settings, repository: `${target.settings.repository}/${folder}` };
  const files = await new Restic({ ...target, settings }, restic.host, new AbortController().signal).files();
  await files.remove(['gone']);
  t.same(await readdir(join(path, folder)), ['kept']);
});

withEachRestic('a copy has the login for S3 in both directions', async (t) => {
  const bucket = await openVault(t, server);
  const local = await openVault(t, await startServer(t, 'directory'));
  await copySnapshots(bucket.restic, local.restic, [await bucket.save()]);
  await copySnapshots(local.restic, bucket.restic, [await local.save()]);
  t.same([(await bucket.files('snapshots')).length, (await local.files('snapshots')).length], [2, 2]);
});
