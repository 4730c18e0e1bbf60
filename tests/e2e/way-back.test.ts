/** The way from this build back to the last release, as docs/guides/upgrades.md describes it. */
import { mkdir, readFile, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { hashesOf } from '../compatibility/old-directory.ts';
import { Cluster, N3XD, n3xd, outputOf, run, until } from './cluster.ts';
import { ReleasedBuild } from './released.ts';

const cluster = await Cluster.create(1);
t.teardown(() => cluster.destroy());
const host = cluster.host(0);
const released = await ReleasedBuild.unpack('5c191af5', cluster.directory);
const backup = join(cluster.directory, 'before-upgrade.n3x');

const format = async () => (await readFile(join(host.dataDirectory, 'FORMAT'), 'utf8')).split(' ')[0];
const names = () =>
  until('the host answers', 60_000, async () =>
    (await host.items<{ name: string }>(['vm', 'list'])).map((vm) => vm.name),
  );

async function create(prefix: string): Promise<string[]> {
  const wanted = Array.from({ length: 8 }, (_, number) => `${prefix}${number}`);
  await Promise.all(wanted.map((name) => host.json(['vm', 'create', name, '--no-start'])));
  return wanted;
}

async function restart(program: string): Promise<void> {
  await host.kill('SIGTERM');
  host.program = program;
  await host.start();
}

host.program = released.n3xd;
await cluster.form();
const old = await create('a');
await outputOf('backup', released.ctl(host, ['cluster', 'backup', backup]));
const all = [...old];

await t.test('a host that cannot mark its directory says so, and works on', async (t) => {
  const obstacle = join(host.dataDirectory, '.FORMAT.tmp');
  await mkdir(obstacle);
  await restart(N3XD);
  const warning = await until(
    'it warns',
    60_000,
    async () => /.*"storage.formatKept".*/.exec(await host.log())?.[0] ?? false,
  );
  t.match(warning, /EISDIR.*restart n3xd/);
  all.push(...(await create('b')));
  t.equal(await format(), '4');

  await rmdir(obstacle);
  await restart(N3XD);
  await until('the next start changes the format', 60_000, async () => (await format()) === '5');
  all.push(...(await create('c')));
  t.same(await names(), all);
});

await t.test('the released n3xd refuses the new format, and changes nothing', async (t) => {
  await host.kill('SIGKILL');
  const before = await hashesOf(host.dataDirectory);
  const refused = await run(process.execPath, [released.n3xd, '--config', host.config]);
  t.not(refused.code, 0);
  t.match(refused.stderr, /in format 5, .* or newer on this host/);
  t.same(await hashesOf(host.dataDirectory), before);
  await host.start();
  t.same(await names(), all, 'this build still has the VMs of all three starts');
});

await t.test('after `recover forget`, the released n3xd restores its backup', async (t) => {
  await host.kill('SIGTERM');
  const { cluster } = JSON.parse(await readFile(join(host.dataDirectory, 'identity.json'), 'utf8'));
  const flags = ['--config', host.config, '--yes', '--cluster-id', cluster.clusterId];
  await outputOf('forget', n3xd(['recover', 'forget', ...flags]));
  await outputOf('restore', run(process.execPath, [released.n3xd, 'restore', backup, ...flags]));
  await restart(released.n3xd);
  t.same(await names(), old);
  await create('d');
});
