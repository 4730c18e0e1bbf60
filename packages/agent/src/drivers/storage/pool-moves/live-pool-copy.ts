/**
 * Copies a running guest's volume into another pool with a mirror job of QEMU, and switches the guest to the copy. The
 * switch renames the copy's directory, which makes it the volume.
 */
import { join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { open, rm } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, readJsonFile } from '../../../base/files.ts';
import { replaceLink } from '../../../base/guarded-files.ts';
import { processIdentity } from '../../../base/process-identity.ts';
import { pause } from '../../../base/waiting.ts';
import { drain } from '../../guests/disk-bitmaps.ts';
import {
  areJobsReady,
  type MirrorJob,
  mirrorWrites,
  ownJobs,
  removeMirrors,
  SUCCESSOR_PREFIX,
  type Successor,
  startSuccessor,
} from '../../guests/disk-mirrors.ts';
import { switchDisk } from '../../guests/disk-switch.ts';
import { announceSize, findDisk } from '../../guests/guest-disks.ts';
import { withControl } from '../../guests/guest-pause.ts';
import { isPausedAt, setPaused, withApi } from '../../guests/http-apis.ts';
import { PAUSES, type RunningGuest } from '../../guests/running-guests.ts';
import { imageSupport, whyNoIoUring } from '../../host/io-support.ts';
import { unlessRefused } from '../../qmp/request.ts';
import { hasFlaw } from '../../qmp/versions.ts';
import { COPY_FILE } from '../copy/copy-store.ts';
import { dropCached } from '../copy/image-file.ts';
import { checkJob, UncachedImage } from '../copy/job-check.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';
import { isFirmwareVolume } from '../snapshots/view-choice.ts';
import type { CopyOrder, PoolCopy } from './pool-copy.ts';

/**
 * The record of a switch. It is written into the copy's directory just before the switch, and removed once the switch
 * is finished or undone.
 */
const SWITCH_FILE = 'switch.json';
/** The interval between two polls of the job: the fraction `part` of its time so far, within these limits in ms. */
const POLL = { shortestMs: 10, longestMs: 1_000, part: 1 / 50 };
/** The copy counts as caught up with this many bytes left. They are copied during the guest's pause. */
const BACKLOG_BYTES = 8 * 1_048_576;
/**
 * A job that does not slow down the guest's writes counts as stuck if its backlog reaches no new minimum for this many
 * ms.
 */
const STUCK_MS = 60_000;
const API_TIMEOUT_MS = 30_000;
/** A mirror job writes up to this much at a time (its default `buf-size`), so it can fail while a little space is left. */
const JOB_BUFFER_BYTES = 16 * 1_048_576;

const recordSchema = z.object({
  vm: z.string(),
  /** The process of the guest's QEMU. */
  pid: z.int(),
  /** Tells that process from later ones with the same pid. From `processIdentity`. */
  process: z.string(),
  /** The link by which the VM's runner finds the image. */
  link: z.string(),
  /** QEMU's node name for the copy. */
  node: z.string(),
  /** The directory of the copy. */
  copy: z.string(),
  /** The name that this directory gets in the switch. */
  volume: z.string(),
  /** Whether the guest was running, and so must be resumed. */
  resumes: z.boolean(),
});
type SwitchRecord = z.infer<typeof recordSchema>;

/** Cleans up after a switch. If the copy has become the volume, it also points the runner's link at that. */
async function cleanUpSwitch({ link, copy, volume }: SwitchRecord): Promise<void> {
  if (!(await exists(volume))) return await rm(join(copy, SWITCH_FILE), { force: true });
  await replaceLink(link, join(volume, IMAGE_FILE));
  for (const file of [COPY_FILE, SWITCH_FILE]) await rm(join(volume, file), { force: true });
}

/**
 * Finishes an interrupted switch to the image in a directory, which may rename the directory. Until this has resolved,
 * a guest may be using that image, so nothing may delete it.
 */
export async function settleSwitch(directory: string): Promise<void> {
  const record = await readJsonFile(join(directory, SWITCH_FILE), recordSchema);
  // If the guest has ended, there is nothing to finish: it never ran on an image whose directory still has the name of
  // a copy.
  if (record === undefined || (await processIdentity(record.pid)) !== record.process) return;
  await withControl({ name: record.vm, pid: record.pid }, async (control) => {
    const resumes = record.resumes || (await unlessRefused(control.runState())) === 'running';
    await switchDisk(control, 'job-cancel', { ...record, resumes });
  });
  if (record.resumes) await setPaused(record.pid, false, API_TIMEOUT_MS);
  await cleanUpSwitch(record);
}

/** The live copy of one volume into another pool. The caller must remove its mirror job, after success or failure. */
export class LivePoolCopy {
  readonly #copy: PoolCopy;
  readonly #guest: RunningGuest;
  readonly #order: CopyOrder;
  readonly #node: string;
  #job: MirrorJob | undefined;

  constructor(copy: PoolCopy, guest: RunningGuest, order: CopyOrder) {
    this.#copy = copy;
    this.#guest = guest;
    this.#order = order;
    // The firmware's volume may move along with a disk, and then has the same index.
    this.#node = `${SUCCESSOR_PREFIX}${order.move}${isFirmwareVolume(order.volume) ? '-efi' : ''}`;
  }

  /** Resolves once the copy has all data, and follows the guest's writes. */
  async fill(signal: AbortSignal): Promise<void> {
    const guest = this.#guest;
    const { source, target, image } = this.#copy;
    // With a block device on either side, n3xd copies the existing data itself (`prefilled`). QEMU would read all of a
    // device, and write zeros for every hole, which LVM and ZFS store.
    const hasDevice = ![source, target].every(({ driver }) => driver instanceof DirectoryPool);
    const mayAbort = await withControl(guest, (control) => hasFlaw(control, 'abortsOnShortZeros'));
    // Between files, QEMU copies, and each write of the guest waits for both files (`active`). Some versions of QEMU can
    // do that only with a slow, fine granularity, so it first tries without the waiting (`background`).
    const copyMode = hasDevice ? 'prefilled' : mayAbort ? 'background' : 'active';
    // A firmware volume is not a disk: the guest sees only the first part of its image.
    const isDisk = !isFirmwareVolume(source.stamp);
    const guestDisk = await withControl(guest, (control) => findDisk(control, guest, source.image));
    // The guest must have the volume's current size before the job starts.
    if (isDisk && guestDisk !== undefined && guestDisk.bytes < source.bytes)
      await announceSize(guest, source.image, source.bytes);
    if (guest.hypervisor !== 'qemu' && guestDisk?.bytes !== source.bytes) {
      const message = `${guest.name} does not get all of ${source.stamp.name} from a storage daemon: restart or stop it first`;
      throw new DriverFailure('Unsupported', message, false);
    }
    const support = await imageSupport(image);
    const isDirect = isDisk && this.#order.guest?.isCached !== true && support.whyNoDirectIo === undefined;
    // Describes the copy to QEMU, as the image that will replace the guest's present one.
    const successor = {
      node: this.#node,
      image,
      isDevice: support.isDevice === true,
      isDirect,
      mayUseIoUring: isDirect && (support.whyNoIoUring ?? (await whyNoIoUring(undefined))) === undefined,
      isCut: !isDisk,
    };
    // The copy is open from the start, so that the final sync reports every write that the disk has lost.
    await using file = await open(image, 'r');
    const volume = { name: source.stamp.name, image: source.image };
    const start = async (way: Successor['way']): Promise<void> => {
      this.#job = await startSuccessor(guest, volume, { ...successor, way });
    };
    await start(copyMode);
    if (copyMode === 'prefilled') {
      if (!(source.driver instanceof DirectoryPool)) await dropCached(source.image);
      // The callback only connects to QEMU, which ends the copy if the guest has gone.
      await this.#copy.fill(signal, () => withControl(guest, async () => undefined));
      await withControl(guest, mirrorWrites);
    }
    if (!(await this.#catchUp(signal, copyMode !== 'active'))) {
      if (copyMode === 'prefilled')
        throw new DriverFailure('HostError', 'the copy does not catch up: try when the guest writes less', false);
      // The guest writes faster than the `background` job copies. Start again in the mode that always catches up.
      await removeMirrors(guest);
      await start('fine');
      await this.#catchUp(signal, false);
    }
    await file.datasync();
  }

  /** Rejects unless the filled copy has what the guest has written since its job began. */
  async check(signal: AbortSignal): Promise<void> {
    assert(this.#job !== undefined, 'a copy is filled before its check');
    const { source, image } = this.#copy;
    await using copy = await UncachedImage.open(image);
    const names = { volume: source.stamp.name, source: source.image };
    await checkJob({ guest: this.#guest, job: this.#job, ...names, copy, signal, watch: () => this.inspect() });
  }

  /** Returns the progress of the job. Rejects if the job has failed, or the pool is down to its reserve. */
  async inspect(): Promise<{ readonly isReady: boolean; readonly leftBytes: number }> {
    const { isReady, jobs } = await withControl(this.#guest, async (control) => ({
      isReady: await areJobsReady(control, 1),
      jobs: await ownJobs(control),
    })).catch(async (error: unknown) => {
      // QEMU forgets why a job has halted when its guest continues, so ask the pool.
      await this.#copy.requireFreeSpace(JOB_BUFFER_BYTES);
      throw error;
    });
    const { offset = 0, len = 0 } = jobs[0] ?? {};
    await this.#copy.check(len === 0 ? 0 : (this.#copy.source.bytes * offset) / len);
    return { isReady, leftBytes: len - offset };
  }

  /** Waits until the copy has caught up. With `mayFallBehind`, returns false if the job is stuck. */
  async #catchUp(signal: AbortSignal, mayFallBehind: boolean): Promise<boolean> {
    const beganMs = performance.now();
    let lowestBacklog = { leftBytes: Number.POSITIVE_INFINITY, atMs: beganMs };
    for (;;) {
      const restMs = Math.min(POLL.longestMs, (performance.now() - beganMs) * POLL.part);
      await pause(Math.max(POLL.shortestMs, restMs), signal);
      signal.throwIfAborted();
      const { isReady, leftBytes } = await this.inspect();
      if (isReady && leftBytes <= BACKLOG_BYTES) return true;
      // A job learns its size only after its start.
      if (leftBytes > 0 && leftBytes < lowestBacklog.leftBytes) lowestBacklog = { leftBytes, atMs: performance.now() };
      if (mayFallBehind && performance.now() - lowestBacklog.atMs > STUCK_MS) return false;
    }
  }

  /**
   * Switches the guest to the copy, which must have its `stamp.json`, and points `link` at it. After a rejection, call
   * {@link settleSwitch}.
   */
  async switch(link: string): Promise<void> {
    const { name: vm, pid } = this.#guest;
    const { target, destination: volume, image } = this.#copy;
    const process = (await processIdentity(pid)) ?? '';
    const names = { vm, pid, process, link, node: this.#job?.target ?? this.#node, copy: target.directory, volume };
    // Flush both images first, or the guest's pause would include writing the host's cache.
    for (const path of [image, this.#copy.source.image]) {
      await using file = await open(path, 'r');
      await file.datasync();
    }
    // The script pauses and resumes a guest of QEMU. Any other is resumed only once the script has succeeded.
    const pivot = () =>
      withControl(this.#guest, async (control) => {
        if (!(await areJobsReady(control, 1))) throw new Error('its job is not ready');
        const isPaused = await withApi(pid, undefined, (lines, api) => isPausedAt(lines, api, API_TIMEOUT_MS));
        const written = { ...names, resumes: !(isPaused ?? (await control.runState()) !== 'running') };
        await writeFileAtomically(join(target.directory, SWITCH_FILE), `${JSON.stringify(written)}\n`, 0o644);
        await setPaused(pid, true, API_TIMEOUT_MS);
        await drain(control);
        await switchDisk(control, 'job-complete', written);
        if (written.resumes) await setPaused(pid, false, API_TIMEOUT_MS);
        return written;
      });
    const record = await PAUSES.run(String(pid), pivot);
    await cleanUpSwitch(record);
    if (await exists(target.directory)) throw new Error('QEMU did not finish its job');
  }
}
