/** The failed units of a guest, as users see them. */
import type { VmStatus } from './vm.ts';

/** The units that have failed in the running guest. The status of a stopped VM still has those of its last run. */
export function failedUnitsNow({ pid, failedUnits = [] }: Pick<VmStatus, 'pid' | 'failedUnits'>): readonly string[] {
  return pid === undefined ? [] : failedUnits;
}
