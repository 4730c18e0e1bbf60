/** Indexes the claims that VMs hold, and the VMs that wait for some. */
import { claimKey } from '../../model/vm/claims.ts';
import type { Vm } from '../../model/vm/vm.ts';

const NOBODY: ReadonlySet<string> = new Set();

export class ClaimIndex {
  readonly #holders = new Map<string, Set<string>>();
  readonly #waiting = new Set<string>();

  /** Names of the VMs that hold a claim with this key, in no particular order. */
  holders(key: string): ReadonlySet<string> {
    return this.#holders.get(key) ?? NOBODY;
  }

  /** Names of the VMs that should run and lack a claim, in no particular order. */
  get waiting(): ReadonlySet<string> {
    return this.#waiting;
  }

  /** Call this when a VM was replaced. `before` is absent for a new VM, `after` for a deleted one. */
  replace(before: Vm | undefined, after: Vm | undefined): void {
    if (before?.awaitsClaims === true) this.#waiting.delete(before.name);
    if (after?.awaitsClaims === true) this.#waiting.add(after.name);
    if (before?.claims === after?.claims) return;
    for (const key of before?.claims?.map(claimKey) ?? []) {
      const names = this.#holders.get(key);
      names?.delete(before?.name ?? '');
      if (names?.size === 0) this.#holders.delete(key);
    }
    if (after?.claims === undefined) return;
    for (const key of after.claims.map(claimKey))
      this.#holders.set(key, (this.#holders.get(key) ?? new Set<string>()).add(after.name));
  }
}
