/** A guest with its own image and share keeps both, from its adoption to its release. With real systemd, QEMU and virtiofsd. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { loopDisk } from '../../compliance/pools/loop-disk.ts';
import { until } from '../../e2e/until.ts';
import { bootsOn, createMicrovm, ctl, DIRECTORY, pidOn, STEP_MS, sh, startLab, untilRunning } from './wiki.ts';

// Replicas need a pool with instant snapshots.
const disk = await loopDisk('xfs', 131_072);
const directory = join(disk.path, 'lab');
const nas = { '/srv/nas': join(disk.path, 'nas') };
for (const folder of [directory, nas['/srv/nas']]) await mkdir(folder);
const lab = await startLab({ directory, folders: { n1: nas, n2: nas, n3: nas } });
t.teardown(() => lab.destroy().finally(() => disk.remove()));
const n1 = lab.host('n1');
const hostOfWiki = async () => lab.host((await untilRunning(n1)).hostName ?? '');

await t.test('it runs without n3x', async (t) => {
  await createMicrovm(n1);
  t.has(await bootsOn(n1), { image: 1, share: 1 });
});

await t.test('it is adopted at its login prompt, without a restart', async (t) => {
  const pid = await pidOn(n1);
  await ctl(n1, 'vm adopt wiki --host n1');
  t.match(await sh(n1, `cat ${DIRECTORY}/n3x.json`), /"readySeen": true/, 'it needs no proof of its boot');
  t.equal((await untilRunning(n1)).status.pid, pid);
  t.has(await bootsOn(n1), { image: 1, share: 1 });
});

await t.test('n3x restarts it with its data', async (t) => {
  await ctl(n1, 'vm restart wiki --wait');
  t.has(await bootsOn(n1), { image: 2, share: 2 });
  t.equal((await untilRunning(n1)).status.killed, undefined, 'the guest has shut down in order');
});

await t.test('its data keeps it on its host, until that is in volumes', async (t) => {
  t.match(
    await ctl(n1, 'vm show wiki'),
    /Image var.img.*only on n1.*\n.*Share persist.*only on n1.*\nAdvice.*volume adopt wiki/,
  );
  t.match(await n1.ctl(['vm', 'migrate', 'wiki', '--to', 'n2']), { code: 7, stderr: /volume adopt wiki/ });
  const inodes = () => sh(n1, `cd ${DIRECTORY}; stat -c %i var.img persist persist/boots`);
  const before = await inodes();
  await ctl(n1, 'volume adopt wiki var.img persist');
  t.has(await bootsOn(n1), { image: 2, share: 2 }, 'the guest runs on');
  t.equal(await inodes(), before, 'nothing was copied');
  t.match(await ctl(n1, 'volume adopt wiki'), /unchanged/);
});

await t.test('it is backed up while it runs, and drained with its data', async (t) => {
  await sh(n1, 'umask 077; echo a-key-for-the-test-of-wiki >/srv/nas/key');
  await ctl(n1, 'backup target create vault /srv/nas/vault --key-file /srv/nas/key');
  await ctl(n1, 'backup create wiki');
  await ctl(n1, 'vm update wiki --max-loss 5m --wait');
  t.has(await bootsOn(n1), { image: 2, share: 2 }, 'its failover needs no restart');
  await ctl(n1, 'vm restart wiki --wait');
  t.has(await bootsOn(n1), { image: 3, share: 3 });
  await ctl(n1, 'host drain n1');
  const host = await hostOfWiki();
  t.not(host.name, 'n1');
  t.has(await bootsOn(host), { image: 4, share: 4 });
  t.notMatch(await sh(n1, 'findmnt --list; ls /var/lib/microvms'), /wiki/);
});

await t.test('it fails over with its data', async (t) => {
  const lost = await hostOfWiki();
  const bootedMs = Date.now();
  await ctl(n1, 'volume set wiki/var replicate=10s');
  await untilRunning(n1, ({ replicas }) => (replicas?.newest?.atMs ?? 0) > bootedMs);
  await ctl(n1, 'cluster set replica-wait=0');
  await lost.crash();
  await untilRunning(n1, ({ hostName }) => hostName !== lost.name);
  t.has(await bootsOn(await hostOfWiki()), { image: 5, share: 5 });
  await lost.boot();
  await until(
    'the old host has removed it',
    STEP_MS,
    async () => !(await sh(lost, 'ls /var/lib/microvms')).includes('wiki'),
  );
});

await t.test('it is restored in place, and after its deletion', async (t) => {
  await ctl(n1, 'backup restore wiki --in-place --yes');
  t.has(await bootsOn(await hostOfWiki()), { image: 3, share: 3 });
  await ctl(n1, 'vm delete wiki --yes --wait');
  await ctl(n1, 'backup restore wiki');
  t.has(await bootsOn(await hostOfWiki()), { image: 3, share: 3 });
});

await t.test('after its release, systemd restarts it with its data in plain files', async (t) => {
  const host = await hostOfWiki();
  await ctl(n1, 'vm release wiki --yes');
  t.has(await bootsOn(host), { image: 4, share: 4 });
  t.equal(
    await sh(host, `cd ${DIRECTORY}; ! mountpoint -q persist && stat -c %F var.img && ls -A persist`),
    'regular file\nboots\n',
  );
  await sh(host, 'systemctl restart microvm@wiki');
  t.has(await bootsOn(host), { image: 5, share: 5 });
});
