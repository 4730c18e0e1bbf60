/** Checks that a guest's virtual hardware changes only if its spec names another hardware revision. */

import { hardwareOf, NEWEST_HARDWARE } from '@n3x/core/model/vm/hardware-revision';
import type { DriverVm } from '@n3x/core/ports/driver';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const SAME_HARDWARE = rule('L2 same-hardware', {
  summary: 'a guest keeps its hardware revision through restarts, updates and moves',
  promise: 'A guest has the hardware revision that it was created with, unless its spec names another.',
  broken: 'A host started it with another revision. Look at its creation and its updates.',
  shows: ['entries', 'applies'],
});

/** Compares each start and each arrival of a guest with what its owner has asked for. */
export class SameHardwareChecker {
  /** The hardware revision with which each VM was created, by uid. */
  readonly #created = new Map<string, number>();

  /** Records the hardware revision of a new VM, in a cluster with the newest command format. */
  created({ uid, spec: { source } }: Pick<DriverVm, 'uid' | 'spec'>): void {
    if (source.kind === 'inline') this.#created.set(uid, source.hardware ?? NEWEST_HARDWARE);
  }

  /** Checks the revision of a guest that begins to execute on a host. Throws `Violation`. */
  started(host: string, vm: DriverVm): void {
    const { source } = vm.spec;
    const wanted = (source.kind === 'inline' ? source.hardware : undefined) ?? this.#created.get(vm.uid);
    if (wanted === undefined || hardwareOf(vm) === wanted) return;
    throw new Violation(
      SAME_HARDWARE,
      `${host} gives VM ${vm.name} hardware revision ${hardwareOf(vm)}, not ${wanted}`,
    );
  }
}
