/**
 * Finds the dead locks of a repository. n3x never runs `restic unlock`: that trusts host names and wall clocks, removes
 * all that it then calls stale, and sends SIGHUP to the local process with a lock's pid.
 *
 * restic renews a lock every 5 minutes, under a new id. So a lock that keeps its id is not renewed, and removing a lock by
 * its id never hits a renewed one.
 */
import { z } from 'zod';
import type { OwnRun, OwnRuns } from './own-runs.ts';

/** Maximum number of locks whose content one poll reads. */
const READS_MAX = 32;

/** The content of a lock. */
export const lockSchema = z.object({
  time: z.string(),
  exclusive: z.boolean(),
  hostname: z.string(),
  pid: z.number(),
});

/** The content of a lock. */
export type Lock = z.infer<typeof lockSchema>;

/** The locks of one repository. */
export interface LockReader {
  readonly repository: string;
  ids(): Promise<string[]>;
  /** Reads a lock. Returns undefined when it is gone, or cannot be read. */
  read(id: string): Promise<Lock | undefined>;
}

/** The result of one poll. */
export interface Locks {
  /** The ids of the locks that may be removed. */
  readonly dead: readonly string[];
  /** The other locks that could be read. */
  readonly others: readonly Lock[];
}

/** What this host remembers of a lock that it has seen. `lock` is undefined until its content has been read. */
interface Sighting {
  /** When this host first saw the lock, by the monotonic clock. */
  readonly sinceMs: number;
  lock?: Lock | undefined;
}

/** Whether a lock matches a restic process that this host has started, by host name, pid, kind and time. */
function isLockOfRun(run: OwnRun, lock: Lock | undefined): boolean {
  if (lock?.hostname !== run.hostname || lock.pid !== run.pid || lock.exclusive !== run.isExclusive) return false;
  return run.fromMs <= Date.parse(lock.time) && Date.parse(lock.time) <= run.untilMs;
}

/** Remembers since when this host has seen each lock, from one job to the next. */
export class LockWatch {
  readonly #runs: OwnRuns;
  readonly #staleMs: number;
  /** By repository and id. */
  readonly #seen = new Map<string, Map<string, Sighting>>();

  /** A lock counts as dead once this host has seen it for `staleMs`. */
  constructor(runs: OwnRuns, staleMs: number) {
    this.#runs = runs;
    this.#staleMs = staleMs;
  }

  /** Lists the locks, and separates the dead ones from the others. Rejects when the repository cannot be listed. */
  async inspect({ repository, ids, read }: LockReader): Promise<Locks> {
    // Take the ended runs and the time before listing. A listed lock has then outlived those runs, and still existed at
    // `listedAtMs`.
    const endedRuns = await this.#runs.dead(repository);
    const listedAtMs = performance.now();
    const listed = await ids();
    const before = this.#seen.get(repository);
    const seen = new Map(
      listed.map((id): [string, Sighting] => [id, before?.get(id) ?? { sinceMs: performance.now() }]),
    );
    this.#seen.set(repository, seen);
    const unread = () => [...seen].filter(([, { lock }]) => lock === undefined);
    for (const [id, sighting] of unread().slice(0, READS_MAX)) sighting.lock = await read(id);

    const locksOf = (run: OwnRun) => [...seen].flatMap(([id, { lock }]) => (isLockOfRun(run, lock) ? id : []));
    // Forget the ended runs that have left no lock. That is certain only once all locks have been read.
    if (unread().length === 0) await this.#runs.drop(endedRuns.filter((run) => locksOf(run).length === 0));
    // When two locks match one run, either may belong to another machine, so neither counts as this host's.
    const ofEndedRuns = endedRuns.map(locksOf).filter(({ length }) => length === 1);
    const stale = [...seen].flatMap(([id, { sinceMs }]) => (listedAtMs - sinceMs >= this.#staleMs ? id : []));
    const dead = new Set([...ofEndedRuns.flat(), ...stale]);
    return { dead: [...dead], others: [...seen].flatMap(([id, { lock }]) => (dead.has(id) ? [] : (lock ?? []))) };
  }
}

/** Who holds a repository, for a message. */
export function holderText(others: readonly Lock[]): string {
  const lock = others.find(({ exclusive }) => exclusive) ?? others[0];
  if (lock === undefined) return 'a lock that this host cannot read';
  const work = lock.exclusive ? 'a prune or check' : 'a backup or restore';
  return `${work} (process ${lock.pid} on ${lock.hostname.replace(/[^\w.-]/g, '?').slice(0, 64)})`;
}
