/**
 * A target that has its own key, with real daemons and restic: an agent host, rotations, a crash in one, and restores of the
 * cluster. Each key is tried on the repository with restic itself.
 */
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { TargetView } from '@n3x/core/api/vm-backup-routes';
import t, { type Test } from 'tap';
import { ctl, items, ok, opens, SLOW_MS, warningCodes } from './backup-tools.ts';
import { Cluster, type Host, run, until } from './cluster.ts';

t.setTimeout(3 * SLOW_MS);
const cluster = await Cluster.formed(1);
const spares = await Cluster.create(0);
t.teardown(() => Promise.all([cluster.destroy(), spares.destroy()]));
const server = cluster.host(0);
await cluster.addAgents(1);
await cluster.takesVms();
const agent = cluster.host(1);
const file = (name: string): string => join(cluster.directory, name);
const NAS = file('nas');
const keyOf = async (name: string): Promise<string> => (await ok(server, `backup target key ${name}`)).trim();
const target = async () => (await items<TargetView>(server, 'backup target list')).find(({ name }) => name === 'nas');
const keys: string[] = [];
let agentPassword = '';

/** Restores the cluster's state on a new machine, and returns it. `flags` choose the state. */
async function restoreWith(t: Test, key: string, flags = ''): Promise<Host> {
  const spare = await spares.add(`spare${spares.hosts.length}`);
  t.teardown(() => spare.kill('SIGKILL'));
  await spare.start();
  await writeFile(join(spare.directory, 'key'), key);
  await ok(spare, `cluster restore --from ${NAS} --key-file ${spare.directory}/key --state-only${flags}`);
  return spare;
}

await t.test('a new target makes its own key, which is no secret of a project', async (t) => {
  const { stderr } = await ctl(server, `backup target create nas ${NAS} --yes`);
  t.match(stderr, 'n3xctl backup target key nas');
  t.ok((await warningCodes(server)).includes('BackupKeyUnsaved'));
  keys.push(await keyOf('nas'));
  t.ok(await opens(NAS, keys[0]));
  t.notOk((await warningCodes(server)).includes('BackupKeyUnsaved'));
  t.same(await items(server, 'secret list -A'), []);
  t.match(await ok(server, `backup target create nas ${NAS}`), 'unchanged');
  await ok(server, 'project create shop');
  await writeFile(file('pw'), 'sesame');
  await ok(server, `secret create shop.pw --file ${file('pw')}`);
});

await t.test('an agent host backs up its VM, and never has the key', async (t) => {
  t.match(await ctl(agent, 'backup target key nas'), { stdout: /^$/, stderr: /server/ });
  t.match((await ctl(agent, 'backup list')).stderr, 'only for its own jobs');
  await ok(server, 'vm create db --memory 64M --volume data:16M:/data --no-ssh --host n2 --wait');
  await ok(server, 'vm stop db --wait');
  await ok(server, 'backup create db');
  const folder = join(agent.socket, '../backup-keys');
  const files = await readdir(`${folder}/`);
  t.equal(files.length, 1);
  agentPassword = await readFile(join(folder, files[0] ?? ''), 'utf8');
  t.not(agentPassword, keys[0]);
  t.ok(await opens(NAS, agentPassword));
});

await t.test('a rotation replaces both passwords, and all backups restore', async (t) => {
  keys.push((await ok(server, 'backup target rotate nas')).trim());
  t.equal(await keyOf('nas'), keys[1]);
  t.same([await opens(NAS, keys[1]), await opens(NAS, keys[0]), await opens(NAS, agentPassword)], [true, false, false]);
  await ok(server, 'backup restore db --as again --to n2 --no-start');
  await writeFile(file('old.key'), keys[0] ?? '');
  t.match((await ctl(server, `backup target rotate nas --key ${file('old.key')}`)).stderr, 'has had this key before');
});

await t.test('the former key stays until the new one was read, also through a crash', async (t) => {
  const request = ['-s', '--unix-socket', server.socket, '-H', 'content-type: application/json', '-d', '{}'];
  const { stdout } = await run('curl', [
    ...request,
    '-H',
    'n3x-timeout-ms: 120000',
    'http://n3x/v1/backup-targets/nas/rotate',
  ]);
  t.match(JSON.parse(stdout), { changed: true });
  await server.kill('SIGKILL');
  await server.start();
  await ok(server, 'backup create db');
  t.ok(await opens(NAS, keys[1]));
  keys.push(await keyOf('nas'));
  await server.kill('SIGKILL');
  await server.start();
  await until('the rotation has ended', SLOW_MS, async () => (await target())?.keys?.retiring === undefined);
  t.same([await opens(NAS, keys[2]), await opens(NAS, keys[1])], [true, false]);
});

await t.test('a deleted target leaves its key, and takes it back', async (t) => {
  await ok(server, 'backup target delete nas --yes');
  t.equal(await keyOf('nas'), keys[2]);
  t.match(await ok(server, `backup target create nas ${NAS} --yes`), 'with the repository that was there');
  t.equal(await keyOf('nas'), keys[2]);
  await ok(server, 'backup create db');
});

await t.test('only the key opens the secrets in the stored states', async (t) => {
  const folder = join(agent.socket, '../backup-keys');
  const passwords = await Promise.all(
    (await readdir(`${folder}/`)).map((name) => readFile(join(folder, name), 'utf8')),
  );
  t.notOk(passwords.some((one) => keys.includes(one)));
  const working: string[] = [];
  for (const one of passwords) if (await opens(NAS, one)) working.push(one);
  t.equal(working.length, 1);
  for (const host of cluster.hosts) await host.kill('SIGKILL');

  const withAgents = await restoreWith(t, working[0] ?? '');
  t.match(await ctl(withAgents, 'secret get shop.pw'), { stdout: /^$/, stderr: /no server can read/ });
  await withAgents.kill('SIGKILL');

  const listed = await run('restic', ['-r', NAS, '--no-cache', 'snapshots', '--json', '--tag', 'n3x-state'], {
    env: { RESTIC_PASSWORD: keys[2] ?? '' },
  });
  const [oldest]: { id: string }[] = JSON.parse(listed.stdout);
  const spare = await restoreWith(t, keys[2] ?? '', ` --state ${oldest?.id}`);
  t.equal(await ok(spare, 'secret get shop.pw'), 'sesame', 'in a state from before both rotations');
  await until(
    'the target has the given key',
    SLOW_MS,
    async () => (await ok(spare, 'backup target key nas')).trim() === keys[2],
  );
  await rm(join(spare.directory, 'key'));
  t.match(await ok(spare, 'backup list'), 'db');
  t.match((await ctl(spare, 'secret exposed')).stderr, 'shop.pw: give a new value');
});
