/**
 * Snapshots of a guest that writes without a rest, on a real file system with reflinks. The long form is in
 * docs/internals/lab.md: `N3X_POOL` chooses the file system, and `N3X_SNAPSHOTS` the number of snapshots.
 */
import { copyFile, mkdtemp, open, readdir, readFile, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Qmp } from '@n3x/agent/drivers/qmp/qmp';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import t, { type Test } from 'tap';
import { loopDisk, tool } from '../compliance/pools/loop-disk.ts';
import { Cluster, outputOf, until } from './cluster.ts';

/** How long anything may take on a machine that is busy and emulates the guest, in ms. */
const WAIT_MS = 150_000;
const MIB = 1_048_576;
const TYPE = process.env['N3X_POOL'] === 'btrfs' ? 'btrfs' : 'xfs';
const SNAPSHOTS = Number(process.env['N3X_SNAPSHOTS'] ?? 3);

const disk = await loopDisk(TYPE, 1024);
const cluster = await Cluster.create(1, 'linux');
t.teardown(async () => {
  await cluster.destroy();
  await disk.remove();
});
const host = cluster.host(0);

const call = (...args: string[]) => host.call([...args, '--timeout', '150s'], { timeoutMs: WAIT_MS });
const ok = (...args: string[]) => outputOf(args.join(' '), call(...args));
const items = async <T>(...args: string[]): Promise<T[]> => await host.items<T>(args);
const prints = (pattern: RegExp) =>
  until(`the guest prints ${pattern}`, WAIT_MS, async () => pattern.test(await ok('vm', 'logs', 'db')));
const image = (...path: string[]) => join(disk.path, ...path, 'volume.img');

/** The uids of the volumes `one` and `two`. */
async function uids(): Promise<string[]> {
  const all = await items<{ uid: string; name: string; vm: string | null }>('volume', 'list');
  return ['one', 'two'].map((name) => all.find((volume) => volume.name === name && volume.vm === 'db')?.uid ?? '');
}

async function find(name: string): Promise<SnapshotView> {
  const found = (await items<SnapshotView>('volume', 'snapshot', 'list')).find((one) => one.name === name);
  if (found === undefined) throw new Error(`no snapshot ${name}`);
  return found;
}

/** The guest's number in an image. Rejects unless the file system is sound once its journal was replayed. */
async function countIn(path: string): Promise<number> {
  const copy = join(await mkdtemp(join(cluster.directory, 'check-')), 'copy.img');
  await copyFile(path, copy);
  await tool('e2fsck', '-p', '-E', 'journal_only', copy);
  await tool('e2fsck', '-fn', copy);
  const count = Number(await tool('debugfs', '-R', 'cat count', copy));
  await rm(copy);
  return count;
}

/** Waits until the guest has written something. */
async function writes(): Promise<void> {
  const [, uid = ''] = await uids();
  const before = await readFile(image(uid));
  await until('the guest writes', WAIT_MS, async () => !before.equals(await readFile(image(uid))));
}

/** Checks that a snapshot is one moment, and returns the guest's number. The guest writes it to `one` first. */
async function momentOf(t: Test, { id }: SnapshotView, volumes: readonly string[]): Promise<number> {
  const [one = 0, two = 0] = await Promise.all(volumes.map((uid) => countIn(image('snapshots', id, uid))));
  t.ok(two > 0 && (one === two || one === two + 1), `${id} has the numbers ${one} and ${two}`);
  return two;
}

let first: readonly string[] = [];

t.test('a guest writes to two volumes', async (t) => {
  await host.configure(`[[pools]]\nname = "default"\npath = "${disk.path}"\nreserve = "64M"`);
  await cluster.form();
  const module = join(cluster.directory, 'writer.nix');
  await writeFile(
    module,
    `{ microvm.kernelParams = [ "tiny.write" "tiny.agent" ];
     microvm.qemu.extraArgs = [ "-qmp" "unix:watch.sock,server=on,wait=off" ]; }`,
  );
  await ok(
    ...['vm', 'create', 'db', '--memory', '192M', '--net', 'user', '--ready-timeout', '150s', '--module', module],
    ...['--volume', 'one:16M:/one', '--volume', 'two:16M:/two', '--wait'],
  );
  await t.resolves(prints(/writes to its volumes/));
  first = await uids();
});

t.test('every snapshot of two volumes is one moment', async (t) => {
  t.match(await ok('volume', 'pools'), new RegExp(TYPE));
  const pauses: number[] = [];
  let last = 0;
  for (let n = 0; n < SNAPSHOTS; n += 1) {
    await writes();
    await ok('vm', 'snapshot', 'db', `at-${n}`, '--no-quiesce');
    const snapshot = await find(`at-${n}`);
    t.equal(snapshot.consistency, 'running');
    pauses.push(snapshot.pausedMs ?? 0);
    const count = await momentOf(t, snapshot, first);
    t.ok(count >= last);
    last = count;
  }
  pauses.sort((a, b) => a - b);
  t.comment(`pauses on ${TYPE}: median ${pauses[pauses.length >> 1]} ms, longest ${pauses.at(-1)} ms; ${last} rounds`);
});

t.test('a quiesced snapshot needs no replay of the journal', async (t) => {
  await prints(/starts qemu-ga/);
  // On a busy machine the guest may miss its deadline.
  const { id, note } = await until('the guest freezes', 2 * WAIT_MS, async () => {
    await ok('vm', 'snapshot', 'db', 'quiet');
    const snapshot = await find('quiet');
    if (snapshot.consistency === 'quiesced') return snapshot;
    t.comment(snapshot.note ?? '');
    await ok('volume', 'snapshot', 'delete', 'db/one', 'quiet');
    return false;
  });
  t.equal(note, null);
  for (const uid of first) t.notMatch(await tool('dumpe2fs', '-h', image('snapshots', id, uid)), /needs_recovery/);
  await t.resolves(writes());
});

t.test('the guest continues when n3xd is killed during the pause', async (t) => {
  const watch = await Qmp.open({ path: join(host.stateDirectory, 'db/watch.sock'), pid: process.pid }, WAIT_MS);
  t.teardown(() => watch.close());
  const isPaused = async () => (await watch.runState()) === 'paused';
  let name = '';
  await until('n3xd is caught in a pause', WAIT_MS, async () => {
    name = `${name}x`;
    const asked = call('vm', 'snapshot', 'db', name, '--no-wait');
    await watch.event('STOP');
    await host.kill('SIGSTOP');
    const isCaught = (await isPaused()) && (await isPaused());
    await host.kill(isCaught ? 'SIGKILL' : 'SIGCONT');
    await asked;
    return isCaught;
  });
  await until('the guest continues without n3xd', WAIT_MS, async () => !(await isPaused()));
  await host.start();
  await until('the snapshot is taken again', WAIT_MS, async () => (await find(name)).state === 'ready');
  await momentOf(t, await find(name), first);
  await t.resolves(writes());
});

t.test('a running guest sees its volume grow', async (t) => {
  await ok('volume', 'grow', 'db/two', '24M');
  await t.resolves(prints(/has the sizes 32768 49152/));
});

t.test('a full pool refuses snapshots, and loses nothing', async (t) => {
  const filler = join(disk.path, 'filler');
  const before = await readdir(join(disk.path, 'snapshots'));
  const { bavail, bsize } = await statfs(disk.path);
  await tool('fallocate', '-l', String(bavail * bsize - 32 * MIB), filler);
  const refused = await call('vm', 'snapshot', 'db', 'too-much');
  t.not(refused.code, 0);
  t.match(refused.stderr, /the pool default has \d+ MiB free and keeps 64 MiB in reserve/);
  t.same(await readdir(join(disk.path, 'snapshots')), before);
  const isWarned = async () => (await call('cluster', 'status')).stdout.includes('PoolFull');
  await until('the cluster warns', WAIT_MS, isWarned);
  {
    await using file = await open(filler, 'a');
    // btrfs may have more room than it reports.
    await t.rejects(writeFile(file, new Array<Buffer>(16).fill(Buffer.alloc(128 * MIB, 1))), { code: 'ENOSPC' });
  }
  const { id } = await find('quiet');
  await ok('volume', 'snapshot', 'delete', 'db/one', 'quiet', '--wait');
  t.notOk((await readdir(join(disk.path, 'snapshots'))).includes(id), 'its images are gone');
  await rm(filler);
  await until('the warning ends', WAIT_MS, async () => !(await isWarned()));
  await t.resolves(writes());
});

t.test('a restore gives back every byte, and the guest boots from it', async (t) => {
  await ok('vm', 'stop', 'db', '--wait');
  const { id } = await find('at-0');
  await ok('vm', 'rollback', 'db', '--with-data', '--snapshot', 'at-0', '--keep-build');
  const now = await uids();
  for (const [at, uid] of now.entries()) {
    t.not(uid, first[at]);
    const saved = await readFile(image('snapshots', id, first[at] ?? ''));
    const restored = await until('it is restored', WAIT_MS, () => readFile(image(uid)).catch(() => false as const));
    // The second volume has grown since, by zeros.
    t.ok(restored.equals(Buffer.concat([saved], Math.max(saved.length, restored.length))));
  }
  await ok('vm', 'start', 'db', '--wait');
  await t.resolves(prints(/mounted \/two .* boot 2 of this volume/));
});
