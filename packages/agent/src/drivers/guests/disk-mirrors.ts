/**
 * QEMU's mirror jobs, which copy the disks of a running guest (qemu-qmp-ref(7), `blockdev-mirror`). A failing target
 * halts its job, and never fails a write of the guest. docs/internals/decisions/live-copies.md compares them with other jobs.
 *
 * A job must only end while its guest is paused. Otherwise QEMU may crash: `mirror_run` in block/mirror.c frees its
 * bitmaps before it waits for the guest's writes, which still use them. Older versions also let writes use them before they
 * exist, so there a job must start in a pause too.
 *
 * Each function holds the control socket only briefly, because that serves one client.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '@n3x/core/base/assert';
import { DriverFailure } from '../../base/failure.ts';
import type { Result } from '../qmp/commands.ts';
import type { Qmp } from '../qmp/qmp.ts';
import { unlessRefused } from '../qmp/request.ts';
import { findDisk } from './guest-disks.ts';
import { whilePaused, withControl } from './guest-pause.ts';
import type { RunningGuest } from './running-guests.ts';

/** The names of n3x's jobs and of their targets begin with this. */
export const PREFIX = 'n3x-copy-';
/** The name of a target that is to become the guest's disk begins with this. */
export const SUCCESSOR = 'n3x-disk-';
/** The major version of QEMU from which on a job may surely start while its guest writes. */
export const STARTS_SAFELY = 9;
/** Longest pause in ms for the start of a job. */
const START_MS = 2_000;
/** Time in ms for cancelled jobs to end. */
const END_MS = 10_000;
/**
 * Unit of the copy in bytes: one sector, so that no write of a guest lies inside a unit. For zeros written there, some
 * versions of QEMU compute a negative length (`do_sync_target_write` in block/mirror.c).
 */
export const GRANULARITY = 512;
/** The major version of QEMU that needs this unit for a full copy whose writes go to both files. */
export const NEEDS_GRANULARITY = 10;

type Job = Result<'query-block-jobs'>[number];

/** How a job copies. With direct I/O, the small unit makes it several times slower. */
const WAYS = {
  /** Writes go to both files, so the job catches up with every guest. */
  fine: { sync: 'full', 'copy-mode': 'write-blocking', granularity: GRANULARITY },
  /** The same in QEMU's own unit. See {@link NEEDS_GRANULARITY}. */
  active: { sync: 'full', 'copy-mode': 'write-blocking' },
  /** It falls behind a guest that writes faster than it copies. */
  background: { sync: 'full' },
  /** The caller copies the present data. The job starts paused, and only notes each write until {@link mirrorWrites}. */
  prefilled: { sync: 'none' },
} as const;

/** A target that is to become the guest's disk. */
export interface Successor {
  readonly node: string;
  readonly way: keyof typeof WAYS;
  readonly isDevice: boolean;
  readonly isDirect: boolean;
  readonly mayUseIoUring: boolean;
  /** Whether the guest sees only the first part of the image. */
  readonly isCut: boolean;
}

/** One image of a guest, and the file that gets its data. */
export interface DiskMirror {
  /** Name of the volume, for messages. */
  readonly name: string;
  readonly image: string;
  /** Makes an empty file of `bytes`, and calls `use` with a path at which QEMU can open it. */
  offer(bytes: number, use: (path: string) => Promise<unknown>): Promise<void>;
  readonly successor?: Successor;
}

/** The jobs of n3x. */
export async function ownJobs(control: Qmp): Promise<Job[]> {
  const all = await control.execute('query-block-jobs');
  return all.filter(({ device }) => device.startsWith(PREFIX));
}

/** Waits until all jobs of n3x have ended, and returns them. */
async function endedJobs(control: Qmp): Promise<Job[]> {
  for (const deadline = performance.now() + END_MS; performance.now() < deadline; await sleep(1)) {
    const jobs = await ownJobs(control);
    if (jobs.every(({ status }) => status === 'concluded')) return jobs;
  }
  throw new Error('its jobs did not end in time');
}

/** Whether every target has caught up with its disk. Rejects if a job has failed or ended. */
export async function areReady(control: Qmp, count: number): Promise<boolean> {
  const jobs = await ownJobs(control);
  const ended = jobs.find(({ status }) => status === 'concluded');
  if (ended !== undefined || jobs.length !== count) throw new Error(ended?.error ?? 'somebody has cancelled its job');
  if (jobs.some((job) => job['io-status'] === 'nospace')) {
    throw Object.assign(new Error('No space left on device'), { code: 'ENOSPC' });
  }
  // The command `cont` clears the `io-status` of a halted job, and leaves it paused.
  if (jobs.some(({ paused }) => paused)) throw new Error('QEMU could not read or write in the pool');
  return jobs.every(({ status }) => status === 'ready' || status === 'standby');
}

/** The drive for the id of each job. The id is also the name of its target, unless that is a successor. */
type Drives = ReadonlyMap<string, { readonly device: string; readonly successor: Successor | undefined }>;

async function startJobs(control: Qmp, devices: Drives): Promise<void> {
  for (const [id, { device, successor }] of devices) {
    await control.execute('blockdev-mirror', {
      'job-id': id,
      device,
      target: successor?.node ?? id,
      ...WAYS[successor?.way ?? 'fine'],
      // This stops only the job. With `report`, it would end while the guest runs.
      'on-source-error': 'stop',
      'on-target-error': 'stop',
      'auto-dismiss': false,
    });
  }
}

/** A job has its bitmaps before it knows its length. If its target makes no holes, the length comes only after `START_MS`. */
async function jobsHaveBitmaps(control: Qmp): Promise<void> {
  for (const deadline = performance.now() + START_MS; performance.now() < deadline; await sleep(1)) {
    if ((await ownJobs(control)).every(({ status, len }) => status !== 'running' || len > 0)) return;
  }
}

async function addSuccessor(control: Qmp, successor: Successor, filename: string, bytes: number): Promise<void> {
  const { node, isDevice, isDirect, mayUseIoUring, isCut } = successor;
  const add = (aio: string) => {
    const both = { discard: 'unmap', cache: { direct: isDirect } };
    const file = { driver: isDevice ? 'host_device' : 'file', filename, aio, ...both };
    return control.execute('blockdev-add', {
      driver: 'raw',
      'node-name': node,
      file,
      ...both,
      ...(isCut && { size: bytes }),
    });
  };
  // Not every build of QEMU has it.
  if (!mayUseIoUring || (await unlessRefused(add('io_uring'))) === undefined) await add('threads');
}

async function pauseJob(control: Qmp, id: string): Promise<void> {
  await control.execute('job-pause', { id });
  for (const deadline = performance.now() + END_MS; performance.now() < deadline; await sleep(1)) {
    if ((await ownJobs(control)).every(({ status }) => status === 'paused' || status === 'standby')) return;
  }
  throw new Error('its job did not pause in time');
}

/** Lets the jobs of prefilled targets copy the writes since their start. From QEMU 8.2 on, later writes go to both files. */
export async function mirrorWrites(control: Qmp): Promise<void> {
  const canChange = (await control.execute('query-commands')).some(({ name }) => name === 'block-job-change');
  for (const { device: id } of await ownJobs(control)) {
    await control.execute('job-resume', { id });
    if (canChange) await control.execute('block-job-change', { id, type: 'mirror', 'copy-mode': 'write-blocking' });
  }
}

/** Starts a job for each disk. After a rejection, some of them may run. */
export async function startMirrors(guest: RunningGuest, mirrors: readonly DiskMirror[]): Promise<void> {
  const devices = new Map<string, { device: string; successor: Successor | undefined }>();
  for (const [at, { name, image, offer, successor }] of mirrors.entries()) {
    const disk = await withControl(guest, (control) => findDisk(control, guest, image));
    if (disk === undefined) {
      const message = `the QEMU of ${guest.name} has no drive with the volume ${name}: restart or stop the VM first`;
      throw new DriverFailure('Unsupported', message, false);
    }
    const id = `${PREFIX}${at}`;
    // The caller syncs the target. If QEMU did, it would do so while the guest is paused.
    const target = { driver: 'file', discard: 'unmap', 'detect-zeroes': 'unmap', cache: { 'no-flush': true } };
    await offer(disk.bytes, (filename) =>
      withControl<unknown>(guest, (control) =>
        successor === undefined
          ? control.execute('blockdev-add', { ...target, 'node-name': id, filename })
          : addSuccessor(control, successor, filename, disk.bytes),
      ),
    );
    devices.set(id, { device: disk.device, successor });
  }
  const { qemu } = await withControl(guest, (control) => control.execute('query-version'));
  if (qemu.major >= STARTS_SAFELY) await withControl(guest, (control) => startJobs(control, devices));
  else {
    await whilePaused(guest, async (control) => {
      assert(control !== undefined, 'only QEMU has jobs');
      await startJobs(control, devices);
      await jobsHaveBitmaps(control);
    });
  }
  for (const [id, { successor }] of devices)
    if (successor?.way === 'prefilled') await withControl(guest, (control) => pauseJob(control, id));
}

/** Whether all `count` targets have the data of their disks, and follow each write. Rejects if a job has failed or ended. */
export function mirrorsAreReady(guest: RunningGuest, count: number): Promise<boolean> {
  return withControl(guest, (control) => areReady(control, count));
}

/** Ends `count` ready jobs of a paused guest. If it resolves, each target has the data that its disk has now. */
export async function detachMirrors(control: Qmp, count: number): Promise<void> {
  if (!(await areReady(control, count))) {
    throw new Error((await ownJobs(control)).find(({ error }) => error)?.error ?? 'its jobs are not ready');
  }
  // For a ready job, this command completes the target, and leaves the guest on its own disk.
  for (let at = 0; at < count; at += 1) {
    await control.execute('block-job-cancel', { device: `${PREFIX}${at}` });
  }
  const jobs = await endedJobs(control);
  const failed = jobs.find(({ error }) => error !== undefined);
  if (failed !== undefined || jobs.length !== count) throw new Error(failed?.error ?? 'somebody has cancelled its job');
}

/** Removes all jobs and targets of n3x from a guest, whichever n3xd has started them. Running jobs need a pause. */
export async function removeMirrors(guest: RunningGuest): Promise<void> {
  const running = (await withControl(guest, ownJobs)).filter(({ status }) => status !== 'concluded');
  if (running.length > 0) {
    await whilePaused(guest, async (control) => {
      assert(control !== undefined, 'only QEMU has jobs');
      // QEMU refuses if the job is just ending by itself. The next step finds a job that goes on.
      for (const { device: id } of running) await control.execute('job-cancel', { id }).catch(() => undefined);
      await endedJobs(control);
    });
  }
  await withControl(guest, async (control) => {
    for (const { device: id } of await endedJobs(control)) await control.execute('job-dismiss', { id });
    for (const { 'node-name': name } of await control.execute('query-named-block-nodes', { flat: true })) {
      if (name.startsWith(PREFIX)) await control.execute('blockdev-del', { 'node-name': name });
      // QEMU refuses for the one that a drive has.
      if (name.startsWith(SUCCESSOR)) await unlessRefused(control.execute('blockdev-del', { 'node-name': name }));
    }
  });
}
