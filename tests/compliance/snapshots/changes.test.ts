/** The changes of volumes across stops, reboots and moves, with a real QEMU or storage daemon and its keeper. */
import { chmod, open, rename, stat, utimes, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { TrackedDisk } from '@n3x/agent/drivers/storage/changes/tracked-disk';
import * as fc from 'fast-check';
import t, { type Test } from 'tap';
import { loopDisk, tool } from '../pools/loop-disk.ts';
import { type Hypervisor, startKept } from './kept-guests.ts';
import { NOBODY, ViewHosts } from './view-hosts.ts';

const MIB = 1_048_576;
const BLOCK = 4_096;
const SIZE = 16 * MIB;

t.setTimeout(20 * 60_000);
const disks = { ext4: await loopDisk('ext4', 400, '-b', '4096'), xfs: await loopDisk('xfs', 512) };
t.teardown(() => Promise.all(Object.values(disks).map((disk) => disk.remove())));
for (const { path } of Object.values(disks)) await chmod(dirname(path), 0o755);

async function hostsOf(t: Test, type: keyof typeof disks, hypervisor: Hypervisor) {
  const hosts = await ViewHosts.create(t, disks[type].path, disks[type].path, SIZE / MIB);
  const start = () => startKept(hosts, hypervisor);
  await (await start()).write(0, 0, SIZE / 2, 1);
  const shutDown = async (): Promise<void> => {
    await hosts.guest?.shutDown();
    hosts.guest = undefined;
  };
  /** One round. Returns how the first volume was copied. */
  const round = async (id: string, base?: string) => {
    await hosts.round(id, base);
    return hosts.target.received.at(-hosts.both.length);
  };
  return { hosts, start, shutDown, round };
}

const block = (at: number) => ({ offset: at * BLOCK, length: BLOCK });

for (const hypervisor of ['qemu', 'cloud-hypervisor'] as const) {
  await t.test(`${hypervisor}: changes survive stops, also without n3xd, and a move`, async (t) => {
    const { hosts, start, shutDown, round } = await hostsOf(t, 'ext4', hypervisor);
    await hosts.take('s1');
    await hosts.source.must({ type: 'release', id: 's1' });
    await round('s2');
    for (const at of [2, 4]) {
      await hosts.guest?.write(0, at * BLOCK, BLOCK, 2);
      await shutDown();
      await hosts.restartDaemons();
      await start();
    }
    await hosts.guest?.write(0, 6 * BLOCK, BLOCK, 2);
    t.has(await round('s3', 's2'), { way: 'changes', sentBytes: 3 * BLOCK });
    await hosts.guest?.write(0, 8 * BLOCK, BLOCK, 2);
    await shutDown();
    await hosts.move(4, 's3');
    await (await start()).write(0, 10 * BLOCK, BLOCK, 2);
    t.has(await round('s5', 's3'), { way: 'changes', sentBytes: BLOCK }, 'the former host trusts its old image');
    t.ok((await hosts.target.read('s5', 'v1-0')).equals((await hosts.contents())[0] ?? Buffer.of()));
    await hosts.take('s6');
    t.same(await hosts.source.changes('s1', 's6', 'v1-0'), [2, 4, 6, 8, 10].map(block), 'as the next backup asks');
  });

  await t.test(`${hypervisor}: n3xd saves the changes of a guest that it has to kill`, async (t) => {
    const { hosts, start, round } = await hostsOf(t, 'ext4', hypervisor);
    await round('s1');
    await hosts.guest?.write(0, 0, BLOCK, 2);
    const image = hosts.image(0);
    if (hosts.guest) await (await TrackedDisk.of(hosts.guest, { image, directory: dirname(image) }))?.save();
    await hosts.stop();
    await start();
    t.has(await round('s2', 's1'), { way: 'changes', sentBytes: BLOCK });
  });
}

await t.test('of very many changes, nearby ones are joined', async (t) => {
  const hosts = await ViewHosts.create(t, disks.ext4.path, disks.ext4.path, 1_024);
  hosts.both.pop();
  const guest = await startKept(hosts, 'cloud-hypervisor');
  await hosts.take('s1');
  await hosts.source.must({ type: 'release', id: 's1' });
  await guest.io(0, Array.from({ length: 26_000 }, (_, at) => `discard -q ${2 * at * BLOCK} ${BLOCK}`).join('\n'));
  await guest.write(0, 1_000 * MIB, BLOCK, 1);
  await guest.shutDown();
  hosts.guest = undefined;
  await hosts.take('s2');
  t.same(await hosts.source.changes('s1', 's2', 'v1-0'), [{ offset: 0, length: 51_999 * BLOCK }, block(256_000)]);
});

const WRITE = fc.record({
  verb: fc.constantFrom('write -q -P 5', 'write -q -P 6', 'write -q -z -u', 'discard -q'),
  sector: fc.nat((SIZE - MIB) / 512),
  sectors: fc.constantFrom(1, 8, 9, 300, 2048),
});
const ORDERLY = ['reboot', 'stop', 'move', 'n3xd', 'nothing'] as const;
const STEP = fc.record({
  writes: fc.array(WRITE, { maxLength: 3 }),
  event: fc.constantFrom(...ORDERLY, 'reboot', 'crash', 'edit', 'rollback'),
  copy: fc.constantFrom('backup', 'replica', 'both', 'none'),
});

for (const [type, hypervisor] of [
  ['ext4', 'qemu'],
  ['xfs', 'qemu'],
  ['ext4', 'cloud-hypervisor'],
] as const) {
  await t.test(`${hypervisor} on ${type}: each incremental copy equals its source`, async (t) => {
    const { hosts, start, shutDown, round } = await hostsOf(t, type, hypervisor);
    const content = async () => (await hosts.contents())[0] ?? Buffer.of();
    let index = 2;
    let replica = 's1';
    await round(replica);
    await hosts.take('s2');
    await hosts.source.must({ type: 'release', id: 's2' });
    let backup = { id: 's2', data: await content(), isOrderly: true };
    const first = Buffer.from(backup.data);
    const events = {
      nothing: async () => undefined,
      n3xd: () => hosts.restartDaemons(),
      stop: shutDown,
      reboot: () => shutDown().then(start),
      move: () => shutDown().then(() => hosts.move(++index, replica)),
      crash: () => hosts.stop(),
      // As a tool that keeps the times of a file does it.
      async edit() {
        await shutDown();
        const { atime, mtime } = await stat(hosts.image(0));
        await using file = await open(hosts.image(0), 'r+');
        await file.write(`edit ${index}`, (index * 77_777) % SIZE);
        await utimes(hosts.image(0), atime, mtime);
      },
      async rollback() {
        await shutDown();
        await writeFile(`${hosts.image(0)}.old`, first);
        await tool('chown', String(NOBODY), `${hosts.image(0)}.old`);
        await rename(`${hosts.image(0)}.old`, hosts.image(0));
      },
    };
    const backUp = async (): Promise<void> => {
      const id = `s${++index}`;
      await hosts.take(id);
      const changes = await hosts.source.changes(backup.id, id, 'v1-0');
      if (backup.isOrderly) t.ok(changes, `${id} knows its changes`);
      const data = await hosts.source.read(id, 'v1-0');
      for (const { offset, length } of changes ?? [{ offset: 0, length: SIZE }])
        data.copy(backup.data, offset, offset, offset + length);
      t.ok(backup.data.equals(await content()), `the backup ${id}`);
      await hosts.source.must({ type: 'release', id });
      for (const host of [hosts.source, hosts.target]) await host.must({ type: 'drop', id: backup.id });
      backup = { id, data: backup.data, isOrderly: true };
    };
    const numRuns = fc.readConfigureGlobal().numRuns === undefined ? 25 : 200;
    for (const { writes, event, copy } of await fc.sample(STEP, { numRuns })) {
      const guest = hosts.guest ?? (await start());
      for (const { verb, sector, sectors } of writes) await guest.io(0, `${verb} ${sector * 512} ${sectors * 512}`);
      await events[event]();
      t.comment(event, copy);
      backup.isOrderly &&= ORDERLY.some((one) => one === event);
      if (copy === 'backup' || copy === 'both') await backUp();
      if (copy !== 'replica' && copy !== 'both' && event !== 'move') continue;
      const base = replica;
      replica = `s${++index}`;
      await round(replica, base);
      t.ok((await hosts.target.read(replica, 'v1-0')).equals(await content()), `the replica ${replica}`);
    }
  });
}
