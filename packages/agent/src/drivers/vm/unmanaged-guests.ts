/** Finds out which of the microVMs that n3x does not manage are running. */
import type { ObservedVm } from '@n3x/core/ports/driver';
import { readProcess } from '../../base/process-identity.ts';
import { readInterfaces } from '../microvm/runner-macs.ts';
import type { Supervisor } from './supervise/supervisor.ts';

/** Units keep the link `booted` while a guest runs. Without that link, a search is repeated only after this time in ms. */
const SEARCH_MS = 15_000;

/** The last search for a microVM, with the process that it has found. */
interface Searched {
  readonly atMs: number;
  readonly pid?: number | undefined;
  readonly startTicks?: string | undefined;
}

/** A search starts a program or reads all of /proc, so a process that was found is only checked for being there. */
export class UnmanagedGuests {
  readonly #supervisor: Pick<Supervisor, 'findForeign'>;
  readonly #searched = new Map<string, Searched>();

  constructor(supervisor: Pick<Supervisor, 'findForeign'>) {
    this.#supervisor = supervisor;
  }

  /**
   * Observes one microVM. Rejects if the search fails.
   */
  async observe(
    name: string,
    { currentRunner, bootedRunner }: Pick<ObservedVm, 'currentRunner' | 'bootedRunner'>,
  ): Promise<Pick<ObservedVm, 'unmanagedRun'>> {
    const runner = bootedRunner ?? currentRunner;
    if (runner === undefined || !(await this.#runs(name, bootedRunner !== undefined))) return {};
    return { unmanagedRun: { macs: (await readInterfaces(runner)).macs } };
  }

  async #runs(name: string, isBooted: boolean): Promise<boolean> {
    const last = this.#searched.get(name);
    if (last?.pid !== undefined && (await readProcess(last.pid))?.startTicks === last.startTicks) return true;
    const atMs = performance.now();
    if (last !== undefined && last.pid === undefined && !isBooted && atMs - last.atMs < SEARCH_MS) return false;
    this.#searched.set(name, { atMs });
    const pid = (await this.#supervisor.findForeign(name))?.pid;
    const startTicks = pid === undefined ? undefined : (await readProcess(pid))?.startTicks;
    if (startTicks !== undefined) this.#searched.set(name, { atMs, pid, startTicks });
    return pid !== undefined;
  }

  /** The processes that were found, by name. */
  *pids(): Generator<readonly [string, number]> {
    for (const [name, { pid }] of this.#searched) if (pid !== undefined) yield [name, pid];
  }

  forget(name: string): void {
    this.#searched.delete(name);
  }

  /** Forgets all other microVMs. */
  keep(names: ReadonlySet<string>): void {
    for (const name of this.#searched.keys()) if (!names.has(name)) this.forget(name);
  }
}
