/** A share that release 0.5.0 has put into an ext4 image becomes a folder with the same files. Needs root. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DataHost } from '@n3x/agent/drivers/storage/declared/test-host';
import { SHARE } from '@n3x/agent/drivers/storage/declared/test-wiki';
import { describeFolder } from '@n3x/agent/drivers/storage/folders/test-describe';
import t, { type Test } from 'tap';

t.setTimeout(600_000);

const FIXTURE = join(import.meta.dirname, '../5c191af5/share.tgz');
/** The volume as the cluster knows it until all hosts are upgraded. */
const OLD = { ...SHARE, fsType: 'share' } as const;
/** As share.sh of that release has mounted it. */
const OPTIONS = 'nodev,nosuid,discard,errors=remount-ro,data_err=abort,loop';

async function released(t: Test) {
  const host = await DataHost.create(t, { vms: 'ext4' });
  host.sh(`rm -r state/wiki; tar -xzf ${FIXTURE}; sync -f .`, join(host.root, 'vms'));
  const folder = join(host.directory, 'persist');
  const image = join(host.pool, SHARE.uid, 'volume.img');
  return {
    host,
    files: readFileSync(join(host.root, 'vms/files.txt'), 'utf8'),
    found: () => describeFolder(folder),
    mount: () => host.sh(`mkdir -p persist; mount -t ext4 -o ${OPTIONS} ${image} persist`),
    /** Whether the volume has its image, and whether something is mounted at the folder. */
    remains: () => host.sh(`[ ! -e ${image} ] || echo image; ! mountpoint -q persist || echo mount`),
  };
}

for (const volume of [OLD, SHARE]) {
  await t.test(`it is a folder after its next start as a ${volume.fsType}`, async (t) => {
    const { host, files, found, remains } = await released(t);
    t.equal((await host.store.find(volume))?.stamp.fsType, 'share');
    await host.start([volume]);
    t.same([found(), remains(), (await host.store.find(volume))?.stamp.fsType], [files, '', 'folder']);
    await host.stop();
    await host.start([volume]);
    t.equal(found(), files);
  });
}

await t.test('while its guest has it mounted, it counts as a folder, and has snapshots', async (t) => {
  const { host, found, mount, remains } = await released(t);
  mount();
  host.sh('echo newest >persist/db/log');
  const files = found();
  t.equal((await host.store.find(SHARE))?.fsType, 'folder');
  await t.rejects(host.host.snapshot({ type: 'take', id: 's8', volumes: [OLD] }), { message: /upgrade n3x on all/ });
  await host.host.snapshot({ type: 'take', id: 's8', volumes: [SHARE] });
  t.equal(remains(), 'image\nmount');
  t.equal(describeFolder(join(host.pool, 'snapshots/s8', SHARE.uid, 'tree/files')), files);
  await host.stop();
  t.equal(remains(), 'image');
  await host.start([SHARE]);
  t.same([found(), remains()], [files, '']);
});

await t.test('it may still be mounted at the start, or have lost its power', async (t) => {
  for (const isCut of [false, true]) {
    const { host, found, mount, remains } = await released(t);
    mount();
    host.sh('echo newest >persist/db/log; sync persist/db/log');
    const files = found();
    if (isCut) host.sh("xfs_io -x -c 'shutdown -f' persist; umount persist");
    await host.start([SHARE]);
    t.same([found(), remains()], [files, '']);
  }
});

await t.test('a power cut or a full pool during its unpacking loses nothing', async (t) => {
  const { host, files, found, remains } = await released(t);
  host.sh('fallocate -l $(($(stat -f -c "%a * %S" .) - 8000000)) ../filler');
  await t.rejects(host.start([SHARE]), { reason: 'DiskFull', message: /^the share persist, which becomes a folder/ });
  host.sh('rm ../filler; sync -f .');
  for (const program of ['cp', 'sync', 'du']) {
    await t.test(`before ${program}`, async (t) => {
      host.precede(t, program, host.powerCut(true));
      await t.rejects(host.start([SHARE]));
    });
    await host.boot();
  }
  await host.start([SHARE]);
  t.same([found(), remains()], [files, '']);
});

for (const volume of [OLD, SHARE]) {
  for (const flags of [{}, { mayUseUp: true }] as const) {
    await t.test(`its snapshot is restored as a ${volume.fsType}, with ${JSON.stringify(flags)}`, async (t) => {
      const { host, files, found } = await released(t);
      const snapshot = () => host.sh(`sha256sum <${host.pool}/snapshots/s7/${SHARE.uid}/volume.img`);
      const before = snapshot();
      const restored = { ...volume, uid: 'v9-0' };
      await host.host.volume({ type: 'restore', volume: restored, from: { snapshot: 's7', uid: OLD.uid }, ...flags });
      await host.start([restored]);
      t.same([found(), snapshot()], [files, before]);
    });
  }
}

await t.test('it is released as a plain folder', async (t) => {
  const { host, files, found } = await released(t);
  await host.release(OLD);
  await host.store.remove(OLD);
  await host.start([]);
  t.same([found(), host.sh(`ls -A ${host.pool}`)], [files, 'snapshots']);
});
