/** A real QEMU must survive the start and the end of its jobs while writes are in flight, and must miss no write. */
import { once } from 'node:events';
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { scratch } from '@n3x/agent/base/test-scratch';
import {
  areJobsReady,
  mirrorWrites,
  removeMirrors,
  SUCCESSOR_PREFIX,
  type Successor,
  startSuccessor,
} from '@n3x/agent/drivers/guests/disk-mirrors';
import { withControl } from '@n3x/agent/drivers/guests/guest-pause';
import type { RunningGuest } from '@n3x/agent/drivers/guests/running-guests';
import { diskGuest, holdBack } from '@n3x/agent/drivers/guests/test-disk-guest';
import { checkJob, UncachedImage } from '@n3x/agent/drivers/storage/copy/job-check';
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

function startJob(guest: RunningGuest, image: string, target: string, way: Successor['way']) {
  const options = { isDevice: false, isDirect: false, mayUseIoUring: false, isCut: false };
  return startSuccessor(
    guest,
    { name: 'data', image },
    { ...options, node: `${SUCCESSOR_PREFIX}1`, image: target, way },
  );
}

const isReady = (guest: RunningGuest) => withControl(guest, (control) => areJobsReady(control, 1));

/** A guest with a job that copies its disk into `directory`. */
async function copying(t: Test, directory: string) {
  const image = await sparse(join(await scratch(t), 'volume'));
  const target = await sparse(join(directory, 'copy'));
  const guest = await diskGuest([image], ['env', 'MALLOC_MMAP_THRESHOLD_=131072']);
  t.teardown(() => guest.end().then(() => rm(target, { force: true })));
  await startJob(guest, image, target, 'fine');
  const allWritten = () =>
    until('all writes have succeeded', WAIT_MS, async () =>
      JSON.stringify(await guest.ask('query-blockstats')).includes(`"wr_bytes":${WRITES * WRITE_BYTES}`),
    );
  return {
    guest,
    allWritten,
    ready: () => until('the job is ready', WAIT_MS, () => isReady(guest)),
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

await t.test('in an older QEMU, a job starts within a pause', async (t) => {
  const directory = await scratch(t);
  const image = await sparse(join(directory, 'volume'));
  const guest = await diskGuest([image]);
  t.teardown(() => guest.end());
  const jobsAtPause: number[] = [];
  const note = async () => void jobsAtPause.push(((await guest.ask('query-jobs')) as unknown[]).length);
  await startJob({ ...guest, note }, image, await sparse(`${image}.copy`), 'fine');
  const { qemu } = (await guest.ask('query-version')) as { qemu: { major: number } };
  t.same(jobsAtPause, qemu.major < 9 ? [0, 1] : []);
  t.match(await guest.ask('query-status'), { running: true });
});

for (const waits of [false, true]) {
  await t.test(`a job is removed ${waits ? 'after' : 'before'} it is ready`, async (t) => {
    const { guest, ready, beginWrites, survivesRemoval } = await copying(t, await scratch(t));
    await (waits ? ready() : guest.ask('job-pause', { id: 'n3x-copy-0' }));
    await beginWrites();
    await survivesRemoval();
  });
}

await t.test('a job with a full target waits for its removal', async (t) => {
  const { guest, ready, beginWrites, allWritten, survivesRemoval } = await copying(t, small.path);
  await ready();
  await beginWrites();
  await allWritten();
  await t.rejects(isReady(guest), { code: 'ENOSPC' });
  for (const command of ['stop', 'cont']) await guest.ask(command);
  await t.rejects(isReady(guest), /could not read or write/, 'also when QEMU has forgotten the cause');
  await survivesRemoval();
});

/** A guest, and the means to start a job into a target that the caller would fill. */
async function prefilling(t: Test, hasIoThread = false) {
  const directory = await scratch(t);
  const image = await sparse(join(directory, 'volume'));
  const target = await sparse(join(directory, 'copy'));
  const guest = await diskGuest([image], [], hasIoThread);
  t.teardown(() => guest.end());
  return {
    guest,
    image,
    target,
    start: () => startJob(guest, image, target, 'prefilled'),
    async byteOfCopy(offset: number): Promise<number | undefined> {
      await using file = await open(target, 'r');
      return (await file.read(Buffer.alloc(1), 0, 1, offset)).buffer[0];
    },
  };
}

await t.test('a job that starts paused records each write, although its I/O thread is late', async (t) => {
  const { guest, start, byteOfCopy } = await prefilling(t, true);
  const [thread] = (await guest.ask('query-iothreads')) as { 'thread-id': number }[];
  for (let round = 1; round <= 3; round += 1) {
    const holder = holdBack(thread?.['thread-id'], 100);
    const ended = once(holder, 'exit');
    await once(holder.stdout, 'data');
    await start().finally(() => holder.kill('SIGKILL') && ended);
    t.match(await guest.ask('query-jobs'), [{ status: /^standby$/ }], 'it was ready before its pause');
    await guest.write(0, round * MIB, 4_096, round);
    t.equal(await byteOfCopy(round * MIB), 0, 'it copies nothing yet');
    await withControl(guest, mirrorWrites);
    await until('the write has arrived', WAIT_MS, async () => (await byteOfCopy(round * MIB)) === round);
    await removeMirrors(guest);
  }
});

await t.test('the check of a job', async (t) => {
  /** Writes to a guest whose job is paused. `watch` runs during the check. */
  const checked = async (t: Test, watch: (copying: Awaited<ReturnType<typeof prefilling>>) => Promise<unknown>) => {
    const copying = await prefilling(t);
    const { guest, image, target } = copying;
    const job = await copying.start();
    await guest.write(0, 3_000 * MIB + 512, 512, 7);
    await using copy = await UncachedImage.open(target);
    const { signal } = new AbortController();
    const check = { guest, job, volume: 'data', source: image, copy, signal, watch: () => watch(copying) };
    const outcome = await checkJob(check, 2_000).catch((error: unknown) => error);
    await removeMirrors(guest);
    t.notMatch(JSON.stringify(await guest.ask('query-named-block-nodes')), /name":"n3x-/, 'no bitmap is left');
    t.same(await guest.ask('query-block-exports'), []);
    return outcome;
  };
  await t.test('finds a write that never arrives', async (t) => {
    t.match(await checked(t, async () => undefined), { reason: 'CopyBroken', message: /volume data lacks 4 KiB/ });
  });
  await t.test('waits for a write that is late', async (t) => {
    let calls = 0;
    const resumeLater = async ({ guest, byteOfCopy }: Awaited<ReturnType<typeof prefilling>>) => {
      if (++calls !== 2) return;
      await withControl(guest, mirrorWrites);
      await until('the write has arrived', WAIT_MS, async () => (await byteOfCopy(3_000 * MIB + 512)) === 7);
    };
    t.equal(await checked(t, resumeLater), undefined);
  });
  await t.test('does not wait for a block that the guest keeps writing', async (t) => {
    t.equal(await checked(t, ({ guest }) => guest.write(0, 3_000 * MIB, 512, 8)), undefined);
  });
});
