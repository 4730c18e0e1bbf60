/** The first content, snapshots and backups of mirrors. Loop devices stand in for DRBD, and QEMU and restic are real. */
import { randomBytes } from 'node:crypto';
import { chmod, chown, mkdir, mkdtemp, open, readdir, readFile, rm, stat, statfs, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { restore } from '@n3x/agent/backups/read';
import { save } from '@n3x/agent/backups/save';
import { sampleManifest, testBackups } from '@n3x/agent/backups/test-backups';
import type { Work } from '@n3x/agent/backups/work';
import { exec } from '@n3x/agent/base/exec';
import { scratch } from '@n3x/agent/base/test-scratch';
import type { RunningGuest } from '@n3x/agent/drivers/guests/running-guests';
import { diskGuest } from '@n3x/agent/drivers/guests/test-disk-guest';
import { readMirrorStamp } from '@n3x/agent/drivers/storage/mirrors/engine';
import { MirrorData } from '@n3x/agent/drivers/storage/mirrors/mirror-data';
import { LiveCopies } from '@n3x/agent/drivers/storage/snapshots/live-copies';
import { takeSnapshot } from '@n3x/agent/drivers/storage/snapshots/snapshot-take';
import { VolumeDriver } from '@n3x/agent/drivers/storage/volume-driver';
import type { BackupTarget } from '@n3x/core/model/backup/backup-target';
import { drbdImageMib } from '@n3x/core/model/mirror/mirror';
import { snapshotSchema } from '@n3x/core/model/snapshot/snapshot';
import { EFI_VOLUME } from '@n3x/core/model/vm/boot-limits';
import type { MirrorSource } from '@n3x/core/ports/mirrors';
import type { SnapshotAction } from '@n3x/core/ports/snapshots';
import t, { type Test } from 'tap';
import { loopDisk, tool } from '../pools/loop-disk.ts';
import { volumeOf } from './subject.ts';

const MIB = 1_048_576;
const SIZE_MIB = 8;
/** As with DRBD, the metadata leaves more than the volume has. */
const DEVICE_BYTES = drbdImageMib(SIZE_MIB) * MIB - 40_960;
const NOBODY = 65_534;
const journal = { log: () => undefined, fatal: () => undefined };
const { signal } = new AbortController();

t.setTimeout(10 * 60_000);
const ext4 = await loopDisk('ext4', 128, '-b', '4096', '-m', '0');
t.teardown(() => ext4.remove());
await chmod(dirname(ext4.path), 0o755);

type Taken = Extract<SnapshotAction, { type: 'take' }>['volumes'][number];

async function writeAt(path: string, offset: number, data: Buffer): Promise<void> {
  await using file = await open(path, 'r+');
  await file.write(data, 0, data.length, offset);
}

/** A host with a plain pool, and a pool in Ceph whose tools must never run. */
async function hostOf(t: Test) {
  const path = await mkdtemp(join(ext4.path, 'safe-'));
  const plain = await mkdtemp(join(ext4.path, 'plain-'));
  const below = await scratch(t);
  for (const one of [path, plain]) await chmod(one, 0o755);
  t.teardown(() => Promise.all([path, plain].map((one) => rm(one, { recursive: true }))));
  const volumes = new VolumeDriver({
    pools: [
      { name: 'default', path: plain },
      { name: 'safe', path, reserveMib: 16, keys: { type: 'rbd', ceph_pool: 'none', ceph_user: 'none' } },
    ],
    hostName: 'n1',
    journal,
    onDone: () => undefined,
    onObserved: () => undefined,
    own: (image) => chown(image, NOBODY, NOBODY),
    source: () => ({ name: 'n2', open: () => Promise.reject(new Error('nothing is fetched')) }),
  });
  const opened = new Map<string, { device: string; epoch: number }>();
  const inspect = async () =>
    [...opened].map(([name, { device, epoch }]) => ({ name, device, epoch, isOpen: true, isFormatted: false }));
  const mirrors = new MirrorData({
    exec,
    pool: () => ({ path, engine: { inspect } }),
    source: (from) => volumes.mirrorSource(from),
  });
  const { store, snapshots } = volumes;
  let count = 0;
  return {
    path,
    volumes,
    mirrors,
    opened,
    /** An open mirror, full of what an earlier attempt has left. */
    async mirror(own = 'data', epoch = 0, bytes = DEVICE_BYTES) {
      const name = `n3x-0123abcd-${++count}`;
      await mkdir(join(path, name), { mode: 0o700 });
      await writeFile(join(below, name), Buffer.alloc(bytes, 0xee));
      const loop = (await tool('losetup', '--find', '--show', join(below, name))).trim();
      t.teardown(() => tool('losetup', '--detach', loop));
      // The node in /dev keeps its owner.
      const device = join(plain, name);
      await tool('cp', '--archive', loop, device);
      await chown(device, NOBODY, NOBODY);
      opened.set(name, { device, epoch });
      const volume = { ...volumeOf(`v1-${count}`, drbdImageMib(SIZE_MIB)), pool: 'safe', name: own };
      const ref = { name, engine: 'drbd', pool: 'safe', sizeMib: SIZE_MIB } as const;
      return {
        name,
        device,
        taken: { ...volume, fsType: 'none', writer: 0, mirror: { name, epoch } } satisfies Taken,
        filled: { ...volume, sizeMib: SIZE_MIB, mirror: ref, origin: { type: 'outside' } as const },
        format: (from: MirrorSource) =>
          mirrors.format({ type: 'format', mirror: ref, fsType: 'none', label: own, from }),
        /** What a peer would have. */
        durable: () => readFile(join(below, name)),
        isWhole: async () => (await readMirrorStamp(join(path, name))).isFormatted,
      };
    },
    take(taken: readonly Taken[], guest?: RunningGuest, abort = signal, more = {}) {
      const hold = <T>(_: string, work: (found: RunningGuest | undefined) => Promise<T>) => work(guest);
      const context = { volumes: store, snapshots, mirrors, journal, guests: { hold } };
      const action = { type: 'take', id: 's2', vm: 'db', volumes: taken, ...more } as const;
      return takeSnapshot(context, action, { copies: new LiveCopies(journal), fragmented: new Set(), signal: abort });
    },
    copyOf: async (uid: string) => (await volumes.mirrorSource({ snapshot: 's2', uid })).path,
  };
}

/** A repository, for the backups of one mirrored volume. */
async function vaultOf(t: Test, { volumes, mirrors }: Awaited<ReturnType<typeof hostOf>>, taken: Taken) {
  let readBytes = 0;
  const home = await scratch(t);
  await writeFile(join(home, 'key'), 'secret', { mode: 0o600 });
  const settings = { repository: join(home, 'vault'), keyFile: join(home, 'key') };
  const target: BackupTarget = { kind: 'backuptarget', name: 'vault', settings, createdAtMs: 0, modifiedIndex: 1 };
  await tool('restic', 'init', '--no-cache', '--repo', settings.repository, '--password-file', settings.keyFile);
  const backups = testBackups(() => home);
  const unused = (): never => {
    throw new Error('it is not needed');
  };
  const work: Work = {
    signal,
    mirrors,
    store: volumes.store,
    images: volumes.snapshots,
    templates: volumes.images,
    restic: (one) => backups.restic(one, signal),
    stage: async () => join(home, 'stage'),
    count: (bytes) => {
      readBytes += bytes;
    },
    expect: () => undefined,
    reportShare: () => undefined,
    loop: unused,
    client: unused,
  };
  const { uid, name, pool, sizeMib, fsType } = taken;
  const parts = [{ uid, line: uid, name, pool, sizeMib, fsType }];
  const about = { kind: 'snapshot', purpose: 'backup', vm: 'db', hostId: 1, atMs: 0, holders: [], targets: [] };
  const snapshotOf = (id: string) => snapshotSchema.parse({ ...about, id, name: id, parts, modifiedIndex: 2 });
  let order = 0;
  return {
    async save(id: string, parent?: { id: string; snapshot: string }) {
      readBytes = 0;
      const { made } = await save(work, {
        type: 'save',
        job: 'j2',
        target,
        facts: { cluster: 'home', order: ++order, schedule: null, scheduleIndex: undefined },
        snapshot: snapshotOf(id),
        manifest: sampleManifest(sizeMib),
        ...(parent && { parent: { id: parent.id, base: snapshotOf(parent.snapshot), baseId: parent.snapshot } }),
      });
      return { id: made?.id ?? '', snapshot: id, readBytes };
    },
    restore: (backup: string, volume: Parameters<typeof restore>[1]['volumes'][number]) =>
      restore(work, { type: 'restore', job: 'j3', target, backup, volumes: [volume] }),
  };
}

await t.test('an image that is smaller than its mirror is followed by zeros, and is written once', async (t) => {
  const { volumes, mirror } = await hostOf(t);
  const data = Buffer.concat([randomBytes(MIB), Buffer.alloc(MIB), randomBytes(512)]);
  for (const [id, bytes] of [['i1-0', data.length] as const, ['i2-0', DEVICE_BYTES + 512] as const]) {
    const place = await volumes.images.begin(id, 'default');
    await place.driver.create(place.directory, bytes);
    await writeAt(await place.driver.open(place.directory), 0, data);
    await volumes.images.finish(place, {
      type: 'disk',
      format: 'raw',
      bytes,
      usedMib: 2,
      digest: 'a'.repeat(64),
      sha256: 'a'.repeat(64),
    });
  }
  const root = await mirror();
  await t.rejects(root.format({ image: 'i2-0' }), /smaller than its data/);
  await t.rejects(root.format({ image: 'i3-0' }), /is not on the disks/);
  t.notOk(await root.isWhole());
  await root.format({ image: 'i1-0' });
  t.ok((await root.durable()).equals(Buffer.concat([data], DEVICE_BYTES)));
  await writeAt(root.device, 0, Buffer.from('guest'));
  await root.format({ image: 'i1-0' });
  t.equal((await readFile(root.device)).toString('latin1', 0, 5), 'guest');
});

await t.test('a content does not count if its writer fails, or its mirror is opened again', async (t) => {
  const { mirror, mirrors, opened, path } = await hostOf(t);
  const { name, device, isWhole } = await mirror();
  const fill = (write: () => Promise<unknown>) =>
    mirrors.restore('safe', name, signal, async () => void (await write()));
  await t.rejects(
    fill(() => Promise.reject(new Error('damaged'))),
    /damaged/,
  );
  await t.rejects(
    fill(async () => opened.set(name, { device, epoch: 7 })),
    /no longer open/,
  );
  await t.rejects(
    fill(() => Promise.reject(new Error('it has a guest'))),
    /no longer open/,
  );
  opened.set(name, { device, epoch: 0 });
  // A program of an earlier n3xd has the lock until its input ends.
  const ending = new AbortController();
  const locked = Promise.withResolvers<unknown>();
  const options = { timeoutMs: 60_000, stdin: 'open', signal: ending.signal, onOutput: locked.resolve } as const;
  const earlier = exec(['flock', join(path, name), 'sh', '-c', 'echo; exec cat'], options);
  await locked.promise;
  await t.rejects(
    fill(() => Promise.resolve()),
    /an earlier attempt still writes/,
  );
  ending.abort();
  await earlier;
  t.notOk(await isWhole());
});

await t.test('QEMU copies mirrors and plain volumes at one moment, with the end of each device', async (t) => {
  const { volumes, mirror, take, copyOf, path } = await hostOf(t);
  const root = await mirror('root', 5);
  const variables = await mirror(EFI_VOLUME.name, 5);
  const plain = { ...volumeOf('v2-0', SIZE_MIB), writer: 0 };
  await volumes.store.create(plain);
  const images = [root.device, join(volumes.store.pool('default'), plain.uid, 'volume.img')];
  const guest = await diskGuest(images, ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups']);
  t.teardown(() => guest.end());
  await guest.write(0, DEVICE_BYTES - 512, 512, 7);
  await guest.write(1, MIB, 512, 7);
  await writeAt(variables.device, 0, Buffer.from('boot order'));
  await take([plain, root.taken, variables.taken], guest);
  for (const [uid, source] of [
    [root.taken.uid, root.device],
    [variables.taken.uid, variables.device],
    [plain.uid, images[1] ?? ''],
  ] as const)
    t.ok((await readFile(await copyOf(uid))).equals(await readFile(source)), uid);
  t.same([await guest.ask('query-jobs'), (await readdir(path)).filter((name) => name.startsWith('.'))], [[], []]);
  t.match(await guest.ask('query-status'), { running: true });
});

await t.test('a copy fails without its opening or its room, and leaves nothing', async (t) => {
  const { mirror, take, path } = await hostOf(t);
  const { taken, name } = await mirror('data', 5);
  await t.rejects(take([{ ...taken, mirror: { name, epoch: 6 } }]), /no longer open/);
  await t.rejects(take([{ ...taken, sizeMib: SIZE_MIB }]), /has grown since the request/);
  await t.rejects(take([taken], undefined, AbortSignal.abort()), /cancelled/);
  const { bavail, bsize } = await statfs(path);
  await tool('fallocate', '-l', String(bavail * bsize - 20 * MIB), join(path, 'filler'));
  await t.rejects(take([taken]), /the directory \S+ of the pool safe has \d+ MiB free, keeps 16 MiB in reserve/);
  t.same(await readdir(join(path, 'snapshots')), []);
});

await t.test('a stopped VM comes back into mirrors, from its snapshot and from restic', async (t) => {
  const host = await hostOf(t);
  const { mirror, take, copyOf } = host;
  const source = await mirror('data', 5);
  const data = Buffer.concat([randomBytes(MIB), Buffer.alloc(DEVICE_BYTES - MIB - 512), randomBytes(512)]);
  await writeAt(source.device, 0, data);
  await take([source.taken]);
  const { uid } = source.taken;
  t.ok((await stat(await copyOf(uid))).blocks * 512 < 2 * MIB, 'zeros take no room');
  const clone = await mirror();
  await clone.format({ snapshot: 's2', uid });
  t.ok((await clone.durable()).equals(data));

  const vault = await vaultOf(t, host, source.taken);
  const { id } = await vault.save('s2');
  const back = await mirror();
  await vault.restore(id, back.filled);
  t.ok((await back.durable()).equals(data));
  t.ok(await back.isWhole());
  const short = await mirror('data', 0, DEVICE_BYTES - 4096);
  await t.rejects(vault.restore(id, short.filled), /volume data is larger in the backup/);
  t.notOk(await short.isWhole());
});

await t.test('backups of a running VM copy nothing into the pool, and the second reads only the changes', async (t) => {
  const host = await hostOf(t);
  const { volumes, mirror, take, copyOf, path } = host;
  const root = await mirror('root', 5);
  const guest = await diskGuest([root.device], ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups']);
  t.teardown(() => guest.end());
  const vault = await vaultOf(t, host, root.taken);
  const view = async (id: string) => {
    await take([root.taken], guest, signal, { id, mayStayView: true });
    return await readFile(root.device);
  };
  const freeMib = async () => statfs(path).then(({ bavail, bsize }) => (bavail * bsize) / MIB);
  await guest.write(0, DEVICE_BYTES - 512, 512, 7);
  const before = await freeMib();
  const first = await view('s3');
  t.ok(before - (await freeMib()) < 1, 'the view takes no room');
  await guest.write(0, MIB, 512, 8);

  // QEMU refuses a mirror job beside a view.
  await take([root.taken], guest);
  t.ok((await readFile(await copyOf(root.taken.uid))).equals(await readFile(root.device)), 'a lasting snapshot');

  const full = await vault.save('s3');
  await volumes.snapshots.release('s3');
  const second = await view('s4');
  await guest.write(0, 2 * MIB, 512, 9);
  const changed = await vault.save('s4', full);
  t.same([full.readBytes, changed.readBytes], [DEVICE_BYTES, 4 * MIB]);
  for (const [{ id }, expected] of [[full, first] as const, [changed, second] as const]) {
    const back = await mirror();
    await vault.restore(id, back.filled);
    t.ok((await back.durable()).equals(expected));
  }
  for (const id of ['s2', 's3', 's4']) await volumes.snapshots.drop(id);
  t.same([await guest.ask('query-jobs'), await readdir(join(path, 'snapshots'))], [[], []]);
});
