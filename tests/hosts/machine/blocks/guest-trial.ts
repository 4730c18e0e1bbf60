/**
 * Guests with KVM live through all that a block pool offers, on two hosts with real n3xd. `db` is from an image and in
 * the pool `default`, and `web` is generated and in `mixed`. Only n1 votes, so n2 can lose its power.
 */
import type { PublicPool, VolumeView } from '@n3x/core/api/volume-routes';
import type { Test } from 'tap';
import { COMMAND_MS, KvmCluster } from '../kvm/cluster.ts';
import { guestImage } from '../kvm/image.ts';
import { KVM_CPU } from '../kvm/nesting.ts';
import { RecordScene } from '../kvm/record-scene.ts';
import { LAYOUTS, type Layout } from './layouts.ts';
import { type BlockType, blockStorage } from './storage.ts';

const MIB = 1_048_576;
const timeout = 2 * COMMAND_MS;
const DEVICE = /-> \/dev\/(?:zd|dm-)\d+$/m;

/** The scene on block pools. */
class Scene extends RecordScene {
  readonly layout: Layout;

  constructor(cluster: KvmCluster, layout: Layout) {
    super(cluster);
    this.layout = layout;
  }

  async poolsWork(): Promise<void> {
    await this.waitFor('all pools work', async () => {
      const pools = await this.list<PublicPool>('/v1/pools');
      const working = pools.filter(
        ({ failure, can }) => failure === undefined && (can?.snapshots ?? 'none') !== 'none',
      );
      return working.length === 4;
    });
  }

  async hasDevice(name: string): Promise<boolean> {
    const { hostName, status } = await this.cluster.vm(name);
    return DEVICE.test(await this.sh(hostName ?? '', `ls -l /proc/${status.pid}/fd`));
  }

  /** Moves the volume `data` of a guest that writes to another pool of its host, and checks it through the same connection. */
  async moveDisk(t: Test, name: string, pool: string): Promise<void> {
    const guest = this.guest(name);
    await guest.advance();
    await this.ctl(`volume move ${name}/data --pool ${pool} --wait`);
    const volume = JSON.parse(await this.ctl(`volume show ${name}/data -o json`)) as VolumeView;
    t.equal(volume.pool, pool);
    // LVM and ZFS remove a device only after QEMU has closed it.
    await this.waitFor('the old image is gone', async () => {
      const images = await this.sh(volume.host ?? '', `find /srv -mindepth 2 -maxdepth 2 -name '*${volume.uid}*'`);
      return images.trim() === `/srv/${pool}/${volume.uid}`;
    });
    await guest.advance();
    const last = await guest.stop();
    t.equal(await guest.found(), last, `${name} has all its records in ${pool}`);
    await guest.write();
  }

  /** Waits until n1 has a replica of `db` from after now. */
  async replicated(): Promise<void> {
    const nowMs = Number(await this.sh('n2', 'date +%s%3N'));
    await this.waitFor('n1 has a new replica', async () => {
      const newest = (await this.cluster.vm('db')).replicas?.newest;
      return newest?.hosts.includes('n1') === true && newest.atMs > nowMs;
    });
  }
}

const STEPS: Readonly<Record<string, (t: Test, scene: Scene) => Promise<void>>> = {
  async 'a guest from an image writes to a device'(t, scene) {
    await scene.ctl(`image create tiny ${(await guestImage(scene.cluster.lab)).outside} --host n2`, 'n2');
    await scene.create('db', '--image tiny --firmware bios --disk 256M');
    t.ok(await scene.hasDevice('db'));
    t.match(await scene.ctl('vm show db -o wide'), /Runs with: +direct I\/O/);
  },

  async 'a clone has the records of its snapshot'(t, scene) {
    const check = await scene.save('vm snapshot db first');
    await scene.ctl('vm clone db twin --snapshot first --host n2');
    check(t, await (await scene.booted('twin', 'n2')).found());
    await scene.ctl('vm delete twin --yes --wait');
  },

  async 'its disk grows while it writes'(t, scene) {
    const db = scene.guest('db');
    await scene.ctl('volume grow db/root 320M');
    const sectors = String((320 * MIB) / 512);
    await t.resolves(scene.waitFor('it sees that', async () => (await db.ask('cat /sys/block/vda/size')) === sectors));
  },

  async 'a restore in place brings back the records of its backup'(t, scene) {
    await scene.sh('n2', 'umask 077; echo password >/etc/vault-key');
    await scene.ctl('backup target create vault /var/lib/vault --key-file /etc/vault-key', 'n2');
    await scene.ctl('backup create db', 'n2');
    // The second one reads only what the pool names as changed.
    const check = await scene.save('backup create db');
    await scene.guest('db').stop();
    await scene.ctl('backup restore db --in-place --no-start', 'n2');
    // For the failover. Only a stopped VM takes this.
    await scene.ctl('vm update db --max-loss 1h');
    await scene.ctl('vm start db --wait');
    const db = await scene.booted('db', 'n2');
    check(t, await db.found());
    await db.write();
  },

  async 'a generated guest writes to a device'(t, scene) {
    await scene.create('web', '--volume name=data,size=64M,mount=/data,pool=mixed');
    t.ok(await scene.hasDevice('web'));
  },

  async 'after a power cut, db goes on from its replica, and web waits for its pool'(t, scene) {
    const { cluster, layout } = scene;
    await scene.ctl('volume set db/root replicate=1m');
    await scene.replicated();
    const replicated = await scene.guest('db').advance();
    await scene.replicated();
    t.match(await scene.sh('n1', 'journalctl -u n3xd -o cat | grep copy.received'), /way\W+changes/);
    await scene.guest('web').advance();
    await scene.sh('n1', 'n3xctl cluster set replica-wait=0');
    await cluster.lab.host('n2').crash();
    const db = await scene.booted('db', 'n1');
    const found = await db.found();
    t.ok(found >= replicated, `db has the records to ${found}, and its replica had those to ${replicated}`);
    await scene.ctl('volume set db/root replicate=default');
    await db.write();

    const { acknowledged } = scene.guest('web');
    await cluster.boot('n2');
    for (const [says, command] of layout.remedies) {
      await cluster.shows('vm show web -o json', says);
      if (layout.hasDirectories)
        t.equal(await scene.sh('n2', 'find /srv -path "/srv/*/*"'), '', `nothing is written: ${says}`);
      await scene.sh('n2', command);
    }
    const web = await scene.booted('web', 'n2');
    const kept = await web.found();
    t.ok(kept >= acknowledged, `web has the records to ${kept}, and had acknowledged those to ${acknowledged}`);
    await scene.poolsWork();
  },

  async 'db migrates live between block pools'(t, scene) {
    // n2 takes such a VM only after it has tried its fencing watchdog again.
    await scene.cluster.shows('host show n2', /Fence: +works/);
    await scene.moveLive(t, 'db', 'n2');
    t.ok(await scene.hasDevice('db'));
    await scene.guest('db').stop();
    await scene.ctl('vm stop db --wait');
  },

  async 'web migrates live to a directory and back, and its holes take no room'(t, scene) {
    // Not earlier: its writes would take the emulated processor that n2 needs to receive db within the limit of a pause.
    await scene.guest('web').write();
    await scene.moveLive(t, 'web', 'n1');
    t.notOk(await scene.hasDevice('web'));
    await scene.moveLive(t, 'web', 'n2');
    t.ok(await scene.hasDevice('web'));
    const usedMib = Number(await scene.sh('n2', scene.layout.used)) / MIB;
    t.ok(usedMib > 0 && usedMib < 48, `its 64 MiB take ${usedMib.toFixed(1)}`);
  },

  async 'the disk of web moves from a directory to a block pool and back, while web writes'(t, scene) {
    // Only n1 has both kinds of pools.
    await scene.moveLive(t, 'web', 'n1');
    await scene.waitFor('n2 has deleted its copy', async () => {
      const { volumes = [] } = await scene.cluster.vm('web');
      return volumes.every(({ former }) => former === undefined);
    });
    await scene.moveDisk(t, 'web', 'default');
    t.ok(await scene.hasDevice('web'));
    await scene.moveDisk(t, 'web', 'mixed');
    t.notOk(await scene.hasDevice('web'));
    t.notMatch(await scene.guest('web').ask('dmesg'), /I\/O error/);
    await scene.moveLive(t, 'web', 'n2');
  },

  async 'web migrates offline to a directory and back'(t, scene) {
    await scene.moveCold(t, 'web', 'n1');
    await scene.moveCold(t, 'web', 'n2');
  },

  async 'a full pool pauses web, and loses no write'(t, scene) {
    const web = scene.guest('web');
    const last = await web.stop();
    const sum = await web.ask('dd if=/dev/urandom of=/tmp/more bs=1M count=16 status=none; md5sum </tmp/more');
    await scene.sh('n2', scene.layout.fill);
    const written = web.ask('dd if=/tmp/more of=/data/more bs=1M conv=fsync');
    const paused = scene.cluster.shows('vm show web -o json', /paused, because the disk with its volumes is full/);
    t.equal(await Promise.race([written, paused.then(() => 'paused')]), 'paused');
    await t.rejects(scene.ctl('vm snapshot web late'), /pool \S*mixed .*(?:full|free)/);
    await scene.sh('n2', scene.layout.free);
    t.match(await written, /16\+0 records out/);
    t.equal(await web.found(), last);
    t.equal(await web.ask('md5sum </data/more'), sum);
    t.notMatch(await web.ask('dmesg'), /I\/O error/);
  },

  async 'no device is left'(t, scene) {
    await scene.ctl('vm delete db web --yes --wait');
    await scene.waitFor('the replaced volumes are gone', async () => {
      const volumes = await scene.list<VolumeView>('/v1/volumes');
      for (const { uid } of volumes) await scene.ctl(`volume delete ${uid} --yes --wait`);
      return volumes.length === 0;
    });
    await scene.ctl('image delete tiny');
    for (const host of ['n1', 'n2']) {
      const isEmpty = async () => !(await scene.sh(host, scene.layout.list)).includes('n3x_');
      await t.resolves(scene.waitFor(`${host} has no device`, isEmpty));
    }
  },
};

/** Runs the whole trial. Each step builds on those before it, so it ends at the first one that fails. */
export async function tryGuests(t: Test, type: BlockType): Promise<void> {
  t.setTimeout(6 * timeout);
  const layout = LAYOUTS[type];
  const storage = await blockStorage(type);
  const pool = (name: string, keys: string) =>
    `[[pools]]\nname = "${name}"\npath = "/srv/${name}"\nreserve = "16M"\n${keys}\n`;
  const common = pool('default', layout.keys('default'));
  const cluster = await KvmCluster.start([KVM_CPU, KVM_CPU], {
    files: storage.files,
    spareDisks: [4096],
    configurations: { n1: common + pool('mixed', ''), n2: common + pool('mixed', layout.keys('mixed')) },
  });
  t.teardown(() => cluster.lab.destroy());
  const scene = new Scene(cluster, layout);
  // n3xd runs already, so its pools come late.
  await storage.install(cluster.lab.place);
  await Promise.all([
    scene.sh('n1', `${layout.make.n1}; mkdir -p /srv/mixed; sync`),
    scene.sh('n2', `${layout.make.n2}; sync`),
  ]);
  await cluster.form();
  await scene.poolsWork();
  await scene.ctl('host set n2 --label first=yes');
  for (const [name, step] of Object.entries(STEPS)) {
    await t.test(name, { timeout }, (t) => step(t, scene));
    if (!t.passing()) return;
  }
}
