/** The VMs that the dead-man's switch has frozen: finds them, thaws them, and counts the time that they have lost. */
import { bootMs } from '../../base/boot-clock.ts';
import { findProcessesOfRun, readProcess } from '../../base/process-identity.ts';
import type { FenceDirectory } from '../fence/fence-directory.ts';
import type { Run } from '../microvm/marker.ts';

/** The freezes of one process. Times are in ms on the boot clock. */
interface Freezes {
  readonly pid: number;
  /** When the current one was noticed; undefined while the process runs. */
  sinceMs: number | undefined;
  thawedAtMs: number | undefined;
  /** Total length of the earlier ones. */
  pastMs: number;
}

/** The frozen VMs of a host. */
export class FrozenVms {
  readonly #fence: () => FenceDirectory;
  readonly #freezes = new Map<string, Freezes>();

  constructor(fence: () => FenceDirectory) {
    this.#fence = fence;
  }

  /** Checks whether the VM's process is frozen. `pid` is undefined when it has none. */
  async poll(name: string, pid: number | undefined): Promise<boolean> {
    if (this.#freezes.get(name)?.pid !== pid) this.#freezes.delete(name);
    if (pid === undefined) return false;
    const isFrozen = (await readProcess(pid))?.state === 'T' && (await this.#fence().hasFrozen(name, pid));
    const known = this.#freezes.get(name) ?? { pid, sinceMs: undefined, thawedAtMs: undefined, pastMs: 0 };
    if (isFrozen) {
      known.sinceMs ??= bootMs();
      this.#freezes.set(name, known);
    } else if (known.sinceMs !== undefined) {
      known.thawedAtMs = bootMs();
      known.pastMs += known.thawedAtMs - known.sinceMs;
      known.sinceMs = undefined;
    }
    return isFrozen;
  }

  /** Whether the VM was frozen at the last poll. */
  has(name: string): boolean {
    return this.#freezes.get(name)?.sinceMs !== undefined;
  }

  /** When its process was last thawed. */
  thawedAtMs(name: string): number | undefined {
    return this.#freezes.get(name)?.thawedAtMs;
  }

  /** For how long its process has been frozen, in all. */
  lostMs(name: string): number {
    const { pastMs = 0, sinceMs } = this.#freezes.get(name) ?? {};
    return pastMs + (sinceMs === undefined ? 0 : bootMs() - sinceMs);
  }

  /** Resumes a frozen run, unless `untilMs` passes first. Returns whether it did. */
  async thaw(name: string, { id, pid }: Pick<Run, 'id' | 'pid'>, untilMs: number): Promise<boolean> {
    if (pid === null || !(await this.poll(name, pid))) return false;
    return await this.#fence().thaw(name, pid, await findProcessesOfRun(id), untilMs);
  }
}
