/**
 * Retires the fencing watchdogs of clusters that this host has left (its former memberships). A former cluster relies
 * on this host's VMs stopping when their lease ends, so these deadlines never change any more. Each watchdog is removed
 * after it has fired, which means that it has killed those VMs.
 */
import { describeError } from '@n3x/core/base/errors';
import { NO_DEADLINE_MS } from '@n3x/core/ports/fence';
import type { JournalPort } from '@n3x/core/ports/journal';
import { bootMs } from '../../base/boot-clock.ts';
import { pause } from '../../base/waiting.ts';
import type { FenceDirectory } from './fence-directory.ts';
import { type FencingWatchdog, hundredths } from './watchdog.ts';

const POLL_MS = 200;
/** Time in ms that a fencing watchdog has to fire before its process is replaced. */
const FIRE_TIMEOUT_MS = 15_000;
/** Pause in ms after a failed replacement. */
const RETRY_PAUSE_MS = 2_000;

/** Makes sure that the former watchdogs fire. */
export class FormerWatchdogs {
  readonly #createWatchdog: (directory: FenceDirectory) => FencingWatchdog;
  readonly #journal: Pick<JournalPort, 'log'>;
  readonly #abort = new AbortController();
  /** The watchdogs that are not removed yet, by their ids. */
  readonly #retiring = new Map<string, Promise<void>>();
  /** Settles when the last search for former watchdogs is over. */
  #searching: Promise<unknown> = Promise.resolve();
  /**
   * The directory of the newest membership. It inherits the former watchdogs' lists of killed processes, because any
   * older directory may be gone by the time they fire.
   */
  #current: FenceDirectory | undefined;

  constructor(make: (directory: FenceDirectory) => FencingWatchdog, journal: Pick<JournalPort, 'log'>) {
    this.#createWatchdog = make;
    this.#journal = journal;
  }

  /**
   * Retires all watchdogs except that of `current`, each at its deadline. Rejects with the system's error when it
   * cannot list them.
   */
  async endOthers(current: FenceDirectory): Promise<void> {
    this.#current = current;
    // Run one search at a time. Otherwise one search could reopen a directory that another has begun to remove.
    const search = this.#searching.then(() => this.#search(current));
    this.#searching = Promise.allSettled([search]);
    await search;
  }

  async #search(current: FenceDirectory): Promise<void> {
    for (const directory of await current.others(new Set(this.#retiring.keys()))) {
      // A new membership may have begun meanwhile.
      if (directory.id === this.#current?.id) continue;
      const ended = this.#retire(directory)
        .catch((error: unknown) => this.#logFailure(directory, error))
        .finally(() => this.#retiring.delete(directory.id));
      this.#retiring.set(directory.id, ended);
    }
  }

  /** Stops waiting for the former watchdogs. Their processes keep running. */
  async close(): Promise<void> {
    this.#abort.abort();
    await this.#searching;
    await Promise.all(this.#retiring.values());
  }

  /** Makes sure that one watchdog fires, and then deletes its directory. */
  async #retire(directory: FenceDirectory): Promise<void> {
    const { signal } = this.#abort;
    // Without a deadline, the watchdog was never armed or has lost its files. Then no VM may run under it, so it fires
    // now.
    const armedMs = (await directory.deadlineMs()) ?? 0;
    // The only host of a cluster had no deadline. That cluster has ended with the membership.
    const deadline = hundredths(armedMs === NO_DEADLINE_MS ? bootMs() : armedMs);
    const deadlineMs = deadline * 10;
    // No cluster will thaw these VMs, so they must be killed. If the watchdog has only frozen them, it must fire again.
    let mustFire = await directory.endFreezing();
    while (!signal.aborted) {
      if (!mustFire && (await hasFired(directory, deadline))) {
        await this.#current?.inheritKilledList(directory);
        await directory.delete();
        this.#journal.log(deadline === 0 ? 'debug' : 'info', 'fence.formerEnded', { id: directory.id, deadlineMs });
        return;
      }
      try {
        // Its watchdog may have died. The deadline stays the same.
        await this.#createWatchdog(directory).arm(deadlineMs);
        mustFire = false;
        await this.#waitUntilFired(directory, deadline);
      } catch (error) {
        this.#logFailure(directory, error);
        await pause(RETRY_PAUSE_MS, signal);
      }
    }
  }

  /** Waits until the watchdog has fired, for a limited time after its deadline. */
  async #waitUntilFired(directory: FenceDirectory, deadline: number): Promise<void> {
    const { signal } = this.#abort;
    await pause(Math.max(0, deadline * 10 - bootMs()), signal);
    const end = bootMs() + FIRE_TIMEOUT_MS;
    while (!signal.aborted && !(await hasFired(directory, deadline)) && bootMs() < end) await pause(POLL_MS, signal);
  }

  #logFailure({ id }: FenceDirectory, error: unknown): void {
    this.#journal.log('warn', 'fence.formerNotEnded', { id, error: describeError(error) });
  }
}

async function hasFired(directory: FenceDirectory, deadline: number): Promise<boolean> {
  const fired = await directory.read('fired');
  return fired !== undefined && Number(fired) >= deadline;
}
