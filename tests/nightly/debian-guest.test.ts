/** A real Debian with cloud-init stays the same machine through a move, a failover and a restore, under systemd. */
import { copyFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { loopDisk } from '../compliance/pools/loop-disk.ts';
import { debianImage } from '../debian/image.ts';
import { until } from '../e2e/until.ts';
import { Lab } from '../hosts/lab.ts';

const timeoutMs = 20 * 60_000;
const VARIABLE = '/sys/firmware/efi/efivars/Mine-12345678-1234-1234-1234-123456789abc';
const HASH = `$6$salt$${'a'.repeat(86)}`;
const FACTS = `cat /etc/ssh/ssh_host_ed25519_key.pub /sys/class/dmi/id/product_uuid /runs /data/note /run/n3x/secrets/word
tail -c 4 ${VARIABLE}; tpm2_nvread -C o -s 3 1`;

t.setTimeout(6 * timeoutMs);
const image = await debianImage();
const disk = await loopDisk('xfs', 24_576);
await mkdir(join(disk.path, 'lab'));
const lab = await Lab.start({ directory: join(disk.path, 'lab') });
t.teardown(() => lab.destroy().finally(() => disk.remove()));
await lab.form();
const n1 = lab.host('n1');
const ctl = (line: string) => n1.must(['n3xctl', ...line.split(' '), '--timeout', '20m'], { timeoutMs });
const inside = (script: string, vm = 'deb') =>
  n1.must(['n3xctl', 'vm', 'exec', vm, '-i', '/srv/key', '--timeout', '20m', '--', 'sh', '-ec', script], {
    timeoutMs,
  });
const vmWhen = (what: string, fits: (vm: VmView) => boolean) =>
  until(what, timeoutMs, async () => fits(await n1.ask<VmView>('/v1/vms/deb')));
let facts = '';

await t.test('it goes from an image to a login, and its root fills the disk', async (t) => {
  await n1.write({ 'srv/init.yaml': '#cloud-config\nruncmd: ["echo ran >>/runs"]\n' });
  await copyFile(image, join(lab.place.directory, 'n1/srv/debian.raw'));
  await n1.must(['sh', '-ec', 'ssh-keygen -q -t ed25519 -N "" -f /srv/key; echo sesame | n3xctl secret set word']);
  await ctl('network create lan --ipv4 10.88.0.0/24 --vxlan auto');
  await ctl('cluster set lease-ttl=20s');
  const guest = '--image /srv/debian.raw --disk 2G --tpm --volume data:32M:/data --net network=lan';
  const seed = `--user-data /srv/init.yaml --ssh-key /srv/key.pub --secret word --password-hash ${HASH}`;
  await ctl(
    `vm create deb ${guest} ${seed} --max-loss 1h --ready console:login: --ready-timeout 20m --stop-timeout 10m --wait`,
  );
  await inside(`until [ -e /run/cloud-init/result.json ]; do sleep 2; done
    printf '\\7\\0\\0\\0uefi' >${VARIABLE}; tpm2_nvdefine -C o -s 3 1; printf tpm | tpm2_nvwrite -C o -i - 1
    mountpoint /data; echo noted >/data/note; sync`);
  t.match(
    await inside('hostname; df -h --output=size /; ip address show eth0'),
    /^deb\n.*2\.0G.*mtu 14\d\d.*10\.88\.0\./s,
  );
  t.match(await inside('getent shadow root'), `root:${HASH}:`);
  facts = await inside(FACTS);
  t.match(facts, /\nran\nnoted\nsesame\n?uefitpm$/);
  t.match(await ctl('vm snapshot deb quiet --quiesce'), /had frozen/);
});

await t.test('it moves, and fails over from its replica', async (t) => {
  const to = (await n1.ask<VmView>('/v1/vms/deb')).hostName === 'n2' ? 'n3' : 'n2';
  await ctl(`vm migrate deb --cold --to ${to} --wait`);
  t.equal(await inside(FACTS), facts);
  const sinceMs = Date.now();
  await ctl('volume set deb/root replicate=30s');
  await vmWhen('it has a replica', ({ replicas }) => (replicas?.newest?.atMs ?? 0) > sinceMs);
  await lab.host(to).crash();
  await vmWhen('it runs elsewhere', ({ hostName, phase }) => hostName !== to && phase === 'running');
  t.equal(await inside(FACTS), facts);
  t.same(lab.watch.violations, []);
});

await t.test('it is restored under another name, with another address', async (t) => {
  const home = lab.host((await n1.ask<VmView>('/v1/vms/deb')).hostName ?? '');
  const there = (line: string) => home.must(['n3xctl', ...line.split(' '), '--timeout', '20m'], { timeoutMs });
  await home.must(['sh', '-c', 'umask 077; echo password >/srv/vault']);
  await there('backup target create vault /var/lib/vault --key-file /srv/vault');
  await there('backup create deb');
  await ctl('vm stop deb --wait');
  await there(`backup restore deb --as twin --to ${home.name}`);
  t.equal(await inside(FACTS, 'twin'), facts);
});
