/** Finds out which of the microVMs that n3x does not manage are running. */
import type { ObservedVm } from '@n3x/core/ports/driver';
import { readProcess } from '../../base/process-identity.ts';
import { readInterfaces } from '../microvm/runner-macs.ts';
import type { Supervisor } from './supervise/supervisor.ts';

/** The process that the last search has found for a microVM. Both fields are absent if it has found none. */
interface Searched {
  readonly pid?: number | undefined;
  readonly startTicks?: string | undefined;
}

/** A search starts a program or reads all of /proc, so a process that was found is only checked for being there. */
export class UnmanagedGuests {
  readonly #supervisor: Pick<Supervisor, 'findForeign'>;
  readonly #searched = new Map<string, Searched>();
  readonly #observed = new Set<string>();

  constructor(supervisor: Pick<Supervisor, 'findForeign'>) {
    this.#supervisor = supervisor;
  }

  /**
   * Observes one microVM. Units keep the link `booted` while a guest runs. Without that link, a microVM that was not
   * running is searched again only if `isThorough`. Rejects if the search fails.
   */
  async observe(
    name: string,
    { currentRunner, bootedRunner }: Pick<ObservedVm, 'currentRunner' | 'bootedRunner'>,
    isThorough: boolean,
  ): Promise<Pick<ObservedVm, 'unmanagedRun'>> {
    this.#observed.add(name);
    const runner = bootedRunner ?? currentRunner;
    if (runner === undefined || !(await this.#runs(name, isThorough || bootedRunner !== undefined))) return {};
    return { unmanagedRun: { macs: (await readInterfaces(runner)).macs } };
  }

  async #runs(name: string, mayHaveStarted: boolean): Promise<boolean> {
    const last = this.#searched.get(name);
    if (last?.pid !== undefined && (await readProcess(last.pid))?.startTicks === last.startTicks) return true;
    if (last !== undefined && last.pid === undefined && !mayHaveStarted) return false;
    this.#searched.set(name, {});
    const pid = (await this.#supervisor.findForeign(name))?.pid;
    const startTicks = pid === undefined ? undefined : (await readProcess(pid))?.startTicks;
    if (startTicks !== undefined) this.#searched.set(name, { pid, startTicks });
    return pid !== undefined;
  }

  /** Forgets the microVMs that were not observed since the last call. */
  forgetUnused(): void {
    for (const name of this.#searched.keys()) if (!this.#observed.has(name)) this.#searched.delete(name);
    this.#observed.clear();
  }
}
