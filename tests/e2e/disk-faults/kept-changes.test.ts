/** After a stop, a reboot or a move of its VM, a backup and a replica read only what has changed. */
import { readdir } from 'node:fs/promises';
import t from 'tap';
import { keyFile } from '../backup-tools.ts';
import { type Host, until } from '../cluster.ts';
import { commandOf, processesIn } from '../processes.ts';
import { backUp, Disk, SIZE_MIB } from './known-disk.ts';
import { PATIENCE_MS, Scene } from './scene.ts';

t.setTimeout(20 * PATIENCE_MS);

for (const type of ['ext4', 'xfs']) {
  await t.test(type, async (t) => {
    const scene = await Scene.start(t, type);
    const { cluster } = scene;
    const disk = new Disk(scene);
    await scene.create('db', SIZE_MIB, '--failover stay');
    await disk.fill(cluster.host(0));
    await scene.ctl('volume set db/data replicate=5s');
    await scene.ctl(
      `backup target create vault ${cluster.directory}/vault --key-file ${await keyFile(cluster.directory)}`,
    );
    await backUp(scene);
    const replicated = async (): Promise<void> => {
      const sinceMs = Date.now();
      await scene.vmWhen('db', 'has a replica', ({ replicas }) => (replicas?.newest?.atMs ?? 0) > sinceMs);
    };
    const ways = async (): Promise<string[]> => {
      const logs = await Promise.all([0, 1].map((at) => cluster.host(at).log()));
      const copies = logs.flatMap((log) => log.split('\n').filter((line) => line.includes('copy.received')));
      return copies.map((line) => JSON.parse(line).way).filter((way) => way !== 'changes');
    };
    const reboot = async (host: Host, meanwhile?: () => Promise<unknown>): Promise<void> => {
      const { pid } = (await cluster.host(2).vm('db')).status;
      await meanwhile?.();
      using monitor = await scene.monitor(host, 'db');
      await monitor.runMonitorLine('system_reset').catch(() => undefined);
      await until('QEMU has ended', PATIENCE_MS, async () => (await commandOf(pid ?? 0)) === '');
      if (meanwhile !== undefined) await host.start();
      await scene.vmWhen('db', 'restarts', (vm) => vm.phase === 'running' && vm.status.pid !== pid);
    };
    const events: Record<string, (host: Host) => Promise<unknown>> = {
      'a restart': () => scene.ctl('vm restart db --wait'),
      'a reboot': reboot,
      'a reboot without n3xd': (host) => reboot(host, () => host.kill('SIGKILL')),
      'a live migration': () => scene.ctl('vm migrate db --to n2 --live --wait'),
      'a reboot after that': reboot,
      'the way back': () => scene.ctl('vm migrate db --to n1 --live --wait'),
      'an offline migration': () => scene.ctl('vm migrate db --to n2 --cold --wait'),
    };
    for (const [at, [name, happen]] of Object.entries(events).entries()) {
      await replicated();
      const before = await ways();
      const host = await scene.settled('db');
      await disk.write(host, [at], 10 + at);
      await happen(host);
      await disk.write(await scene.settled('db'), [9_000 + at], 20 + at);
      t.equal(await backUp(scene), 8, `after ${name}, the backup reads two chunks`);
      await replicated();
      // An offline migration compares all data while the VM still runs.
      const compared = name === 'an offline migration' ? 1 : 0;
      t.ok((await ways()).length - before.length <= compared, `and no copy compares all data: ${await ways()}`);
    }
    const rounds = async () => (await cluster.host(0).log()).split('copy.received').length;
    const soFar = await rounds();
    for (const _ of [1, 2]) await replicated();
    t.equal(await rounds(), soFar, 'without writes, the replica is renewed without a copy');
    await disk.write(await scene.settled('db'), [100], 99);
    await replicated();
    t.equal(await rounds(), soFar + 1, 'and a write ends that');
    t.ok(await disk.isOn(await scene.settled('db')));
    await backUp(scene);
    await scene.ctl('backup restore db --as copy --to n1');
    t.ok(await disk.isOn(await scene.settled('copy'), 'copy'), 'the last backup has every byte');
    for (const name of ['db', 'copy']) await scene.ctl(`vm delete ${name} --yes --wait`);
    for (const host of cluster.hosts.slice(0, 2))
      t.same(
        [
          (await readdir(host.stateDirectory)).filter((name) => !/^\.(?:sources|volumes)$/.test(name)),
          processesIn(host.stateDirectory),
        ],
        [[], []],
        'nothing is left',
      );
  });
}
