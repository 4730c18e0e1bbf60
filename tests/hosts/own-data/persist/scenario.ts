/** The guest of `guest.ts` is backed up, restored, drained and failed over while it writes. Its data stays below /persist. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import type { Test } from 'tap';
import { until } from '../../../e2e/until.ts';
import type { Host } from '../../host.ts';
import type { Lab } from '../../lab.ts';
import { pidOn } from '../wiki.ts';
import { advanceOn, createPersistMicrovm, IMAGE, MOUNT_POINT, type Records, recordsOn, SHARE } from './guest.ts';

const SIDE_STEPS = /boots in a test|a mount point/;
/** The longest time limit that the API takes. */
const REQUEST_MS_MAX = 600_000;
const FOREIGN = 'not-from-n3x';
/** What `vm show` says about a folder, by the type of its file system. */
const WAYS: Readonly<Record<string, RegExp>> = { btrfs: /a btrfs snapshot/, zfs: /a ZFS snapshot/ };
/** Prints what a host has of the guest's data. */
const REMAINS = `[ ! -e ${SHARE} ] || ls -A ${SHARE}; [ ! -e ${IMAGE} ] && [ ! -L ${IMAGE} ] || echo ${IMAGE}`;

/** Makes files in the share that the unit of n3xd may neither make nor read whole. */
const MAKE_ODD = `mkdir -m 2775 ${SHARE}/odd; cd ${SHARE}/odd; mknod device c 1 3; echo a >setuid; chmod 4755 setuid
  for name in trusted.overlay.opaque security.NTACL; do setfattr -n $name -v y . setuid; done`;
const SHOW_ODD = `cd ${SHARE}/odd; stat -c '%n %F %a %t:%T' . *; getfattr -d -m '^(trusted|security)[.]' . setuid | sort`;

/** A cluster of two or three hosts, each with the flake and a /persist. The guest begins on n1, which is never crashed. */
export interface Stage {
  readonly lab: Lab;
  /** Runs n3xctl against n1, and returns its output. It must succeed. */
  ctl(line: string): Promise<string>;
  /** Boots a host after its crash. */
  boot(host: Host): Promise<void>;
  /** The shell command that makes the folder of the share. */
  readonly makeShare: string;
  /** The verb that makes volumes of the share and the image. */
  readonly takesOver: 'backup create' | 'volume adopt';
  /** The value of `--max-loss`, and a time between two replicas if a third of that is too long. */
  readonly maxLoss: string;
  readonly replicate?: string;
  /** The limit of each command and wait, and a further pause between two looks, in ms. */
  readonly limitMs: number;
  readonly pauseMs: number;
  /** Set to leave out the steps that do not depend on the file system. */
  readonly isSlow?: boolean;
}

class Scene {
  readonly stage: Stage;
  readonly n1: Host;
  /** The host that runs the guest. */
  host: Host;
  /** The highest record of the backup. */
  saved = 0;
  /** What {@link SHOW_ODD} has printed at first. */
  odd = '';

  constructor(stage: Stage) {
    this.stage = stage;
    this.n1 = stage.lab.host('n1');
    this.host = this.n1;
  }

  async sh(host: Host, script: string): Promise<string> {
    return (await host.must(['sh', '-ec', script], { timeoutMs: this.stage.limitMs })).trim();
  }

  waitFor<T>(what: string, check: () => Promise<T | false | undefined>): Promise<T> {
    return until(what, this.stage.limitMs, async () => {
      await sleep(this.stage.pauseMs);
      return check();
    });
  }

  /** Waits until n3x says that the VM is running and passes the test. */
  running(what: string, passes = (_vm: VmView) => true): Promise<VmView> {
    return this.waitFor(what, async () => {
      const vm = await this.n1.ask<VmView>('/v1/vms/wiki');
      return vm.phase === 'running' && passes(vm) && vm;
    });
  }

  advance(): Promise<number> {
    return advanceOn(this.host, this.stage.limitMs);
  }

  /** What changes if the guest is restarted, or if its data is copied. */
  async identity(): Promise<{ pid: number; files: string }> {
    const files = await this.sh(this.host, `stat -c '%n %F %d %i' ${SHARE} ${SHARE}/db.sqlite ${IMAGE}`);
    return { pid: await pidOn(this.host), files };
  }

  /** Waits for the guest's boot line, and checks that its data is of one moment, in its places, and written on. */
  async booted(t: Test): Promise<Records> {
    const found = await this.waitFor(`the guest on ${this.host.name} prints its records`, () => recordsOn(this.host));
    const { check, database, count, image } = found;
    t.equal(check, 'ok', 'the database passes its check');
    t.equal(count, database, 'it lacks no record');
    t.ok([0, 1].includes(database - image), `the database ends at ${database}, and the image at ${image}`);
    t.equal(await this.sh(this.host, `stat -c %F ${SHARE} ${IMAGE}`), 'directory\nregular file');
    t.equal(await this.sh(this.host, SHOW_ODD), this.odd, 'odd files have kept everything');
    t.ok((await this.advance()) > database, `the host sees its new records in ${SHARE}`);
    return found;
  }

  /** Waits until the guest runs on another host, and returns the old one. */
  async moved(): Promise<Host> {
    const old = this.host;
    const { hostName } = await this.running(`wiki has left ${old.name}`, (vm) => vm.hostName !== old.name);
    this.host = this.stage.lab.host(hostName ?? '');
    return old;
  }

  async isEmptied(t: Test, host: Host): Promise<void> {
    const isEmpty = async () => (await this.sh(host, REMAINS)) === '';
    await t.resolves(this.waitFor(`${host.name} has no data at the guest's paths`, isEmpty));
  }

  /** Checks that the file which the guest's host had in the place of the share is kept elsewhere, and listed. */
  async isSetAside(t: Test): Promise<void> {
    const { host } = this;
    t.notMatch(await this.sh(host, `ls -A ${SHARE}`), FOREIGN, 'the guest does not get the foreign file');
    const { setAside = [] } = await host.ask<{ setAside?: { what: string; path: string }[] }>(
      `/v1/hosts/${host.name}/orphans`,
      Math.min(this.stage.limitMs, REQUEST_MS_MAX),
    );
    const listed = await this.stage.ctl(`host orphans ${host.name}`);
    const kept: string[] = [];
    for (const { what, path } of setAside) {
      if (listed.includes(what)) kept.push(await this.sh(host, `find '${path}' -name ${FOREIGN} -exec cat {} +`));
    }
    t.equal(kept.join(''), host.name, 'the foreign file is among the orphans', { listed });
  }
}

const STEPS: Readonly<Record<string, (t: Test, scene: Scene) => Promise<void>>> = {
  async 'it writes without n3x, and goes on after a restart'(t, scene) {
    await scene.sh(scene.n1, scene.stage.makeShare);
    scene.odd = await scene.sh(scene.n1, `${MAKE_ODD}; ${SHOW_ODD}`);
    t.match(scene.odd, /setuid regular file 4755.*security.NTACL.*trusted.overlay/s);
    await createPersistMicrovm(scene.n1);
    t.has(await scene.booted(t), { database: 0, image: 0 });
    const written = await scene.advance();
    await scene.sh(scene.n1, 'systemctl restart microvm@wiki');
    const { database, stopped } = await scene.booted(t);
    t.ok(database >= written);
    t.equal(stopped, database);
  },

  async 'it is adopted while it writes'(t, scene) {
    const before = await scene.identity();
    await scene.stage.ctl('vm adopt wiki --host n1');
    await scene.running('wiki is running');
    await scene.sh(scene.n1, 'umask 077; echo a-key-for-the-test-of-wiki >/etc/vault-key');
    await scene.sh(
      scene.n1,
      'n3xctl --timeout 10m backup target create vault /var/lib/vault --key-file /etc/vault-key',
    );
    await scene.advance();
    t.same(await scene.identity(), before);
  },

  async 'its share and its image become volumes where they are, and are backed up'(t, scene) {
    const { stage, n1 } = scene;
    const before = await scene.identity();
    if (stage.takesOver === 'volume adopt') await stage.ctl('volume adopt wiki');
    const written = await scene.advance();
    await stage.ctl('backup create wiki');
    const later = await scene.advance();
    t.same(await scene.identity(), before, 'nothing was restarted or copied');
    const { volumes = [] } = await scene.running('wiki is running');
    t.same(volumes.map(({ fsType }) => String(fsType)).sort(), ['ext4', 'folder']);

    // No appliance can start, also where libguestfs is installed.
    await scene.sh(
      n1,
      `mkdir -p /run/current-system/sw/bin /srv/got; ln -s /usr/bin/false /run/current-system/sw/bin/guestfish
      n3xctl --timeout 10m backup get wiki ${MOUNT_POINT}/db.sqlite /srv/got/db.sqlite
      n3xctl --timeout 10m backup get wiki ${MOUNT_POINT} /srv/got/all
      cmp /srv/got/db.sqlite /srv/got/all/db.sqlite`,
    );
    // In the middle of a commit, the file is whole only with its journal.
    const query = 'PRAGMA integrity_check; SELECT max(n) FROM records';
    const [check, highest] = (await scene.sh(n1, `sqlite3 /srv/got/all/db.sqlite '${query}'`)).split('\n');
    t.equal(check, 'ok');
    scene.saved = Number(highest);
    t.ok(written <= scene.saved && scene.saved < later, `the backup ends at ${highest}, from ${written} to ${later}`);
    // A failed snapshot of the file system would go unnoticed, because a copy takes its place.
    const way = WAYS[await scene.sh(n1, `stat -f -c %T ${SHARE}`)] ?? /a second tree/;
    t.match(await stage.ctl('vm show wiki'), way);
  },

  async 'its backup boots in a test, which leaves its data alone'(t, scene) {
    const before = await scene.identity();
    await scene.stage.ctl('backup test wiki --to n1');
    await scene.advance();
    t.same(await scene.identity(), before);
  },

  async 'it is restored in place'(t, scene) {
    const pid = await pidOn(scene.host);
    await scene.stage.ctl('backup restore wiki --in-place --yes');
    await scene.waitFor('the guest restarts', async () => ![0, pid].includes(await pidOn(scene.host)));
    t.has(await scene.booted(t), { database: scene.saved, stopped: 0 }, 'it has the backup, and nothing later');
  },

  async 'it is drained to a host with foreign files in the place of its share'(t, scene) {
    const { stage } = scene;
    for (const host of stage.lab.hosts.slice(1))
      await scene.sh(host, `mkdir ${SHARE}; printf ${host.name} >${SHARE}/${FOREIGN}`);
    await stage.ctl('vm update wiki --failover off --wait');
    const written = await scene.advance();
    await stage.ctl('host drain n1');
    const old = await scene.moved();
    const { database, stopped } = await scene.booted(t);
    t.ok(database >= written, `it has the records to ${database}, and had those to ${written} before`);
    t.equal(stopped, database, 'it has all that it wrote until its shutdown');
    await scene.isSetAside(t);
    await scene.isEmptied(t, old);
  },

  async 'it fails over, and its old host gives the data up when it returns'(t, scene) {
    const { stage } = scene;
    const hasThirdHost = stage.lab.hosts.length > 2;
    if (!hasThirdHost) await stage.ctl('host undrain n1');
    await stage.ctl(`vm update wiki --failover restart --max-loss ${stage.maxLoss} --wait`);
    await stage.ctl('cluster set replica-wait=0');
    const { volumes = [] } = await scene.running('wiki is running');
    if (stage.replicate !== undefined)
      for (const { name } of volumes) await stage.ctl(`volume set wiki/${name} replicate=${stage.replicate}`);
    // The second replica has to bring changes to the first.
    let replicated = 0;
    for (const round of ['first', 'second']) {
      replicated = await scene.advance();
      const nowMs = Number(await scene.sh(scene.host, 'date +%s%3N'));
      await scene.running(`wiki has a ${round} replica`, ({ replicas }) => (replicas?.newest?.atMs ?? 0) > nowMs);
    }
    await scene.host.crash();
    const lost = await scene.moved();
    const { database } = await scene.booted(t);
    t.ok(database >= replicated, `it has the records to ${database}, and its replica had those to ${replicated}`);
    if (hasThirdHost) await scene.isSetAside(t);

    const before = await scene.identity();
    await stage.boot(lost);
    await scene.isEmptied(t, lost);
    await scene.advance();
    t.same(await scene.identity(), before, 'the return does not disturb the guest');
    t.same(stage.lab.watch.violations, []);
  },

  async 'a mount point in its share ends a move, and it runs on'(t, scene) {
    const { n1, host } = scene;
    await scene.sh(host, `mkdir ${SHARE}/sub; mount -t tmpfs sub ${SHARE}/sub`);
    const { code, stderr } = await n1.run(['n3xctl', '--timeout=10m', 'vm', 'migrate', 'wiki', '--wait'], {
      timeoutMs: scene.stage.limitMs,
    });
    t.not(code, 0);
    t.match(stderr, `${SHARE}/sub is a mount point`);
    await scene.running('wiki runs there again', ({ hostName }) => hostName === host.name);
    await scene.booted(t);
    await scene.sh(host, `umount ${SHARE}/sub; rmdir ${SHARE}/sub`);
  },
};

/** Each step builds on those before it, so this ends at the first one that fails. */
export async function tryPersist(t: Test, stage: Stage): Promise<void> {
  const scene = new Scene(stage);
  for (const [name, step] of Object.entries(STEPS)) {
    if (stage.isSlow === true && SIDE_STEPS.test(name)) continue;
    await t.test(name, { timeout: 4 * stage.limitMs }, (t) =>
      step(t, scene).catch(async (error: unknown) => {
        for (const host of stage.lab.hosts) {
          const journal = await host.run(['journalctl', '--lines=60', '--output=cat']).catch(() => undefined);
          t.comment(`${host.name}:\n${journal?.stdout}`);
        }
        throw error;
      }),
    );
    if (!t.passing()) return;
  }
}
