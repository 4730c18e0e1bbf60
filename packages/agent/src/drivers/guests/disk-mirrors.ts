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
import { findDisk } from './guest-disks.ts';
import { whilePaused, withControl } from './guest-pause.ts';
import type { RunningGuest } from './running-guests.ts';

/** The names of n3x's jobs and of their targets begin with this. */
export const PREFIX = 'n3x-copy-';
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

type Job = Result<'query-block-jobs'>[number];

/** One image of a guest, and the file that gets its data. */
export interface DiskMirror {
  /** Name of the volume, for messages. */
  readonly name: string;
  readonly image: string;
  /** Makes an empty file of `bytes`, and calls `use` with a path at which QEMU can open it. */
  offer(bytes: number, use: (path: string) => Promise<unknown>): Promise<void>;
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

/** `devices` has the drive for the id of each job, which is also the name of its target. */
async function startJobs(control: Qmp, devices: ReadonlyMap<string, string>): Promise<void> {
  for (const [id, device] of devices) {
    await control.execute('blockdev-mirror', {
      'job-id': id,
      device,
      target: id,
      sync: 'full',
      granularity: GRANULARITY,
      // Writes go to both files, so the job catches up with every guest.
      'copy-mode': 'write-blocking',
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

/** Starts a job for each disk. After a rejection, some of them may run. */
export async function startMirrors(guest: RunningGuest, mirrors: readonly DiskMirror[]): Promise<void> {
  const devices = new Map<string, string>();
  for (const [at, { name, image, offer }] of mirrors.entries()) {
    const disk = await withControl(guest, (control) => findDisk(control, guest, image));
    if (disk === undefined) {
      const message = `the QEMU of ${guest.name} has no drive with the volume ${name}: restart or stop the VM first`;
      throw new DriverFailure('Unsupported', message, false);
    }
    const id = `${PREFIX}${at}`;
    // The caller syncs the target. If QEMU did, it would do so while the guest is paused.
    const target = { driver: 'file', discard: 'unmap', 'detect-zeroes': 'unmap', cache: { 'no-flush': true } };
    await offer(disk.bytes, (filename) =>
      withControl(guest, (control) => control.execute('blockdev-add', { ...target, 'node-name': id, filename })),
    );
    devices.set(id, disk.device);
  }
  const { qemu } = await withControl(guest, (control) => control.execute('query-version'));
  if (qemu.major >= STARTS_SAFELY) return await withControl(guest, (control) => startJobs(control, devices));
  await whilePaused(guest, async (control) => {
    assert(control !== undefined, 'only QEMU has jobs');
    await startJobs(control, devices);
    await jobsHaveBitmaps(control);
  });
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
    }
  });
}
