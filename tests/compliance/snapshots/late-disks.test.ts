/** A running guest of cloud-hypervisor gets a new volume, and its copies go on. The storage daemon is real. */
import { chmod, readFile, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { exists } from '@n3x/agent/base/files';
import { cloudDisks } from '@n3x/agent/drivers/guests/guest-disks';
import { StalledGuests } from '@n3x/agent/drivers/vm/probes/stalled-guests';
import { addCloudDisks } from '@n3x/agent/drivers/vm/start/late-disks';
import t, { type Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { loopDisk } from '../pools/loop-disk.ts';
import { keptGuest } from './kept-guests.ts';
import { ViewHosts } from './view-hosts.ts';

t.setTimeout(10 * 60_000);
const disks = { ext4: await loopDisk('ext4', 400, '-b', '4096'), xfs: await loopDisk('xfs', 512) };
t.teardown(() => Promise.all(Object.values(disks).map((disk) => disk.remove())));
for (const { path } of Object.values(disks)) await chmod(dirname(path), 0o755);

/** The guest starts with so many of the two volumes. */
async function started(t: Test, type: keyof typeof disks, count: number) {
  const hosts = await ViewHosts.create(t, disks[type].path, disks[type].path);
  const { store } = hosts.source.volumes;
  const guest = await keptGuest(hosts.paths[0], store, hosts.both.slice(0, count), 'cloud-hypervisor');
  hosts.guest = guest;
  const directory = join(hosts.paths[0], 'vms/db');
  const late = hosts.both.slice(count).map((one, at) => ({ ...one, name: `late${at}` }));
  for (const [at, { name }] of late.entries()) await symlink(hosts.image(count + at), join(directory, `${name}.img`));
  return {
    hosts,
    guest,
    directory,
    add: () => addCloudDisks(store, guest, late),
    take: (id: string) => hosts.take(id, { mayStayView: true, late: late.map(({ uid }) => uid) }),
  };
}

await t.test('on ext4, its storage daemon serves the new disk', async (t) => {
  const { hosts, guest, directory, add, take } = await started(t, 'ext4', 1);
  await take('s1');
  await add();
  await add();
  t.same(await cloudDisks(guest, hosts.image(1)), [{ id: 'n3x-v1-1', isImage: false }]);
  await guest.write(1, 0, 4_096, 7);
  await take('s2');
  await guest.write(1, 0, 4_096, 8);
  t.equal((await hosts.source.read('s2', 'v1-1'))[0], 7);
  await hosts.stop();
  t.ok(await exists(join(directory, 'n3x-served.lost')), 'its keeper says why it has ended the guest');
});

await t.test('without a daemon, the disk waits for the next start, and snapshots go on', async (t) => {
  const { hosts, guest, add, take } = await started(t, 'ext4', 0);
  t.has(await add().catch((error: unknown) => error), { reason: 'RestartNeeded' });
  t.same(await cloudDisks(guest, hosts.image(0)), []);
  await take('s1');
  t.ok((await hosts.source.read('s1', 'v1-0')).equals(await readFile(hosts.image(0))));
});

await t.test('on XFS, the guest opens the image itself', async (t) => {
  const { hosts, guest, add } = await started(t, 'xfs', 1);
  await add();
  await add();
  t.same(await cloudDisks(guest, hosts.image(1)), [{ id: 'n3x-v1-1', isImage: true }]);
});

await t.test('the end of a storage daemon is noticed without its keeper too', async (t) => {
  const { guest, directory } = await started(t, 'ext4', 2);
  const stalled = new StalledGuests(() => undefined);
  const state = () => stalled.ask(guest.pid, undefined, { pause: undefined }).then(() => stalled.runState(guest.pid));
  const daemon = Number(await readFile(join(directory, 'n3x-served.pid'), 'utf8'));
  process.kill(Number(/PPid:\s*(\d+)/.exec(await readFile(`/proc/${daemon}/status`, 'utf8'))?.[1]), 'SIGKILL');
  t.equal(await state(), undefined);
  process.kill(daemon, 'SIGKILL');
  t.equal(await until('it is noticed', 60_000, state), 'disks-lost');
  await guest.shutDown();
});
