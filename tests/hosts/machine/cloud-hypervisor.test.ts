/**
 * A guest of the real cloud-hypervisor, with an image on ext4 and a share, syncs numbered records to both. It lives through
 * backups, replicas, a reboot, a restore, a move between pools, a full pool, the end of its storage daemon, a power cut and a failover.
 */
import { globSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ByteRange } from '@n3x/agent/drivers/storage/pools/pool-driver';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import type { BackupJob } from '@n3x/core/model/backup/backup-job';
import t, { type Test } from 'tap';
import { outputOf, run } from '../../e2e/cluster.ts';
import { Scene, SECOND } from './cloud-hypervisor/scene.ts';
import { LAST_RECORD, type Records, Writer } from './cloud-hypervisor/writer.ts';
import { SLOW_MS } from './kvm/shell.ts';

const MIB = 1_048_576;
/** The guest writes so much once. A copy that reads only changes leaves it out. */
const OLD_MIB = 32;
const HOME = '/var/lib/microvms/web';
const DAEMON = `$(cat ${HOME}/n3x-served.pid)`;
const READY = '--feature kvm --ready console:n3x-guest-ready --ready-timeout 10m';
const timeout = 3 * SLOW_MS;
t.setTimeout(6 * timeout);

const scene = await Scene.start(t);
let guest: Writer;
let oldSum = '';
let lastBackup = { first: 0, last: 0 };

async function pidOfGuest(): Promise<number | undefined> {
  return (await scene.peer.vm('web')).status.pid;
}

/** Does something that ends the guest's process. Returns what the next boot finds, and what the former had acknowledged. */
async function nextBoot(t: Test, end: () => Promise<unknown>): Promise<Records & { acknowledged: number }> {
  const former = guest;
  const pid = await pidOfGuest();
  await end();
  guest = new Writer(await scene.attach(pid));
  const found = await guest.found();
  t.equal(await guest.shell.ask('md5sum </data/old'), oldSum, 'its old data is whole');
  await guest.write();
  return { ...found, acknowledged: former.acknowledged };
}

async function losesNothing(t: Test, end: () => Promise<unknown>): Promise<void> {
  await guest.advance();
  const { disk, share, acknowledged } = await nextBoot(t, end);
  t.ok(
    Math.min(disk, share) >= acknowledged,
    `it has ${disk} and ${share} records, and had acknowledged ${acknowledged}`,
  );
}

/** The guest writes to its disk first, and may not have acknowledged its last record yet. */
function isOneMoment(t: Test, { disk, share }: Records, first: number, last: number): void {
  t.ok(disk === share || disk === share + 1, `the disk has ${disk} records, and the share ${share}`);
  t.ok(first <= share && disk <= last + 1, `that is from ${first} to ${last}`);
}

/** Does some work, and returns the MiB that the storage daemon has read meanwhile, as Linux counts them. */
async function readMib(work: () => Promise<unknown>): Promise<number> {
  const count = async () => Number(await scene.sh(`sed -n 's/^rchar: //p' /proc/${DAEMON}/io`));
  const before = await count();
  await work();
  return ((await count()) - before) / MIB;
}

async function backUp(t: Test, reads: 'all' | 'changes'): Promise<void> {
  const first = await guest.advance();
  const mib = await readMib(() => scene.ctl('backup create web'));
  lastBackup = { first, last: guest.acknowledged };
  const jobs = await scene.peer.items<BackupJob>(['backup', 'job', 'list']);
  t.comment(jobs.map(({ message }) => message).join('; '));
  t.ok(reads === 'all' ? mib > OLD_MIB : mib < OLD_MIB / 2, `the backup reads ${reads}: ${mib.toFixed(1)} MiB`);
}

/** The content of a replica's image, which may be a layer over its base. */
async function imageIn(folder: string): Promise<Buffer> {
  const [plain] = globSync(`${folder}/*/volume.img`);
  if (plain !== undefined) return await readFile(plain);
  const [layer = ''] = globSync(`${folder}/*/layer.json`);
  const { written, zeros } = JSON.parse(await readFile(layer, 'utf8')) as Record<'written' | 'zeros', ByteRange[]>;
  const image = await readFile(join(layer, '../lower/volume.img'));
  const upper = await readFile(join(layer, '../upper/volume.img'));
  for (const { offset, length } of zeros) image.fill(0, offset, offset + length);
  for (const { offset, length } of written) upper.copy(image, offset, offset, offset + length);
  return image;
}

/** Makes one replica, and checks its files on `peer`. The next one would replace these, so it must not come soon. */
async function replicate(t: Test): Promise<void> {
  const first = await guest.advance();
  const newest = async () => (await scene.peer.vm('web')).replicas?.newest;
  const former = (await newest())?.snapshot;
  await scene.ctl('volume set web/data replicate=1m');
  const { id: snapshot } = await scene.waitFor('it begins', async () => {
    const snapshots = await scene.peer.items<SnapshotView>(['api', 'GET', '/v1/snapshots']);
    return snapshots.find(({ id, purpose, state }) => purpose === 'replica' && state !== 'failed' && id !== former);
  });
  await scene.ctl('volume set web/data replicate=12h');
  await scene.waitFor('peer has it', async () => (await newest())?.snapshot === snapshot);
  const folder = join(scene.peer.stateDirectory, '.volumes/snapshots', snapshot);
  const image = join(scene.peer.directory, 'check.img');
  await writeFile(image, await imageIn(folder));
  const check = `e2fsck -p -E journal_only "$1" >&2
    debugfs -R 'cat records' "$1" | ${LAST_RECORD}
    ${LAST_RECORD} "$0"/*/tree/files/records
    debugfs -R 'cat old' "$1" | md5sum`;
  const [disk, share, sum] = (await outputOf(check, run('sh', ['-ec', check, folder, image]))).split('\n');
  isOneMoment(t, { disk: Number(disk), share: Number(share) }, first, guest.acknowledged);
  t.equal(sum, oldSum, 'the replica has the old data');
}

const STEPS: Readonly<Record<string, (t: Test) => Promise<void>>> = {
  async 'a running guest gets a new disk, which a snapshot includes'(t) {
    const source = '--hypervisor cloud-hypervisor --memory 192M --net none --no-ssh --volume data:128M:/data';
    await scene.ctl(`vm create web ${source} ${READY} --wait`);
    const shell = await scene.attach();
    const pid = await pidOfGuest();
    await scene.ctl('volume create web extra:16M:/extra --wait');
    const mount = 'until [ -b /dev/vdb ]; do sleep 1; done; mkdir /extra; mount /dev/vdb /extra';
    await shell.ask(`${mount} && echo late >/extra/text && umount /extra`);
    await scene.ctl('snapshot create web');
    const images = '/var/lib/microvms/.volumes/snapshots/*/*/volume.img';
    t.equal(await scene.sh(`for image in ${images}; do debugfs -R 'cat text' $image; done`), 'late');
    t.equal(await pidOfGuest(), pid);
    await scene.ctl('vm stop web --force --wait');
    await scene.ctl('vm delete web --yes --wait');
  },

  async 'the guest takes input, and writes through a storage daemon'(t) {
    // The script that replaces Nix does not read the flake.
    await scene.ctl(`vm create web --flake path:/srv#web ${READY} --wait`);
    guest = new Writer(await scene.attach());
    await guest.shell.ask(`dd if=/dev/urandom of=/data/old bs=1M count=${OLD_MIB} conv=fsync`);
    oldSum = await guest.shell.ask('md5sum </data/old');
    await guest.write();
    t.match(await scene.sh(`ls -l /proc/${DAEMON}/fd`), /volume\.img/);
  },

  async 'the second backup reads only changes'(t) {
    await scene.sh('umask 077; echo password >/etc/vault-key');
    await scene.sh('n3xctl backup target create vault /var/lib/vault --key-file /etc/vault-key --timeout 5m');
    await backUp(t, 'all');
    await backUp(t, 'changes');
  },

  async 'a replica is of one moment'(t) {
    await replicate(t);
  },

  async 'after a reboot from inside, replicas and backups still read only changes'(t) {
    await losesNothing(t, () => guest.shell.ask('(sleep 2; reboot -f) & true'));
    await replicate(t);
    await backUp(t, 'changes');
    const received = (await scene.peer.log()).split('\n').filter((line) => line.includes('"copy.received"'));
    const ways = received.map((line) => JSON.parse(line) as { way: string; imageBytes: number; sentBytes: number });
    const [first, ...later] = ways.filter(({ imageBytes }) => imageBytes > OLD_MIB * MIB);
    t.comment(later.map(({ sentBytes }) => sentBytes).join(' '));
    t.equal(first?.way, 'full');
    t.same([...new Set(later.map(({ way }) => way))], ['changes']);
    await scene.ctl('volume set web/data replicate=off');
  },

  async 'that backup is of one moment'(t) {
    const restore = () => scene.sh('n3xctl backup restore web --in-place --timeout 10m');
    isOneMoment(t, await nextBoot(t, restore), lastBackup.first, lastBackup.last);
  },

  async 'its image moves to another pool while it writes'(t) {
    const pid = await pidOfGuest();
    await scene.ctl('volume move web/data --pool second --wait');
    await guest.advance();
    t.match(await scene.sh(`ls -l /proc/${DAEMON}/fd`), `${SECOND}/pool/`);
    t.equal(await pidOfGuest(), pid);
  },

  async 'a nearly full pool pauses it, and it goes on afterwards'(t) {
    await scene.sh(`cd ${SECOND}; fallocate -l $(($(df -B 1 --output=avail . | tail -n 1) - ${8 * MIB})) filler`);
    await scene.shows('vm show web', /IoError: the guest is paused/);
    t.match(await scene.sh(`curl -s --unix-socket ${HOME}/web.sock http://localhost/api/v1/vm.info`), /"Paused"/);
    await scene.sh(`rm ${SECOND}/filler; sync`);
    await guest.advance();
    const last = await guest.stop();
    t.same(await guest.found(), { disk: last, share: last });
    t.notMatch(await guest.shell.ask('dmesg | tail'), /I\/O error/);
    await guest.write();
  },

  async 'it comes back when its storage daemon is killed'(t) {
    await losesNothing(t, () => scene.sh(`kill -KILL ${DAEMON}`));
    t.match(await scene.ctl('events --kind vm --name web'), /Crashed: .*storage daemon/);
  },

  async 'a power cut of its host loses no synced record'(t) {
    await losesNothing(t, () => scene.n1.crash().then(() => scene.n1.boot()));
  },

  async 'it fails over to its replica when its host is lost'(t) {
    await scene.lab.host('n2').boot();
    await scene.join('n2');
    const first = await guest.advance();
    await scene.ctl('vm update web --max-loss 1h');
    await scene.ctl('volume set web/data replicate=30m');
    await scene.waitFor('n2 has a replica', async () => {
      return (await scene.peer.vm('web')).replicas?.newest?.hosts.includes('n2');
    });
    const last = guest.acknowledged;
    const found = await nextBoot(t, () => scene.n1.crash());
    t.equal((await scene.peer.vm('web')).hostName, 'n2');
    isOneMoment(t, found, first, last);
    t.match(await scene.sh(`ls -l /proc/${DAEMON}/fd`, 'n2'), /volume\.img/);
  },
};

// Each step builds on those before it.
for (const [name, step] of Object.entries(STEPS)) {
  await t.test(name, { timeout }, step);
  if (!t.passing()) break;
}
