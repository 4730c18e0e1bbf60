/** Backups and exports of a guest that writes without a rest, in a pool on ext4. */
import { copyFile, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Qmp } from '@n3x/agent/drivers/qmp/qmp';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import t, { type Test } from 'tap';
import { loopDisk, tool } from '../compliance/pools/loop-disk.ts';
import { consoleOf, ctl, GUEST_FLAGS, items, keyFile, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, until } from './cluster.ts';

const disk = await loopDisk('ext4', 1024);
const cluster = await Cluster.create(1, 'linux');
t.teardown(async () => {
  await cluster.destroy();
  await disk.remove();
});
const host = cluster.host(0);
const file = join(cluster.directory, 'db.tar');

const prints = (name: string, pattern: RegExp) =>
  until(`${name} prints ${pattern}`, SLOW_MS, async () => pattern.test(await consoleOf(host, name)));
const snapshot = async (name: string) =>
  (await items<SnapshotView>(host, 'volume snapshot list')).find((one) => one.name === name);

/** Checks that the volumes of a VM are sound and of one moment. The guest writes each number to `one` first. */
async function isOneMoment(t: Test, vm: string, ...folder: string[]): Promise<void> {
  const volumes = await items<{ uid: string; name: string; vm: string | null }>(host, 'volume list');
  const counts: number[] = [];
  for (const name of ['one', 'two']) {
    const uid = volumes.find((volume) => volume.name === name && volume.vm === vm)?.uid ?? '';
    const copy = join(cluster.directory, 'check.img');
    await copyFile(join(disk.path, ...folder, uid, 'volume.img'), copy);
    await tool('e2fsck', '-p', '-E', 'journal_only', copy);
    await tool('e2fsck', '-fn', copy);
    counts.push(Number(await tool('debugfs', '-R', 'cat count', copy)));
    await rm(copy);
  }
  const [one = 0, two = 0] = counts;
  t.ok(two > 0 && (one === two || one === two + 1), `${vm} has the numbers ${one} and ${two}`);
}

t.test('a running VM is backed up and exported', async (t) => {
  await host.configure(`[[pools]]\nname = "default"\npath = "${disk.path}"\nreserve = "64M"`);
  await cluster.form();
  const module = join(cluster.directory, 'writer.nix');
  await writeFile(
    module,
    `{ microvm.kernelParams = [ "tiny.write" "tiny.agent" ];
     microvm.qemu.extraArgs = [ "-qmp" "unix:watch.sock,server=on,wait=off" ]; }`,
  );
  const volumes = '--volume one:16M:/one --volume two:16M:/two';
  await ok(host, `vm create db ${GUEST_FLAGS} --memory 192M --module ${module} ${volumes}`);
  const key = await keyFile(cluster.directory);
  await ok(host, `backup target create vault ${join(cluster.directory, 'repository')} --key-file ${key}`);
  await prints('db', /writes to its volumes/);
  t.match(await ok(host, 'backup create db'), /db is in vault/);
  await ok(host, `vm export db ${file}`);
  await until('only the base of the next backup is left', SLOW_MS, async () => {
    return (await items<SnapshotView>(host, 'volume snapshot list --all')).map(({ state }) => state).join() === 'ended';
  });
  t.notMatch((await readdir(join(disk.path, 'snapshots'), { recursive: true })).join(), /volume\.img/);
  t.match(await ctl(host, 'volume set db/one snapshots=1h'), { code: 7, stderr: /schedule backups/ });
});

t.test('a quiesced copy needs no replay of the journal', async (t) => {
  await prints('db', /starts qemu-ga/);
  // On a busy machine the guest may miss its deadline.
  const { id } = await until('the guest freezes', SLOW_MS, async () => {
    await ok(host, 'vm snapshot db quiet');
    const found = await snapshot('quiet');
    if (found?.consistency === 'quiesced') return found;
    await ok(host, 'volume snapshot delete db/one quiet');
    return false;
  });
  const folder = join(disk.path, 'snapshots', id);
  for (const uid of (await readdir(folder)).filter((name) => name.startsWith('v'))) {
    t.notMatch(await tool('dumpe2fs', '-h', join(folder, uid, 'volume.img')), /needs_recovery/);
  }
  await isOneMoment(t, 'db', 'snapshots', id);
});

t.test('a killed n3xd leaves no view, and the next one takes the snapshot', async (t) => {
  const watch = await Qmp.open({ path: join(host.stateDirectory, 'db/watch.sock'), pid: process.pid }, SLOW_MS);
  t.teardown(() => watch.close());
  const nodes = async () => JSON.stringify(await watch.execute('query-named-block-nodes', { flat: true }));
  let name = '';
  await until('n3xd is caught in a copy', SLOW_MS, async () => {
    name = `${name}x`;
    const asked = ctl(host, `vm snapshot db ${name} --no-wait`);
    while ((await watch.event('JOB_STATUS_CHANGE')).data.status !== 'created');
    await host.kill('SIGSTOP');
    const isCaught = /"node-name":"n3x-view/.test(await nodes());
    await host.kill(isCaught ? 'SIGKILL' : 'SIGCONT');
    await asked;
    return isCaught;
  });
  await host.start();
  await until('the snapshot is taken again', SLOW_MS, async () => (await snapshot(name))?.state === 'ready');
  await isOneMoment(t, 'db', 'snapshots', (await snapshot(name))?.id ?? '');
  t.notMatch(await nodes(), /"node-name":"n3x-/);
});

t.test('the backup and the export restore, and the guest finds its data', async (t) => {
  await ok(host, 'vm delete db --wait');
  await ok(host, 'backup restore db --as restored --no-start');
  await ok(host, `vm import ${file} --as imported --no-start`);
  for (const name of ['restored', 'imported']) await isOneMoment(t, name);
  await ok(host, 'vm start restored');
  await t.resolves(prints('restored', /mounted \/two .* boot 2 of this volume/));
});
