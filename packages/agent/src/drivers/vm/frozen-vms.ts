/** The VMs that the fencing watchdog has frozen: finds them, thaws them, and counts the time that they have lost. */
import { setTimeout as sleep } from 'node:timers/promises';
import { bootMs } from '../../base/boot-clock.ts';
import { readProcess } from '../../base/process-identity.ts';
import { Slots } from '../../base/slots.ts';
import type { FenceDirectory } from '../fence/fence-directory.ts';
import type { Run } from '../microvm/marker.ts';

/** Maximum number of concurrent thaws. Each must end within a lease, so they must not slow each other down. */
const THAWS_MAX = 4;

/** Time in ms between two looks at the processes around a freeze, and for how long they go on after its last sign. */
const FOLLOW_POLL_MS = 250;
const FOLLOW_MS = 3_000;

type Fence = Pick<FenceDirectory, 'frozenAtMs' | 'thaw' | 'freezeNotes'>;
/** Reads the current run of a VM, which is its process. Null without one. */
type ReadRun = () => Promise<Pick<Run, 'id' | 'pid'> | null>;

/** The freezes of one process. Times are in ms on the boot clock, which counts from the host's boot. */
interface Freezes {
  readonly pid: number;
  /** When the current freeze began; undefined while the process runs. */
  sinceMs: number | undefined;
  thawedAtMs: number | undefined;
  /** Whether n3xd has tried to end the current freeze. A process that is killed also leaves the stopped state. */
  isThawing?: boolean;
  /** Total length of the earlier freezes. */
  pastMs: number;
}

/** The newest request for a thaw. */
interface ThawRequest {
  /** The end of its lease, on the boot clock. */
  untilMs: number;
  /** Whether a thaw has been attempted with this deadline. */
  isTried: boolean;
}

/** The frozen VMs of a host. */
export class FrozenVms {
  readonly #fence: () => Fence;
  readonly #freezes = new Map<string, Freezes>();
  readonly #slots = new Slots(THAWS_MAX);
  /** The VMs whose thaw is under way. */
  readonly #thawRequests = new Map<string, ThawRequest>();
  /** Set while {@link follow} polls, on the clock of `performance.now()`. */
  #followsUntilMs: number | undefined;

  constructor(fence: () => Fence) {
    this.#fence = fence;
  }

  /** The directory that changes just before a freeze. */
  get notes(): string {
    return this.#fence().freezeNotes;
  }

  /**
   * Calls `onChange` for each process that is frozen or continued, until none has been frozen for a while. The kernel tells
   * only a parent of that, so it polls.
   */
  follow(
    pids: () => ReadonlyMap<string, number>,
    onChange: (name: string) => void,
    onError: (error: unknown) => void,
  ): void {
    const isFollowing = this.#followsUntilMs !== undefined;
    this.#followsUntilMs = performance.now() + FOLLOW_MS;
    if (isFollowing) return;
    const run = async (): Promise<void> => {
      while (performance.now() < (this.#followsUntilMs ?? 0)) {
        for (const [name, pid] of pids()) {
          const wasFrozen = this.has(name);
          // A user may have stopped it too, so the fencing watchdog's note decides.
          const mayDiffer = wasFrozen !== ((await readProcess(pid))?.state === 'T');
          if (mayDiffer && wasFrozen !== (await this.poll(name, pid))) onChange(name);
          if (wasFrozen) this.#followsUntilMs = performance.now() + FOLLOW_MS;
        }
        await sleep(FOLLOW_POLL_MS, undefined, { ref: false });
      }
    };
    run()
      .catch(onError)
      .finally(() => (this.#followsUntilMs = undefined));
  }

  /** Checks whether the VM's process is frozen. `pid` is undefined when it has none. */
  async poll(name: string, pid: number | undefined): Promise<boolean> {
    if (this.#freezes.get(name)?.pid !== pid) this.#freezes.delete(name);
    if (pid === undefined) return false;
    const sinceMs = (await readProcess(pid))?.state === 'T' ? await this.#fence().frozenAtMs(name, pid) : undefined;
    const isFrozen = sinceMs !== undefined;
    const freezes = this.#freezes.get(name) ?? { pid, sinceMs: undefined, thawedAtMs: undefined, pastMs: 0 };
    if (isFrozen) {
      freezes.sinceMs ??= Math.max(sinceMs, freezes.thawedAtMs ?? 0);
      this.#freezes.set(name, freezes);
    } else if (freezes.sinceMs !== undefined) {
      if (freezes.isThawing) freezes.thawedAtMs = bootMs();
      freezes.pastMs += bootMs() - freezes.sinceMs;
      freezes.sinceMs = undefined;
      freezes.isThawing = false;
    }
    return isFrozen;
  }

  /** Whether the VM was frozen at the last poll. */
  has(name: string): boolean {
    return this.#freezes.get(name)?.sinceMs !== undefined;
  }

  /** When its present freeze began. */
  frozenAtMs(name: string): number | undefined {
    return this.#freezes.get(name)?.sinceMs;
  }

  /** When its process was last thawed. */
  thawedAtMs(name: string): number | undefined {
    return this.#freezes.get(name)?.thawedAtMs;
  }

  /** Returns the total time for which its process has been frozen. */
  totalFrozenMs(name: string): number {
    const { pastMs = 0, sinceMs } = this.#freezes.get(name) ?? {};
    return pastMs + (sinceMs === undefined ? 0 : bootMs() - sinceMs);
  }

  /**
   * Resumes a frozen run, unless `untilMs` passes first. Returns whether this call resumed it. Each renewal of the
   * lease calls this again. While a thaw is under way, such a call only updates its deadline, so that a slow host does
   * not pile up expired attempts.
   */
  async thaw(name: string, readRun: ReadRun, untilMs: number): Promise<boolean> {
    const underWay = this.#thawRequests.get(name);
    if (underWay !== undefined) {
      underWay.untilMs = untilMs;
      underWay.isTried = false;
      return false;
    }
    const request = { untilMs, isTried: false };
    this.#thawRequests.set(name, request);
    try {
      while (!request.isTried) if (await this.#tryThaw(name, readRun, request)) return true;
      return false;
    } finally {
      this.#thawRequests.delete(name);
    }
  }

  async #tryThaw(name: string, readRun: ReadRun, request: ThawRequest): Promise<boolean> {
    request.isTried = true;
    const run = await readRun();
    if (run?.pid == null) return false;
    const { id, pid } = run;
    return await this.#slots.run(async () => {
      if (!(await this.poll(name, pid))) return false;
      // The deadline may have been renewed during the wait. This attempt uses the newest one.
      request.isTried = true;
      const freezes = this.#freezes.get(name);
      if (freezes !== undefined) freezes.isThawing = true;
      return await this.#fence().thaw(name, { id, pid }, request.untilMs);
    });
  }
}
