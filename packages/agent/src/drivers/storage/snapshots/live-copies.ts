/** Makes full copies of the volumes of running guests with QEMU's mirror jobs, for pools without instant snapshots. */
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { DriverFailure } from '../../../base/failure.ts';
import { isFull } from '../../../base/files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { readProcess } from '../../../base/process-identity.ts';
import { pause } from '../../../base/waiting.ts';
import { detachMirrors, mirrorsAreReady, removeMirrors, startMirrors } from '../../guests/disk-mirrors.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import type { Qmp } from '../../qmp/qmp.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import { type CopySource, CopyTarget } from './copy-target.ts';

/** Time in ms between two polls of the jobs: initial and maximum. */
const POLL_MS = { first: 20, longest: 1_000 };
const COPY_LIMIT_MS = 24 * 3_600_000;
/**
 * Pausing a guest waits for the host's cache to be flushed. So the cache is flushed in advance, up to `rounds` times,
 * until a round takes less than `quickMs`.
 */
const SYNC = { rounds: 8, quickMs: 20 };
/** Time in ms between two attempts to remove jobs from a guest that does not answer. */
const REMOVE_AGAIN_MS = 5_000;

/** One copy of some volumes of a guest. */
export interface LiveCopy<T> {
  readonly guest: RunningGuest;
  readonly images: readonly { readonly from: CopySource; readonly to: PooledImage }[];
  /** Rejects unless a pool can spare so many more bytes. */
  checkRoom(pool: string, bytes: number): Promise<void>;
  /**
   * Called once the copies follow every write. It must pause the guest and call `detach`, which ends the mirroring and
   * so fixes the snapshot's point in time.
   */
  finish(detach: (control: Qmp) => Promise<void>): Promise<T>;
  readonly signal: AbortSignal;
}

/** The failure of a copy whose guest has ended. */
export function stoppedDuringCopy(name: string): DriverFailure {
  return new DriverFailure('HostError', `${name} has stopped while its volumes were copied: try again`, true);
}

/** Whether a process still runs. Its start time tells it from a later process with the same pid. */
async function isAlive(pid: number, startTicks: string | undefined): Promise<boolean> {
  return startTicks !== undefined && (await readProcess(pid))?.startTicks === startTicks;
}

/** Runs the live copies of a host. The copies of one guest run one at a time, because a disk can have only one job. */
export class LiveCopies {
  readonly #guestQueue = new KeyedQueue();
  readonly #journal: JournalPort;
  readonly #closed = new AbortController();

  constructor(journal: JournalPort) {
    this.#journal = journal;
  }

  /**
   * Fills the images, and returns the result of `finish`. The images are durable when it resolves. The guest may be
   * stopped at any time before `finish`. Rejects with a `DriverFailure`.
   */
  async make<T>(copy: LiveCopy<T>): Promise<T> {
    const { guest, images } = copy;
    if (guest.hypervisor !== 'qemu') {
      const message = `${guest.hypervisor} cannot copy the volumes of a running VM: stop ${guest.name} first, or use qemu, or a pool on XFS, btrfs, ZFS or LVM thin`;
      throw new DriverFailure('Unsupported', message, false);
    }
    const startTicks = (await readProcess(guest.pid))?.startTicks;
    return await this.#guestQueue.run(guest.name, async () => {
      const targets = images.map(({ from, to }) => new CopyTarget(guest, from, to));
      try {
        if (!(await isAlive(guest.pid, startTicks))) throw stoppedDuringCopy(guest.name);
        const result = await this.#fill(copy, targets)
          .catch(async (error: unknown) => {
            // Flush now, or the guest would have to wait for it while it is paused for the removal of the jobs.
            await Promise.allSettled(targets.map((target) => target.syncVolume()));
            throw error;
          })
          .finally(() => this.#cleanUp(guest, startTicks, targets));
        for (const target of targets) await target.seal();
        return result;
      } catch (error) {
        // Errors are ignored, because the caller deletes the files anyway.
        await Promise.allSettled(targets.map((target) => target.empty()));
        if (!(await isAlive(guest.pid, startTicks))) throw stoppedDuringCopy(guest.name);
        if (error instanceof DriverFailure) throw error;
        const message = `the volumes of ${guest.name} could not be copied: ${describeError(error)}. The VM is not affected`;
        throw new DriverFailure(isFull(error) ? 'DiskFull' : 'HostError', message, true, error);
      } finally {
        await Promise.all(targets.map((target) => target.close()));
      }
    });
  }

  /**
   * Runs `work` once the earlier copies of a guest have ended. QEMU cannot start a view of a disk (volume-view.ts)
   * while it mirrors that disk.
   */
  after<T>(guest: RunningGuest, work: () => Promise<T>): Promise<T> {
    return this.#guestQueue.run(guest.name, () => work());
  }

  /** Like {@link after}, for `work` that starts QEMU jobs. The jobs are removed afterwards. */
  async withJobs(guest: RunningGuest, work: () => Promise<void>): Promise<void> {
    const startTicks = (await readProcess(guest.pid))?.startTicks;
    await this.#guestQueue.run(guest.name, async () => {
      if (!(await isAlive(guest.pid, startTicks))) throw stoppedDuringCopy(guest.name);
      try {
        // The note tells the next n3xd that the guest may have jobs to remove.
        await guest.note('copying', true);
        await removeMirrors(guest);
        await work();
      } finally {
        await this.#cleanUp(guest, startTicks, []);
      }
    });
  }

  /** Removes the jobs that an earlier n3xd has left in a guest. It tries for as long as the guest lives. */
  async recover(guest: RunningGuest): Promise<void> {
    await this.#keepRemoving(guest, (await readProcess(guest.pid))?.startTicks);
  }

  /** Ends the attempts to remove jobs. The next n3xd resumes them. */
  close(): void {
    this.#closed.abort();
  }

  /** Starts the jobs, waits until they have caught up, and calls the copy's `finish`. */
  async #fill<T>(copy: LiveCopy<T>, targets: readonly CopyTarget[]): Promise<T> {
    const { guest, images, signal } = copy;
    const checkRoomAndSignal = async (): Promise<void> => {
      for (const pool of new Set(images.map(({ from }) => from.volume.pool))) {
        let bytes = 0;
        for (const [at, target] of targets.entries())
          if (images[at]?.from.volume.pool === pool) bytes += await target.missingBytes();
        await copy.checkRoom(pool, bytes);
      }
      if (signal.aborted) throw new DriverFailure('Cancelled', 'the snapshot was cancelled', true);
    };
    await checkRoomAndSignal();
    await guest.note('copying', true);
    await removeMirrors(guest);
    await startMirrors(guest, targets);
    const deadline = performance.now() + COPY_LIMIT_MS;
    for (let ms = POLL_MS.first; !(await mirrorsAreReady(guest, targets.length)); ms *= 2) {
      if (performance.now() > deadline) throw new Error('that took more than a day');
      await pause(Math.min(ms, POLL_MS.longest), signal);
      await checkRoomAndSignal();
    }
    for (let round = 0, tookMs = SYNC.quickMs; round < SYNC.rounds && tookMs >= SYNC.quickMs; round += 1) {
      const began = performance.now();
      for (const target of targets) await target.sync();
      tookMs = performance.now() - began;
      await checkRoomAndSignal();
    }
    // Check once more that the guest answers. A frozen guest must be noticed before `finish`, which would block a stop
    // of the VM.
    await mirrorsAreReady(guest, targets.length);
    return await copy.finish((control) => detachMirrors(control, targets.length));
  }

  /**
   * Removes the guest's jobs, and then grows the copies of volumes that have grown. Never rejects. A guest that is
   * frozen or shuts down does not answer, so the removal is retried later.
   */
  async #cleanUp(guest: RunningGuest, startTicks: string | undefined, targets: readonly CopyTarget[]): Promise<void> {
    if (!(await this.#tryRemoveJobs(guest, startTicks))) return void this.#keepRemoving(guest, startTicks);
    for (const target of targets) {
      await target.matchGrowth().catch((error: unknown) => {
        this.#journal.log('warn', 'volume.growthNotAnnounced', { vm: guest.name, error: describeError(error) });
      });
    }
  }

  async #keepRemoving(guest: RunningGuest, startTicks: string | undefined): Promise<void> {
    const { signal } = this.#closed;
    while (!signal.aborted && !(await this.#guestQueue.run(guest.name, () => this.#tryRemoveJobs(guest, startTicks)))) {
      await pause(REMOVE_AGAIN_MS, signal);
    }
  }

  /** Tries to remove the guest's jobs, and returns whether they are gone. Never rejects. */
  async #tryRemoveJobs(guest: RunningGuest, startTicks: string | undefined): Promise<boolean> {
    try {
      if (await isAlive(guest.pid, startTicks)) await removeMirrors(guest);
      await guest.note('copying', false);
      return true;
    } catch (error) {
      this.#journal.log('warn', 'snapshot.jobsNotRemoved', { vm: guest.name, error: describeError(error) });
      return false;
    }
  }
}
