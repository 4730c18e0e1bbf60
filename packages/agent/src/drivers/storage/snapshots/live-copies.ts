/** Lets the mirror jobs and the views of each guest take turns, and removes the jobs that are left over. */
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { DriverFailure } from '../../../base/failure.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { readProcess } from '../../../base/process-identity.ts';
import { pause } from '../../../base/waiting.ts';
import { removeMirrors } from '../../guests/disk-mirrors.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';

/** Time in ms between two attempts to remove jobs from a guest that does not answer. */
const REMOVE_AGAIN_MS = 5_000;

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
        // A guest that is frozen or shuts down does not answer, so the removal is retried later.
        if (!(await this.#tryRemoveJobs(guest, startTicks))) void this.#keepRemoving(guest, startTicks);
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
