/** A guest with KVM in the mirrored pool `safe`, on two hosts with real n3xd. Only n1 votes, so n2 can lose its power. */
import { join } from 'node:path';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import type { Test } from 'tap';
import type { Row } from '../../cluster-test/scene.ts';
import { CHECKOUT, type Files, unitFiles } from '../../host-root.ts';
import { n3xdUnits } from '../../n3xd-unit.ts';
import { COMMAND_MS, KvmCluster } from '../kvm/cluster.ts';
import { guestImage } from '../kvm/image.ts';
import { KVM_CPU } from '../kvm/nesting.ts';
import { RecordScene } from '../kvm/record-scene.ts';

const timeout = 2 * COMMAND_MS;

/** What differs between DRBD and Ceph. */
export interface Engine {
  /** Waits until this host could take the VM over. */
  inSync(host: string): Promise<void>;
  /** Whether the engine itself keeps this host from writing. */
  hasLetGo(host: string): Promise<boolean>;
}

/** Boots the hosts. `keys` configure the pool, and `modules` are kernel modules. The caller destroys the lab. */
export async function mirrorScene(t: Test, keys: string, modules: string, files: Files = {}): Promise<RecordScene> {
  t.setTimeout(6 * timeout);
  const pool = `[[pools]]\nname = "safe"\npath = "/srv/safe"\nreserve = "16M"\n${keys}\n`;
  const cluster = await KvmCluster.start([KVM_CPU, KVM_CPU], {
    files: {
      ...unitFiles(await n3xdUnits(CHECKOUT, 'blockDevices = true;')),
      // NixOS loads them at boot. n3xd may not.
      'etc/systemd/system/n3xd.service.d/modules.conf': `[Service]\nExecStartPre=+/usr/sbin/modprobe --all ${modules}\n`,
      'srv/safe/.keep': '',
      ...files,
    },
    configurations: { n1: pool, n2: pool },
  });
  return new RecordScene(cluster);
}

const STEPS: Readonly<Record<string, (t: Test, scene: RecordScene, engine: Engine) => Promise<void>>> = {
  async 'a guest from an image writes to a mirror'(t, scene, engine) {
    await scene.ctl(`image create tiny ${(await guestImage(scene.cluster.lab)).outside} --host n2`, 'n2');
    await scene.create('db', '--image tiny --firmware bios --volume name=root,size=256M,pool=safe --failover restart');
    await engine.inSync('n1');
    t.match(
      await scene.sh('n2', `ls -l /proc/${(await scene.cluster.vm('db')).status.pid}/fd`),
      /-> \/dev\/(?:drbd|rbd)\d+$/m,
    );
  },

  async 'after a power cut, it goes on elsewhere with every acknowledged record'(t, scene) {
    const before = scene.guest('db');
    await before.advance();
    await scene.cluster.lab.host('n2').crash();
    const db = await scene.booted('db', 'n1');
    const found = await db.found();
    t.ok(
      found >= before.acknowledged,
      `it has the records to ${found}, and had acknowledged those to ${before.acknowledged}`,
    );
    await db.write();
  },

  async 'its host catches up, and gets it back live, and is its only writer afterwards'(t, scene, engine) {
    await scene.cluster.boot('n2');
    await engine.inSync('n2');
    await scene.cluster.shows('host show n2', /Fence: +works/);
    await scene.moveLive(t, 'db', 'n2');
    await scene.waitFor('n1 cannot write', () => engine.hasLetGo('n1'));
    // On a slow machine, n1 has reported that its QEMU kept the device open.
    await scene.waitFor('no host has a problem', async () => {
      const { mirror } = JSON.parse(await scene.ctl('volume show db/root -o json')) as VolumeView;
      return mirror?.problems.length === 0;
    });
  },

  async 'its disk grows while it writes'(t, scene) {
    await scene.ctl('volume grow db/root 320M');
    const sectors = Number(await scene.guest('db').ask('cat /sys/block/vda/size'));
    t.ok(sectors >= 320 * 2048, `it has ${sectors} sectors`);
  },

  async 'a restore in place brings back the records of its backup, on a new mirror'(t, scene, engine) {
    await scene.sh('n2', 'umask 077; echo password >/etc/vault-key');
    await scene.ctl('backup target create vault /var/lib/vault --key-file /etc/vault-key', 'n2');
    const check = await scene.save('backup create db');
    await scene.guest('db').stop();
    await scene.ctl('backup restore db --in-place --no-start', 'n2');
    await scene.ctl('vm start db --wait');
    check(t, await (await scene.booted('db', 'n2')).found());
    await t.resolves(engine.inSync('n1'));
    t.equal((await scene.cluster.vm('db')).volumes?.[0]?.sizeMib, 320);
  },

  async 'cluster test passes on the pool'(t, scene) {
    await scene.ctl('vm delete db --yes --wait');
    const report = join(scene.cluster.lab.place.directory, 'report.txt');
    const output = await scene.ctl(`cluster test --pool safe --only snapshot,migration --report ${report} -o json`);
    const { results } = JSON.parse(output) as { results: Row[] };
    const ofHost = (host: string) => ['boot', 'kvm', 'snapshot', 'migration'].map((check) => `${host} ${check} ok`);
    t.same(
      results.map(({ host, check, result }) => `${host} ${check} ${result}`),
      ['n1', 'n2'].flatMap(ofHost),
    );
    for (const { check, details } of results) if (check === 'migration') t.match(details, /^live to/);
  },
};

/** Runs the whole trial. Each step builds on the earlier steps, so the first failure ends it. */
export async function tryMirroredGuest(t: Test, scene: RecordScene, engine: Engine): Promise<void> {
  await scene.cluster.form();
  await scene.ctl('host set n2 --label first=yes');
  for (const [name, step] of Object.entries(STEPS)) {
    await t.test(name, { timeout }, (t) => step(t, scene, engine));
    if (t.passing()) continue;
    t.comment(await scene.ctl('events'));
    return;
  }
}
