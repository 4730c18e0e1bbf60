/** A real QEMU must survive the start and the end of its jobs while writes are in flight. */
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { scratch } from '@n3x/agent/base/test-scratch';
import {
  type DiskMirror,
  mirrorsAreReady,
  removeMirrors,
  SAFE_START_MAJOR,
  startMirrors,
} from '@n3x/agent/drivers/guests/disk-mirrors';
import { diskGuest } from '@n3x/agent/drivers/guests/test-disk-guest';
import t, { type Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { loopDisk } from '../pools/loop-disk.ts';

const MIB = 1_048_576;
/** The bitmaps of such a disk have their own pages. So QEMU crashes at once if it uses them after the job. */
const DISK_BYTES = 4096 * MIB;
const WRITES = 4;
const WRITE_BYTES = 32 * MIB;
const WAIT_MS = 120_000;

t.setTimeout(10 * 60_000);
const small = await loopDisk('ext4', 16);
t.teardown(() => small.remove());

async function sparse(path: string): Promise<string> {
  await using file = await open(path, 'w');
  await file.truncate(DISK_BYTES);
  return path;
}

/** A guest with a job that copies its disk into `directory`. */
async function copying(t: Test, directory: string) {
  const image = await sparse(join(await scratch(t), 'volume'));
  const target = await sparse(join(directory, 'copy'));
  const guest = await diskGuest([image], ['env', 'MALLOC_MMAP_THRESHOLD_=131072']);
  t.teardown(() => guest.end().then(() => rm(target, { force: true })));
  await startMirrors(guest, [{ name: 'data', image, offer: async (_, use) => void (await use(target)) }]);
  const allWritten = () =>
    until('all writes have succeeded', WAIT_MS, async () =>
      JSON.stringify(await guest.ask('query-blockstats')).includes(`"wr_bytes":${WRITES * WRITE_BYTES}`),
    );
  return {
    guest,
    allWritten,
    ready: () => until('the job is ready', WAIT_MS, () => mirrorsAreReady(guest, 1)),
    async beginWrites(): Promise<void> {
      const line = `qemu-io vd0 "aio_write -q -P 7 ${DISK_BYTES / 2} ${WRITE_BYTES}"`;
      for (let at = 0; at < WRITES; at += 1) await guest.ask('human-monitor-command', { 'command-line': line });
    },
    async survivesRemoval(): Promise<void> {
      await removeMirrors(guest);
      await allWritten();
      t.same([await guest.ask('query-jobs'), [...guest.notes]], [[], []]);
      t.match(await guest.ask('query-status'), { running: true });
    },
  };
}

await t.test('in an older QEMU, jobs start within one pause', async (t) => {
  const directory = await scratch(t);
  const images = [await sparse(join(directory, 'one')), await sparse(join(directory, 'two'))];
  const guest = await diskGuest(images);
  t.teardown(() => guest.end());
  const jobsAtPause: number[] = [];
  const note = async () => void jobsAtPause.push(((await guest.ask('query-jobs')) as unknown[]).length);
  const mirrors = images.map(
    (image): DiskMirror => ({
      name: 'data',
      image,
      offer: async (_, use) => void (await use(await sparse(`${image}.copy`))),
    }),
  );
  await startMirrors({ ...guest, note }, mirrors);
  const { qemu } = (await guest.ask('query-version')) as { qemu: { major: number } };
  t.same(jobsAtPause, qemu.major < SAFE_START_MAJOR ? [0, 2] : []);
  t.match(await guest.ask('query-status'), { running: true });
});

for (const isReady of [false, true]) {
  await t.test(`a job is removed ${isReady ? 'after' : 'before'} it is ready`, async (t) => {
    const { guest, ready, beginWrites, survivesRemoval } = await copying(t, await scratch(t));
    await (isReady ? ready() : guest.ask('job-pause', { id: 'n3x-copy-0' }));
    await beginWrites();
    await survivesRemoval();
  });
}

await t.test('a job with a full target waits for its removal', async (t) => {
  const { guest, ready, beginWrites, allWritten, survivesRemoval } = await copying(t, small.path);
  await ready();
  await beginWrites();
  await allWritten();
  await t.rejects(mirrorsAreReady(guest, 1), { code: 'ENOSPC' });
  for (const command of ['stop', 'cont']) await guest.ask(command);
  await t.rejects(mirrorsAreReady(guest, 1), /could not read or write/, 'also when QEMU has forgotten the cause');
  await survivesRemoval();
});
