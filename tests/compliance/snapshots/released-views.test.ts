/** A guest may still have a view from before an upgrade. Release 0.5.0 made it with a job, and exported it read-only. */
import { chmod, chown, mkdir, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { processIdentity } from '@n3x/agent/base/process-identity';
import { nbdServerId } from '@n3x/agent/drivers/guests/disk-bitmaps';
import { findRawDisk } from '@n3x/agent/drivers/guests/guest-disks';
import { withControl } from '@n3x/agent/drivers/guests/guest-pause';
import { VolumeView } from '@n3x/agent/drivers/storage/snapshots/volume-view';
import t from 'tap';
import { loopDisk } from '../pools/loop-disk.ts';
import { NOBODY, ViewHosts } from './view-hosts.ts';

t.setTimeout(10 * 60_000);
const disk = await loopDisk('ext4', 400, '-b', '4096');
t.teardown(() => disk.remove());
await chmod(dirname(disk.path), 0o755);

await t.test('it can be read to its end, and new views follow it', async (t) => {
  const hosts = await ViewHosts.create(t, disk.path, disk.path);
  const guest = await hosts.start();
  await guest.write(0, 0, 4_096, 1);
  const { node, bytes = 0 } =
    (await withControl(guest, (control) => findRawDisk(control, guest, hosts.image(0)))) ?? {};
  const name = 'n3x-view-0123456789ab';
  const directory = join(hosts.paths[0], 'old');
  const filename = join(directory, 'saved');
  await mkdir(directory);
  await writeFile(filename, '');
  await truncate(filename, bytes);
  await chown(filename, NOBODY, NOBODY);
  await guest.ask('blockdev-add', { driver: 'file', 'node-name': `${name}-file`, filename });
  const job = {
    'job-id': name,
    device: node,
    target: `${name}-file`,
    'filter-node-name': `${name}-filter`,
    sync: 'none',
  };
  const actions = [
    { type: 'blockdev-backup', data: job },
    { type: 'block-dirty-bitmap-add', data: { node, name, granularity: 4_096 } },
  ];
  await guest.ask('transaction', { actions });
  await guest.ask('blockdev-add', {
    driver: 'snapshot-access',
    'node-name': name,
    file: `${name}-filter`,
    'read-only': true,
  });
  await guest.ask('nbd-server-start', { addr: { type: 'unix', data: { path: 'views.sock' } } });
  await guest.ask('block-export-add', { type: 'nbd', id: name, 'node-name': name, name, writable: false });
  const { pid } = guest;
  const qemu = {
    vm: 'db',
    pid,
    process: (await processIdentity(pid)) ?? '',
    name,
    node: node ?? '',
    server: await nbdServerId(pid),
  };
  await VolumeView.record({ directory }, { format: 1, volume: dirname(hosts.image(0)), bytes, usedBytes: 0, qemu });
  const view = await VolumeView.in(directory, hosts.source.volumes.store.driver('default'));

  await guest.write(0, 0, 4_096, 2);
  const early = await hosts.source.act({ type: 'take', id: 's1', vm: 'db', volumes: hosts.both, mayStayView: true });
  t.has(early, { ok: false, retriable: true });
  await view?.keepOnly([{ offset: 0, length: 4_096 }]);
  const first = Buffer.alloc(1);
  {
    await using reader = await view?.open();
    await reader?.read([{ offset: 0, length: 1 }], first);
  }
  t.equal(first[0], 1);

  await view?.remove();
  await hosts.take('s1');
  await guest.write(0, 0, 4_096, 3);
  t.equal((await hosts.source.read('s1', 'v1-0'))[0], 2);
  await hosts.source.must({ type: 'drop', id: 's1' });
  const left = await Promise.all(['query-named-block-nodes', 'query-jobs'].map((one) => guest.ask(one)));
  t.notMatch(JSON.stringify(left), /n3x-(?:view|slot)/);
});
