/** Capacity follows what is used: stopped VMs, replaced volumes, old copies, and a spare with a smaller disk. */
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { loopDisk, tool } from '../compliance/pools/loop-disk.ts';
import { ctl, items, keyFile, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, until } from './cluster.ts';

const MIB = 1_048_576;
const GUEST = '--no-ssh --stop-timeout 1s';

t.setTimeout(SLOW_MS * 2);
const [large, small] = await Promise.all([loopDisk('xfs', 2048), loopDisk('ext4', 256)]);
const cluster = await Cluster.create(2);
const fresh = await Cluster.create(0);
t.teardown(async () => {
  await Promise.all([cluster.destroy(), fresh.destroy()]);
  await Promise.all([large.remove(), small.remove()]);
});
const n1 = cluster.host(0);
const MEMORY = '[capacity]\nmemory = "257M"\n[reserve]\nmemory = "1M"\n';
const pool = (path: string) => `[[pools]]\nname = "default"\npath = "${path}"\nreserve = "16M"`;
const key = await keyFile(fresh.directory);
const repository = join(fresh.directory, 'repository');

t.test('a stopped VM holds no memory, and its start finds room or says what is in the way', async (t) => {
  await n1.configure(`${MEMORY}${pool(large.path)}`);
  await cluster.host(1).configure(MEMORY);
  await cluster.form();
  await cluster.takesVms();
  await ok(n1, 'host cordon n2');
  for (const flags of ['db --volume data:900M:/data', 'web']) {
    await ok(n1, `vm create ${flags} --memory 192M ${GUEST} --wait`);
    await ok(n1, `vm stop ${flags.split(' ')[0]} --wait`);
  }
  await ok(n1, `vm create mail --memory 128M --host n1 ${GUEST} --wait`);
  await ok(n1, 'host uncordon n2');
  const refused = await ctl(n1, 'vm start db');
  t.match(refused.stderr, /needs 192M of memory.*mail has 128M.*`n3xctl vm migrate db --to n2`/);
  t.not(refused.code, 0);
  await ok(n1, 'vm start web --wait');
  t.equal((await n1.vm('web')).hostName, 'n2');
  await ok(n1, 'vm update db --memory 128M');
  t.match(await ok(n1, 'vm show db'), /^Memory: +128M$/m);
  await ok(n1, 'vm start db --wait');
  await ok(n1, 'vm delete web mail --yes --wait');
});

t.test('rollbacks leave the pool open, and one command discards what they have replaced', async (t) => {
  await ok(n1, 'vm snapshot db before --wait');
  await ok(n1, 'vm stop db --wait');
  for (const _ of [1, 2]) await ok(n1, 'vm rollback db before --wait');
  const plan = (size: string) =>
    ctl(n1, `vm create more --host n1 --memory 64M --volume data:${size} ${GUEST} --dry-run`);
  await until('a large volume fits', SLOW_MS, async () => (await plan('900M')).stdout.includes('placed on n1'));
  t.match((await plan('1500M')).stdout, /replaced volumes take .* until `n3xctl volume prune`/);
  await ok(n1, 'volume prune db --yes --wait');
  t.equal((await items(n1, 'volume list')).length, 1);
});

t.test('what a stopped VM leaves on its old host is listed', async (t) => {
  await ok(n1, 'vm migrate db --to n2 --wait');
  t.match(await ok(n1, 'volume list'), /OLD COPY.*\n.* on n1/);
  t.match(await ok(n1, 'host orphans n1'), /OLD COPY OF.*\nn1 +v\d+-0 +data +db +n2/);
});

t.test('a spare takes thin disks that are larger than its pool, and warns before that is full', async (t) => {
  await ok(n1, `backup target create vault ${repository} --key-file ${key}`);
  await ok(n1, 'vm start db --wait');
  await ok(n1, 'backup create db');
  await cluster.destroy();
  const spare = await fresh.add('spare', pool(small.path));
  await spare.start();
  const restored = await ctl(spare, `cluster restore --from ${repository} --key-file ${key}`);
  t.equal(restored.code, 0, restored.stderr);
  t.match(restored.stdout + restored.stderr, /the data fits into the pool default of spare/);
  await until('db runs', SLOW_MS, async () => (await spare.vm('db')).phase === 'running');
  await ok(spare, 'backup create db');
  t.match((await ctl(spare, 'backup restore db --as copy --no-start')).stderr, /the data fits/);

  const { bavail, bsize } = await statfs(small.path);
  await tool('fallocate', '-l', String(bavail * bsize - 32 * MIB), join(small.path, 'filler'));
  const warning = await until(
    'the cluster warns',
    SLOW_MS,
    async () => /.*PoolLow.*/.exec(await ok(spare, 'cluster status'))?.[0],
  );
  t.match(warning, /its pool default is \d+ % full, with 3\dM free of \d+M/);
  t.match((await ctl(spare, 'doctor')).stdout, /pool default is \d+ % full/);
});
