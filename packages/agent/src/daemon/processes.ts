/** Tracks which VMs of this host have a process, and since when the others have had none. */
import type { ObservedVm } from '@n3x/core/ports/driver';
import { bootMs } from '../base/boot-clock.ts';

/** The state of the VMs' processes, as observed since n3xd started. */
export class Processes {
  /** Times of the first check that found no process, by VM. Null until the first check. */
  #endedAtMs: ReadonlyMap<string, number> | null = null;
  #running: ReadonlySet<string> = new Set();
  #frozenAtMs: ReadonlyMap<string, number> = new Map();

  /** Records the VMs that the driver has found on this host. */
  observed(vms: readonly ObservedVm[]): void {
    const nowMs = Date.now();
    const ended = vms.filter((vm) => vm.process === undefined);
    this.#endedAtMs = new Map(ended.map(({ name }) => [name, this.#endedAtMs?.get(name) ?? nowMs]));
    this.#running = new Set(vms.flatMap(({ name, process }) => (process === undefined ? [] : [name])));
    const bootedAtMs = nowMs - bootMs();
    this.#frozenAtMs = new Map(
      vms.flatMap(({ name, frozenAtMs }) =>
        frozenAtMs === undefined ? [] : [[name, Math.round(bootedAtMs + frozenAtMs)]],
      ),
    );
  }

  /** Since when the process of a VM has been frozen, by the wall clock. Null unless it is. */
  frozenSinceMs(vm: string): number | null {
    return this.#frozenAtMs.get(vm) ?? null;
  }

  /** Since when a VM has had no process, by the wall clock. Null while it has one, and until the first check. */
  endedSinceMs(vm: string): number | null {
    if (this.#endedAtMs === null || this.#running.has(vm)) return null;
    return this.#endedAtMs.get(vm) ?? Date.now();
  }
}
