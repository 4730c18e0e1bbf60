/** Guests with data that ignore their power button, under QEMU on two real daemons. The requests share one time limit. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { ctl, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, until } from './cluster.ts';

const NAMES = ['stopped', 'updated', 'moved', 'restored'];

t.setTimeout(4 * SLOW_MS);
const cluster = await Cluster.formed(2, 'linux');
t.teardown(() => cluster.destroy());
const one = cluster.host(0);
const two = cluster.host(1);
await cluster.takesVms();
const module = join(one.directory, 'deaf.nix');
await writeFile(module, '{ microvm.kernelParams = [ "tiny.ignore-shutdown" ]; }');
await ok(one, `host cordon ${two.name}`);
const flags = `--memory 128M --no-ssh --net none --volume data:16M:/data --module ${module} --ready-timeout 400s`;
await Promise.all(NAMES.map((name) => ok(one, `vm create ${name} ${flags} --wait`)));
await ok(one, `host uncordon ${two.name}`);
await ok(one, 'snapshot create restored before --wait');
const pids = () => Promise.all(NAMES.map(async (name) => (await one.vm(name)).status.pid));
const before = await pids();

await t.test('a stop, an update, a migration and a restore fail, and leave the guests running', async (t) => {
  const { volumes } = await one.vm('restored');
  const results = await Promise.all(
    [
      'vm stop stopped --wait',
      'vm update updated --memory 160M --wait',
      `vm migrate moved --to ${two.name} --cold --wait`,
      'snapshot restore restored before --yes --wait',
    ].map((line) => ctl(one, line)),
  );
  for (const { code, stderr } of results) {
    t.not(code, 0);
    t.match(stderr, /keeps running, because it did not shut down within 60 s.*n3xctl vm (stop \w+ --force|reset)/);
  }
  t.same(await pids(), before);
  t.has(await one.vm('restored'), { power: 'running', volumes: volumes?.map(({ uid }) => ({ uid })) });
  t.has(await one.vm('moved'), { hostName: one.name });
  t.match(await ok(one, 'vm list'), /^stopped +running .*StopIgnored/m);
  const { stdout } = await ctl(one, 'cluster status');
  for (const text of ['vm start stopped', 'vm reset updated', 'its move was given up', 'its restore was given up'])
    t.match(stdout, text);
});

await t.test('a new n3xd kills nothing, and the ways out work', async (t) => {
  await one.kill('SIGKILL');
  await one.start();
  await until('it asks again', SLOW_MS, async () => (await ctl(one, 'vm list')).stdout.includes('stopping'));
  t.same(await pids(), before);
  t.match(await ok(one, 'vm stop stopped --force --wait'), /vm stopped: stopped/);
  t.match(await ok(one, 'vm reset updated --wait'), /vm updated: reset \(running/);
  await ok(one, 'vm update moved --stop-timeout 1s');
  await ok(one, `vm migrate moved --to ${two.name} --cold --wait`);
  t.notMatch((await ctl(one, 'cluster status')).stdout, /vm start stopped|vm reset updated|its move was given up/);
});
