/**
 * QEMU's mirror jobs, which copy the disks of a running guest (qemu-qmp-ref(7), `blockdev-mirror`). A failing target
 * halts its job, and never fails a write of the guest. docs/internals/decisions/mirror-jobs.md has the rules.
 *
 * A job must only end while its guest is paused. Otherwise QEMU may crash: `mirror_run` in block/mirror.c frees its
 * bitmaps before it waits for the guest's writes, which still use them. Older versions also let writes use them before they
 * exist, so there a job must start in a pause too.
 *
 * Only {@link startJobs} starts a job. It keeps a bitmap of the guest's writes beside each one, by which
 * ../storage/copy/job-check.ts checks the job's result.
 *
 * Each function holds the control socket only briefly, because that serves one client.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { STORAGE_DAEMON } from '@n3x/core/runner/served-disks';
import type { Result } from '../qmp/commands.ts';
import type { Qmp } from '../qmp/qmp.ts';
import { unlessRefused } from '../qmp/request.ts';
import { hasFlaw } from '../qmp/versions.ts';
import { drain, endRecords, recordWrites } from './disk-bitmaps.ts';
import { isOutlet, outletOf, passingNode } from './disk-filters.ts';
import { endViews } from './disk-views.ts';
import { type Drive, findDisk, noDrive } from './guest-disks.ts';
import { whilePaused, withControl } from './guest-pause.ts';
import type { RunningGuest } from './running-guests.ts';

/** The names of n3x's jobs, of their bitmaps and of their targets begin with this. */
export const MIRROR_PREFIX = 'n3x-copy-';
/** Name prefix of a successor: a target that is to replace the guest's disk. */
export const SUCCESSOR_PREFIX = 'n3x-disk-';
/** Maximum time in ms for which a guest stays paused while its jobs start. */
const START_TIMEOUT_MS = 2_000;
/** Time in ms for a job to set itself up and to pause. Its I/O thread may be short of processor time. */
const PAUSE_TIMEOUT_MS = 60_000;
/** Time in ms for cancelled jobs to end. */
const END_TIMEOUT_MS = 10_000;
/** One sector, so that no write of a guest covers only part of a unit. That avoids the flaw `abortsOnShortZeros`. */
const GRANULARITY = 512;

type Job = Result<'query-block-jobs'>[number];

/**
 * The copy modes of a job, as options of `blockdev-mirror`. With direct I/O, the small granularity makes a job several
 * times slower.
 */
const COPY_MODES = {
  /** Writes go to both files, so the job catches up with every guest. */
  fine: { sync: 'full', 'copy-mode': 'write-blocking', granularity: GRANULARITY },
  /** Like `fine`, but with QEMU's default granularity. See {@link GRANULARITY}. */
  active: { sync: 'full', 'copy-mode': 'write-blocking' },
  /** Writes go only to the guest's disk, so the job falls behind a guest that writes faster than the job copies. */
  background: { sync: 'full' },
  /** Like `background`, for a job whose writes may later go to both files. See {@link GRANULARITY}. */
  fineBackground: { sync: 'full', granularity: GRANULARITY },
  /**
   * The caller copies the existing data. The job starts paused, and only records each write until it is resumed.
   */
  prefilled: { sync: 'none' },
} as const;

/** One job, and the drive that it copies. */
export interface MirrorJob extends Drive {
  /** Begins with {@link MIRROR_PREFIX}. It is also the name of the bitmap beside the job. */
  readonly id: string;
  /** The node of the target. */
  readonly target: string;
  readonly way: keyof typeof COPY_MODES;
  /** Bytes per second. Default: no limit. */
  readonly speed?: number;
}

/** A target that is to become the guest's disk. */
export interface Successor {
  /** The target's node name in QEMU. */
  readonly node: string;
  /** The path of the target, which must be as large as the disk. */
  readonly image: string;
  /** The copy mode of the job. */
  readonly way: MirrorJob['way'];
  /** Whether the target is a block device, and not a file. */
  readonly isDevice: boolean;
  /** Whether QEMU opens it with direct I/O, past the page cache. */
  readonly isDirect: boolean;
  readonly mayUseIoUring: boolean;
  /** Whether the guest sees only the first part of the image. */
  readonly isCut: boolean;
}

/** Runs `work` with a connection to QEMU or the storage daemon, while the guest is paused and has no request in progress. */
function whileIdle(guest: RunningGuest, work: (control: Qmp) => Promise<void>): Promise<number> {
  const drained = async (control: Qmp): Promise<void> => {
    await drain(control);
    await work(control);
  };
  return whilePaused(guest, (control) => (control === undefined ? withControl(guest, drained) : work(control)));
}

/** Returns the mirror jobs that n3x has started in this QEMU. */
export async function ownJobs(control: Qmp): Promise<Job[]> {
  const all = await control.execute('query-block-jobs');
  return all.filter(({ device }) => device.startsWith(MIRROR_PREFIX));
}

/** Waits until all jobs of n3x have ended, and returns them. */
async function waitForJobsToEnd(control: Qmp): Promise<Job[]> {
  for (const deadline = performance.now() + END_TIMEOUT_MS; performance.now() < deadline; await sleep(1)) {
    const jobs = await ownJobs(control);
    if (jobs.every(({ status }) => status === 'concluded')) return jobs;
  }
  throw new Error('its jobs did not end in time');
}

/** Whether every target has caught up with its disk. Rejects if a job has failed or ended. */
export async function areJobsReady(control: Qmp, count: number): Promise<boolean> {
  const jobs = await ownJobs(control);
  const ended = jobs.find(({ status }) => status === 'concluded');
  if (ended !== undefined || jobs.length !== count) throw new Error(ended?.error ?? 'somebody has cancelled its job');
  if (jobs.some((job) => job['io-status'] === 'nospace')) {
    throw Object.assign(new Error('No space left on device'), { code: 'ENOSPC' });
  }
  // A paused job was halted by an I/O error. Its `io-status` may not show that, because the command `cont` clears it.
  if (jobs.some(({ paused }) => paused)) throw new Error('QEMU could not read or write in the pool');
  return jobs.every(({ status }) => status === 'ready' || status === 'standby');
}

/**
 * Whether a job has set itself up. Until then, QEMU from 8.2 on may not record the guest's writes (`mirror_run` in
 * block/mirror.c; the commit 0f51f9c3420b ends that). No other status tells: a job that is paused before its first
 * instruction says `paused` too (`job_co_entry` in job.c).
 */
function isSetUp({ status, len }: Job): boolean {
  return status === 'ready' || status === 'standby' || len > 0;
}

/** Waits until `holds` is true of each of these jobs. Returns false after `limitMs`. Rejects if one has ended. */
async function waitForJobs(control: Qmp, jobs: readonly MirrorJob[], holds: (job: Job) => boolean, limitMs: number) {
  for (const deadline = performance.now() + limitMs; performance.now() < deadline; await sleep(1)) {
    const found = (await ownJobs(control)).filter(({ device }) => jobs.some(({ id }) => id === device));
    const ended = found.find(({ status }) => status === 'concluded');
    if (ended !== undefined || found.length < jobs.length)
      throw new Error(ended?.error ?? 'somebody has cancelled its job');
    if (found.every(holds)) return true;
  }
  return false;
}

/** Starts jobs whose targets QEMU has open. When it resolves, each `prefilled` job is paused, and records every write. */
export async function startJobs(control: Qmp, jobs: readonly MirrorJob[]): Promise<void> {
  for (const { id, device, node, bytes, target, way, speed = 0 } of jobs) {
    await recordWrites(control, [{ name: id, node, bytes }]);
    await control.execute('blockdev-mirror', {
      'job-id': id,
      device,
      target,
      speed,
      ...COPY_MODES[way],
      // This stops only the job. With `report`, it would end while the guest runs.
      'on-source-error': 'stop',
      'on-target-error': 'stop',
      'auto-dismiss': false,
    });
  }
  const prefilled = jobs.filter(({ way }) => way === 'prefilled');
  if (!(await waitForJobs(control, prefilled, isSetUp, PAUSE_TIMEOUT_MS)))
    throw new Error('QEMU does not start the copy of its disks');
  for (const { id } of prefilled) await control.execute('job-pause', { id });
  const isPaused = ({ status }: Job) => status === 'paused' || status === 'standby';
  if (!(await waitForJobs(control, prefilled, isPaused, PAUSE_TIMEOUT_MS)))
    throw new Error('QEMU does not pause the copy of its disks');
}

/** Opens a successor in QEMU as a raw node. */
async function addSuccessor(control: Qmp, successor: Successor, bytes: number): Promise<void> {
  const { node, image: filename, isDevice, isDirect, mayUseIoUring, isCut } = successor;
  const add = (aio: string) => {
    const sharedOptions = { discard: 'unmap', cache: { direct: isDirect } };
    const file = { driver: isDevice ? 'host_device' : 'file', filename, aio, ...sharedOptions };
    return control.execute('blockdev-add', {
      driver: 'raw',
      'node-name': node,
      file,
      ...sharedOptions,
      ...(isCut && { size: bytes }),
    });
  };
  // Fall back to threads, because not every build of QEMU has io_uring.
  if (!mayUseIoUring || (await unlessRefused(add('io_uring'))) === undefined) await add('threads');
}

/** Lets the jobs of prefilled targets copy the writes since their start. From QEMU 8.2 on, later writes go to both files. */
export async function mirrorWrites(control: Qmp): Promise<void> {
  const canChange = !(await hasFlaw(control, 'fixesCopyMode'));
  for (const { device: id } of await ownJobs(control)) {
    await control.execute('job-resume', { id });
    if (canChange) await control.execute('block-job-change', { id, type: 'mirror', 'copy-mode': 'write-blocking' });
  }
}

/** Starts the job that copies the image of a volume into its successor. After a rejection, the job may run. */
export async function startSuccessor(
  guest: RunningGuest,
  volume: { readonly name: string; readonly image: string },
  successor: Successor,
): Promise<MirrorJob> {
  await withControl(guest, endViews);
  const disk = await withControl(guest, (control) => findDisk(control, guest, volume.image));
  if (disk === undefined) throw noDrive(guest.name, volume.name);
  await withControl(guest, (control) => addSuccessor(control, successor, disk.bytes));
  // The target takes the place of an outlet, so it must be one.
  const target = isOutlet(disk.device) ? outletOf(successor.node) : successor.node;
  if (target !== successor.node)
    await withControl(guest, (control) => control.execute('blockdev-add', passingNode(target, successor.node)));
  const job = { ...disk, id: `${MIRROR_PREFIX}0`, target, way: successor.way };
  const mustPause = await withControl(guest, (control) => hasFlaw(control, 'startsMirrorsUnsafely'));
  if (!mustPause) await withControl(guest, (control) => startJobs(control, [job]));
  else {
    await whileIdle(guest, async (control) => {
      await startJobs(control, [job]);
      // If a target cannot make holes, its job has its bitmaps long before it has a length.
      await waitForJobs(control, [job], isSetUp, START_TIMEOUT_MS);
    });
  }
  return job;
}

/** Ends `count` ready jobs of a paused guest. If it resolves, each target has the data that its disk has now. */
export async function detachMirrors(control: Qmp, count: number): Promise<void> {
  if (!(await areJobsReady(control, count))) {
    throw new Error((await ownJobs(control)).find(({ error }) => error)?.error ?? 'its jobs are not ready');
  }
  // For a ready job, this command completes the target, and leaves the guest on its own disk.
  for (let at = 0; at < count; at += 1) {
    await control.execute('block-job-cancel', { device: `${MIRROR_PREFIX}${at}` });
  }
  const jobs = await waitForJobsToEnd(control);
  const failed = jobs.find(({ error }) => error !== undefined);
  if (failed !== undefined || jobs.length !== count) throw new Error(failed?.error ?? 'somebody has cancelled its job');
}

/** Removes all jobs, their bitmaps and targets of n3x from a guest, whichever n3xd has started them. Running jobs need a pause. */
export async function removeMirrors(guest: RunningGuest): Promise<void> {
  const running = (await withControl(guest, ownJobs)).filter(({ status }) => status !== 'concluded');
  if (running.length > 0) {
    await whileIdle(guest, async (control) => {
      // QEMU refuses if the job is just ending by itself. The wait below notices a job that keeps running.
      for (const { device: id } of running) await control.execute('job-cancel', { id }).catch(() => undefined);
      await waitForJobsToEnd(control);
    });
  }
  await withControl(guest, async (control) => {
    for (const { device: id } of await waitForJobsToEnd(control)) await control.execute('job-dismiss', { id });
    await endRecords(control, MIRROR_PREFIX);
    const nodes = (await control.execute('query-named-block-nodes', { flat: true })).map((one) => one['node-name']);
    const remove = (name: string) => control.execute('blockdev-del', { 'node-name': name });
    for (const name of nodes) if (name.startsWith(MIRROR_PREFIX)) await remove(name);
    // QEMU refuses to delete the nodes that the guest uses: its old disk, or its successor.
    const disks = nodes.filter((name) => name.startsWith(SUCCESSOR_PREFIX) || name.startsWith(STORAGE_DAEMON.prefix));
    for (const name of [...nodes.filter(isOutlet), ...disks]) await unlessRefused(remove(name));
  });
}
