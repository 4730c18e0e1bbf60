/**
 * A cluster of 5c191af5 has its backup key as a delivered secret, as its tutorial says. A VM and an agent host have that key
 * too. After the upgrade, and without any further step, its guests run, its backups restore, and the key is guarded.
 */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { TargetView } from '@n3x/core/api/vm-backup-routes';
import t from 'tap';
import { ctl, GUEST_FLAGS, inGuest, items, keyFile, ok, opens, SLOW_MS, warningCodes } from './backup-tools.ts';
import { Cluster, N3XCTL, N3XD, outputOf, run, until } from './cluster.ts';
import { ReleasedBuild } from './released.ts';

t.setTimeout(4 * SLOW_MS);
const cluster = await Cluster.create(1, 'linux');
const spares = await Cluster.create(1);
t.teardown(() => Promise.all([cluster.destroy(), spares.destroy()]));
const released = await ReleasedBuild.unpack('5c191af5', cluster.directory);
const server = cluster.host(0);
server.program = released.n3xd;
await cluster.form();
await cluster.addAgents(1, released.n3xd);
await cluster.takesVms();
const agent = cluster.host(1);
const file = (name: string): string => join(cluster.directory, name);
const old = (line: string) =>
  outputOf(line, released.ctl(server, [...line.split(' '), '--timeout', `${SLOW_MS}ms`], { timeoutMs: SLOW_MS }));
const DELIVERED = join(server.socket, '../secrets/backup');
const DIGEST = 'sha256sum </run/n3x/secrets/backup | cut -c1-16';

await writeFile(file('pw'), 'sesame');
for (const line of [
  'secret create backup --random',
  'secret deliver backup --all --wait',
  `backup target create nas ${file('nas')} --key-file ${DELIVERED}`,
  `backup target create managed ${file('managed')} --key-file ${await keyFile(cluster.directory)} --no-secrets`,
  'project create shop',
  `secret create shop.pw --file ${file('pw')}`,
  `vm create db ${GUEST_FLAGS} --volume data:16M:/data --no-ssh --host n1 --secret backup`,
  `vm create edge ${GUEST_FLAGS} --volume data:16M:/data --no-ssh --host n2`,
]) {
  await old(line);
}
const key = await old('secret get backup');
const token = (await old('key create ci --role deploy --project default')).split('\n')[0] ?? '';
for (const vm of ['db', 'edge']) await inGuest(server, vm, `echo word of ${vm} >/data/word; sync`);
for (const line of ['db --target nas', 'edge --target nas', 'db --target managed']) await old(`backup create ${line}`);
const digest = await inGuest(server, 'db', DIGEST);
const pids = () => Promise.all(['db', 'edge'].map(async (name) => (await server.vm(name)).status.pid));
const pidsBefore = await pids();
const backups = await items<{ id: string; vm: string; target: string }>(server, 'backup list');

async function upgrade(n: number): Promise<void> {
  const host = cluster.host(n);
  await host.kill('SIGTERM');
  host.program = N3XD;
  await host.start();
}

await t.test('the first upgraded server guards the key', async (t) => {
  await upgrade(0);
  const args = [N3XCTL, '--socket', server.socket, 'vm', 'create', 'mine', '--secret', 'backup', '--no-ssh'];
  t.match((await run(process.execPath, args, { env: { N3X_TOKEN: token } })).stderr, "the cluster's own secret");
  for (const line of ['rotate backup --random', 'set backup --random', 'delete backup', 'deliver backup --none'])
    t.match(await ctl(server, `secret ${line} --yes`), { code: 7, stderr: /n3xctl backup target rotate nas/ }, line);
  t.match((await ctl(server, `backup target create new ${file('new')} --yes`)).stderr, 'finish the upgrade');
  t.notOk(existsSync(file('new')));
});

await t.test('after the last upgrade the agent host loses the key, and the guests keep running', async (t) => {
  await upgrade(1);
  await until('the agent has lost the file', SLOW_MS, async () => !existsSync(join(agent.socket, '../secrets/backup')));
  t.same(await pids(), pidsBefore);
  t.equal(await inGuest(server, 'db', DIGEST), digest);
  t.ok((await warningCodes(server)).includes('BackupKeyKnown'));
  t.equal((await ok(server, 'backup target key nas')).trim(), key);
  await ok(server, 'backup create edge --target nas');
});

await t.test('a rotation takes the key from the VM and the agent host', async (t) => {
  const next = await ok(server, 'backup target rotate nas');
  await writeFile(file('next.key'), next);
  t.same([await opens(file('nas'), next.trim()), await opens(file('nas'), key)], [true, false]);
  t.notOk((await warningCodes(server)).includes('BackupKeyKnown'));
  t.same(
    (await items<TargetView>(server, 'backup target list')).map(({ name, keys }) => [name, keys?.own]),
    [
      ['managed', undefined],
      ['nas', ['key']],
    ],
  );
  t.same(await pids(), pidsBefore);
});

await t.test("all of the release's backups restore", async (t) => {
  t.equal(backups.length, 3);
  for (const { id, vm, target } of backups) {
    await ok(server, `backup restore ${id} --target ${target} --as copy --yes`);
    t.equal(await inGuest(server, 'copy', 'cat /data/word'), `word of ${vm}`);
    await ok(server, 'vm stop copy --force --wait');
    await ok(server, 'vm delete copy --yes --wait');
  }
});

await t.test("the new key opens the secrets in the release's state", async (t) => {
  for (const host of cluster.hosts) await host.kill('SIGKILL');
  const args = ['-r', file('nas'), '-p', file('next.key'), '--no-cache', 'snapshots', '--json', '--tag', 'n3x-state'];
  const [oldest]: { id: string }[] = JSON.parse(await outputOf('restic', run('restic', args)));
  const spare = spares.host(0);
  await spare.start();
  await ok(
    spare,
    `cluster restore --from ${file('nas')} --key-file ${file('next.key')} --state-only --state ${oldest?.id}`,
  );
  t.equal(await ok(spare, 'secret get shop.pw'), 'sesame');
});
