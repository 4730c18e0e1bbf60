/** A Linux guest syncs numbered records while its disk moves between two pools, each on a disk that loses what it has not flushed. */
import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { signalProcess } from '@n3x/agent/base/exec';
import { Qmp } from '@n3x/agent/drivers/qmp/qmp';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import t, { type Test } from 'tap';
import { tool } from '../../compliance/pools/loop-disk.ts';
import { ctl, inGuest, keyFile, ok, SLOW_MS } from '../backup-tools.ts';
import { Cluster, until } from '../cluster.ts';
import { processesIn } from '../processes.ts';
import { LossyDisk } from './lossy-disk.ts';

const MIB = 1_048_576;
type Pool = 'hdd' | 'nvme';

t.setTimeout(3_600_000);
const cluster = await Cluster.create(3, 'linux');
const host = cluster.host(0);
const second = cluster.host(1);
/** It never fails, and gets the commands. */
const desk = cluster.host(2);
const disks = {
  hdd: await LossyDisk.create(join(cluster.directory, 'hdd'), 'ext4'),
  nvme: await LossyDisk.create(join(cluster.directory, 'nvme'), 'xfs'),
};
t.teardown(async () => {
  await powerOff();
  for (const disk of Object.values(disks)) await disk.release();
  await cluster.destroy();
});
const poolsAt = (pathOf: (pool: Pool) => string): string =>
  (['hdd', 'nvme'] as const)
    .map((name) => `[[pools]]\nname = "${name}"\npath = "${pathOf(name)}"\nreserve = "1M"`)
    .join('\n');
await host.configure(poolsAt((pool) => disks[pool].path));
for (const pool of Object.keys(disks)) await mkdir(join(second.directory, pool), { recursive: true });
await second.configure(poolsAt((pool) => join(second.directory, pool)));
await cluster.form();
await cluster.takesVms();

const volume = async (): Promise<VolumeView> => JSON.parse(await ok(desk, 'volume show db/data -o json'));
const monitor = () => Qmp.open({ path: join(host.stateDirectory, 'db/watch.sock'), pid: process.pid }, SLOW_MS);

/** The number of the last record whose sync has returned. */
async function acknowledged(): Promise<number> {
  const log = await readFile(join(host.stateDirectory, 'db/console.log'), 'utf8');
  return Number([...log.matchAll(/synced (\d+)\./g)].at(-1)?.[1] ?? 0);
}

async function syncsMore(): Promise<void> {
  const before = await acknowledged();
  await until('the guest syncs more records', SLOW_MS, async () => (await acknowledged()) >= before + 5);
}

/** The guest goes on after its last record. */
async function startWriter(): Promise<void> {
  const append = 'n=$((n+1)); echo $n | dd of=/data/records oflag=append conv=notrunc,fsync 2>/dev/null || break';
  const loop = `n=$(wc -l </data/records); while :; do ${append}; echo "synced $n."; usleep 20000; done`;
  await inGuest(desk, 'db', `touch /data/records; (${loop}) >/dev/console 2>&1 & echo begun`);
  await syncsMore();
}

/** Reads the records from the disk, and not from the guest's cache. */
async function hasRecords(t: Test, least: number): Promise<void> {
  const count = "awk '$1 != NR { exit } { n = NR } END { print n + 0 }' /data/records";
  const found = Number(await inGuest(desk, 'db', `echo 3 >/proc/sys/vm/drop_caches; ${count}`));
  t.ok(least > 0 && found >= least, `it has the records up to ${found}, and ${least} were acknowledged`);
}

/** Waits until the volume is in a pool, and the other one has nothing of it. */
async function restsIn(pool: Pool): Promise<void> {
  await until(`the only image is in ${pool}`, SLOW_MS, async () => {
    const now = await volume();
    const names = async (one: Pool) => (await readdir(disks[one].path)).filter((name) => name.includes(now.uid));
    const all = [...(await names(pool)), ...(await names(pool === 'hdd' ? 'nvme' : 'hdd'))];
    return now.pool === pool && now.poolMove === undefined && all.join() === now.uid;
  });
}

/** The space that the files of a volume take in a pool, whether they are its copy or the volume itself. */
async function usedBytes(pool: Pool, uid: string): Promise<number> {
  const blocks = await tool('find', disks[pool].path, '-maxdepth', '2', '-path', `*${uid}*`, '-printf', '%b\n');
  return blocks.split('\n').reduce((sum, count) => sum + Number(count) * 512, 0);
}

async function jobBegins(watch: Qmp): Promise<void> {
  while ((await watch.event('JOB_STATUS_CHANGE')).data['status'] !== 'created');
}

/** No process may see its disk fail, and none may flush it at its end. */
async function powerOff(): Promise<void> {
  const pids = processesIn(host.directory);
  for (const pid of pids) signalProcess(pid, 'SIGSTOP');
  for (const disk of Object.values(disks)) await disk.cutPower();
  for (const pid of pids) signalProcess(pid, 'SIGKILL');
  if (host.running) await host.kill('SIGKILL');
}

await t.test('a disk moves while its guest writes, and the answer tells of its snapshot', async (t) => {
  const module = join(cluster.directory, 'watch.nix');
  await writeFile(module, '{ microvm.qemu.extraArgs = [ "-qmp" "unix:watch.sock,server=on,wait=off" ]; }');
  const disk = '--volume name=data,size=64M,mount=/data,pool=hdd';
  await ok(desk, 'host cordon n2');
  await ok(
    desk,
    `vm create db --memory 128M --net none --no-ssh --ready-timeout 400s --stop-timeout 5s --failover stay --module ${module} ${disk} --wait`,
  );
  await ok(desk, 'host uncordon n2');
  await inGuest(desk, 'db', 'dd if=/dev/urandom of=/data/bulk bs=1M count=8 conv=fsync 2>/dev/null; echo done');
  await startWriter();
  await ok(desk, 'vm snapshot db before --wait');
  const { pid } = (await desk.vm('db')).status;
  const dry = await ok(desk, 'volume move db/data --pool nvme --dry-run');
  t.match(dry, /would move to the pool nvme\n.*its snapshot stays in the pool hdd.*\nnothing was changed/);
  t.equal((await volume()).poolMove, undefined);
  const moved = await ctl(desk, 'volume move db/data --pool nvme --wait');
  t.match(moved, { code: 0, stdout: /moved to the pool nvme/, stderr: /its snapshot stays in the pool hdd/ });
  await restsIn('nvme');
  await syncsMore();
  t.equal((await desk.vm('db')).status.pid, pid);
  await hasRecords(t, await acknowledged());
});

await t.test('the target fills halfway', async (t) => {
  const { pid } = (await desk.vm('db')).status;
  assert.ok(pid !== undefined);
  const { uid } = await volume();
  const filler = join(disks.hdd.path, 'filler');
  const fill = async (leftMib: number) => {
    const { bfree, bsize } = await statfs(disks.hdd.path);
    await tool('sh', '-c', 'fallocate -l "$1" "$0" || :', filler, String(bfree * bsize - leftMib * MIB));
  };
  const { moved } = await until('the copy is caught at its start', SLOW_MS, async () => {
    using watch = await monitor();
    const moved = ctl(desk, 'volume move db/data --pool hdd --wait');
    // The pool has passed the check of its room by now. Older versions of QEMU pause for the start of a job.
    while (!['STOP', 'JOB_STATUS_CHANGE'].includes((await watch.event()).event));
    signalProcess(pid, 'SIGSTOP');
    await host.kill('SIGSTOP');
    await fill(4);
    // The guest has more than 8 MiB of data. The pool fills only if the rest of that exceeds its free space.
    const isInTime = (await usedBytes('hdd', uid)) < 2 * MIB;
    if (!isInTime) await rm(filler);
    signalProcess(pid, 'SIGCONT');
    await host.kill('SIGCONT');
    if (isInTime) return { moved };
    await moved;
    await ok(desk, 'volume move db/data --pool nvme --wait');
    await restsIn('nvme');
    return false;
  });
  t.match(await moved, { code: 7, stderr: /stays in the pool nvme: .*the pool hdd became full/ });
  await restsIn('nvme');
  await rm(filler);
  await syncsMore();
  using watch = await monitor();
  t.same(await watch.execute('query-block-jobs'), []);
});

await t.test('n3xd is killed during the copy', async (t) => {
  using watch = await monitor();
  await ok(desk, 'volume move db/data --pool hdd');
  await jobBegins(watch);
  await host.kill('SIGKILL');
  await syncsMore();
  await host.start();
  await restsIn('hdd');
  await syncsMore();
  await hasRecords(t, await acknowledged());
});

await t.test('the quorum is lost during the copy', async (t) => {
  using watch = await monitor();
  await ok(desk, 'volume move db/data --pool nvme');
  await jobBegins(watch);
  for (const other of [second, desk]) await other.kill('SIGSTOP');
  await watch.event('BLOCK_JOB_READY');
  await syncsMore();
  t.match(await watch.execute('query-block-jobs'), [{ status: /^ready$/ }], 'it waits for leave to switch');
  for (const other of [second, desk]) await other.kill('SIGCONT');
  await restsIn('nvme');
  await hasRecords(t, await acknowledged());
});

await t.test('n3xd is killed between the pivot and its record, and then the power fails', async (t) => {
  const to = await until('n3xd is caught', SLOW_MS, async () => {
    using watch = await monitor();
    const pool: Pool = (await volume()).pool === 'hdd' ? 'nvme' : 'hdd';
    await ok(desk, `volume move db/data --pool ${pool}`);
    await watch.event('BLOCK_JOB_COMPLETED');
    await host.kill('SIGKILL');
    if ((await volume()).poolMove?.step === 'switch') return pool;
    await host.start();
    await restsIn(pool);
    return false;
  });
  await syncsMore();
  const { pid } = (await desk.vm('db')).status;
  await powerOff();
  const least = await acknowledged();
  t.not((await volume()).pool, to, 'the log still names the old pool');
  for (const disk of Object.values(disks)) await disk.powerOn();
  await host.start();
  await restsIn(to);
  await until('the guest is back', SLOW_MS, async () => ((await desk.vm('db')).status.pid ?? pid) !== pid);
  await hasRecords(t, least);
  await startWriter();
});

await t.test('backups and a live migration find the disk at its new place', async (t) => {
  const key = await keyFile(cluster.directory);
  await ok(desk, `backup target create vault ${join(cluster.directory, 'vault')} --key-file ${key}`);
  await ok(desk, 'volume move db/data --pool hdd --wait');
  await ok(desk, 'backup create db');
  // The record of the changes since that backup ends with the image.
  for (const pool of ['nvme', 'hdd']) {
    await syncsMore();
    await ok(desk, `volume move db/data --pool ${pool} --wait`);
  }
  const saved = await acknowledged();
  await ok(desk, 'backup create db');
  await ok(desk, 'volume move db/data --pool nvme --wait');
  await restsIn('nvme');
  const least = await acknowledged();
  await ok(desk, 'vm migrate db --to n2 --live --wait');
  await hasRecords(t, least);
  await ok(desk, 'backup restore db --in-place --yes');
  await hasRecords(t, saved);
});

await t.test('a stopped VM rolls back to a snapshot in the pool that it has left', async (t) => {
  await ok(desk, 'vm stop db --force --wait');
  await ok(desk, 'vm rollback db before --wait');
  await ok(desk, 'vm start db --wait');
  t.equal((await volume()).pool, 'nvme');
  await hasRecords(t, 5);
});
