/** Replicas and backups of a running VM whose disk is fragmented or on ext4, while n3xd, the guest and whole hosts crash. */
import { signalProcess } from '@n3x/agent/base/exec';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import * as fc from 'fast-check';
import t, { type Test } from 'tap';
import { keyFile } from '../backup-tools.ts';
import { type Host, until } from '../cluster.ts';
import { BLOCK, backUp, Disk, SIZE_MIB } from './known-disk.ts';
import { MIB, PATIENCE_MS, Scene } from './scene.ts';

t.setTimeout(20 * PATIENCE_MS);

async function restartDaemon(host: Host): Promise<void> {
  await host.kill('SIGKILL');
  await host.start();
}

async function killGuest(scene: Scene): Promise<void> {
  const { status } = await scene.cluster.host(2).vm('db');
  signalProcess(status.pid ?? 0, 'SIGKILL');
  await scene.vmWhen('db', 'restarts', (vm) => vm.phase === 'running' && vm.status.pid !== status.pid);
}

/** The lines of a host's log about copies of much data. */
async function largeCopies(host: Host): Promise<string[]> {
  const lines = (await host.log()).split('\n');
  return lines.filter((line) => line.includes('copy.received') && JSON.parse(line).sentBytes > 10 * MIB);
}

async function backsUpChanges(t: Test, scene: Scene, disk: Disk): Promise<void> {
  const { cluster } = scene;
  const n1 = cluster.host(0);
  await scene.ctl(
    `backup target create vault ${cluster.directory}/vault --key-file ${await keyFile(cluster.directory)}`,
  );
  t.ok((await backUp(scene)) >= SIZE_MIB);
  await disk.write(n1, [5, 6, 9000], 200);
  await restartDaemon(n1);
  await scene.settled('db');
  t.equal(await backUp(scene), 8, 'the next backup reads the two changed chunks');
  await disk.write(n1, [7], 201);
  await killGuest(scene);
  t.ok((await backUp(scene)) >= SIZE_MIB, 'without a record it reads everything');
  await disk.write(n1, [3000], 202);
  t.equal(await backUp(scene), 4);
  await scene.ctl('backup restore db --as copy --to n2');
  t.ok(await disk.isOn(await scene.settled('copy'), 'copy'));
  await scene.ctl('vm delete copy --yes --wait');
}

await t.test('ext4', async (t) => {
  const scene = await Scene.start(t, 'ext4');
  const n1 = scene.cluster.host(0);
  const disk = new Disk(scene);
  await scene.create('db', SIZE_MIB, '--failover stay');
  await disk.fill(n1);
  const before = await scene.usedBytes(n1);
  await backsUpChanges(t, scene, disk);
  t.ok((await scene.usedBytes(n1)) - before < MIB, 'nothing stays in the pool');
});

await t.test('XFS', async (t) => {
  const scene = await Scene.start(t, 'xfs');
  const { cluster } = scene;
  const n1 = cluster.host(0);
  const n2 = cluster.host(1);
  const disk = new Disk(scene);
  await scene.create('db', SIZE_MIB, '--max-loss 1h');
  await disk.fill(n1);
  await scene.ctl('vm snapshot db young');
  await disk.write(
    n1,
    Array.from({ length: 2_000 }, (_, at) => 8 * at),
    2,
  );
  await scene.ctl('volume set db/data replicate=5s');
  const replicated = async (): Promise<void> => {
    const sinceMs = Date.now();
    await scene.vmWhen('db', 'has a replica', ({ replicas }) => (replicas?.newest?.atMs ?? 0) > sinceMs);
  };
  await replicated();
  await until('the source keeps no replica', PATIENCE_MS, async () => {
    const all = await n2.items<SnapshotView>(['volume', 'snapshot', 'list', '--all']);
    return all.every(({ purpose, hosts }) => purpose !== 'replica' || hosts.every(({ host }) => host === 'n2'));
  });
  await backsUpChanges(t, scene, disk);

  const faults = [
    () => restartDaemon(n1),
    () => restartDaemon(n2),
    () => killGuest(scene),
    () => scene.reboot(n2),
    () => scene.reboot(n1),
  ];
  const writes = await fc.sample(fc.array(fc.nat((SIZE_MIB * MIB) / BLOCK - 1), { minLength: 1 }), {
    numRuns: 2 * faults.length,
  });
  await scene.ctl('cluster set replica-wait=1h');
  for (const [at, fault] of faults.entries()) {
    await disk.write(await scene.settled('db'), writes[2 * at] ?? [], 10 + at);
    await fault();
    await disk.write(await scene.settled('db'), writes[2 * at + 1] ?? [], 20 + at);
    await replicated();
  }
  t.notMatch(await n2.log(), /copy.baseDiffered/);

  await scene.ctl('vm clone db twin --wait');
  await scene.ctl('vm start twin --wait');
  t.ok(await disk.isOn(await scene.settled('twin'), 'twin'), 'a clone has every byte');
  await scene.ctl('vm delete twin --yes --wait');
  await scene.ctl(`volume grow db/data ${SIZE_MIB + 8}M`);
  await replicated();

  await scene.powerOff(n1);
  await scene.reboot(n2);
  await scene.ctl('cluster set replica-wait=1s');
  await scene.vmWhen('db', 'fails over', ({ hostName }) => hostName === 'n2');
  t.ok(await disk.isOn(await scene.settled('db')), 'so has the replica');
  await disk.write(n2, [1], 30);
  const ofTwin = await largeCopies(n1);
  await scene.boot(n1);
  await replicated();
  t.same(await largeCopies(n1), ofTwin, 'the former host gets only the difference');
  await cluster.takesVms();
  await scene.ctl('vm migrate db --to n1 --live --wait');
  t.ok(await disk.isOn(await scene.settled('db')), 'and so has a live migration');
  const before = await largeCopies(n2);
  await replicated();
  t.same(await largeCopies(n2), before, 'also after a migration');
});
