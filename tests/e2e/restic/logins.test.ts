/** Targets that keep their logins, with a real daemon, sshd and a REST server. The files of the logins are gone afterwards. */
import { copyFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { ctl, items, ok, SLOW_MS } from '../backup-tools.ts';
import { Cluster, until } from '../cluster.ts';
import { startServer } from './servers.ts';

t.setTimeout(2 * SLOW_MS);
const cluster = await Cluster.formed(1);
t.teardown(() => cluster.destroy());
const host = cluster.host(0);
const sftp = (await startServer(t, 'sftp')).settingsFor('first');
const rest = (await startServer(t, 'rest')).settingsFor('second');
const file = (name: string): string => join(cluster.directory, name);

await t.test('a backup and its copy need no file on the host', async (t) => {
  await copyFile(rest.credentialsFile ?? '', file('login'));
  const login = `--ssh-key ${sftp.sshKeyFile} --known-hosts ${sftp.knownHostsFile}`;
  await ok(host, `backup target create first ${sftp.repository} ${login}`);
  await ok(host, `backup target create second ${rest.repository} --credentials ${file('login')}`);
  for (const path of [sftp.sshKeyFile, sftp.knownHostsFile, file('login')]) await rm(path ?? '');
  await ok(host, 'vm create db --memory 64M --volume data:16M:/data --no-ssh --wait');
  await ok(host, 'vm stop db --wait');
  const at = new Date(Date.now() + 15_000).toISOString().slice(11, 19);
  await ok(host, `backup schedule create nightly --target first --copy-to second --keep 7d --time-zone UTC --at ${at}`);
  await until('the copy is there', SLOW_MS, async () => (await items(host, 'backup list --target second')).length > 0);
  t.notMatch(await ok(host, 'backup job list'), 'failed');
});

await t.test('a login that does not work changes nothing', async (t) => {
  await writeFile(file('wrong'), 'RESTIC_REST_USERNAME=me\nRESTIC_REST_PASSWORD=not-the-password\n');
  const { code, stderr } = await ctl(host, `backup target set second --credentials ${file('wrong')}`);
  t.not(code, 0);
  t.notMatch(stderr, 'not-the-password');
  t.equal((await items(host, 'backup list --target second')).length, 1);
});

await t.test('each target rotates its key by itself, and keeps its login', async (t) => {
  for (const name of ['first', 'second']) {
    const before = await ok(host, `backup target key ${name}`);
    t.not(await ok(host, `backup target rotate ${name}`), before);
    await ok(host, `backup restore db --target ${name} --as from-${name} --no-start`);
  }
});
