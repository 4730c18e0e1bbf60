/** Checks that the hosts in a hand-written schedule exist in its run. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { formatFault } from '../faults/fault.ts';
import type { Fault, TimedFault } from '../faults/fault-kinds.ts';

function hostNamesOf(fault: Fault): readonly string[] {
  if (fault.type === 'partition') return fault.groups.flat();
  if ('from' in fault) return [fault.from, fault.to];
  return 'host' in fault ? [fault.host] : [];
}

/**
 * Refuses a fault on a host that never exists in a run that begins with `hosts` hosts, since it would silently do
 * nothing. Higher host numbers are allowed if the schedule or the run (`hostsMayJoin`) lets hosts join. Throws
 * `N3X_INVALID`.
 */
export function checkFaultHosts(schedule: readonly TimedFault[], hosts: number, hostsMayJoin: boolean): void {
  const maxHostNumber =
    hostsMayJoin || schedule.some(({ fault }) => fault.type === 'join') ? Number.POSITIVE_INFINITY : hosts;
  for (const timed of schedule) {
    for (const name of hostNamesOf(timed.fault)) {
      if (name === 'leader') continue;
      const number = Number(/^n([1-9]\d*)$/.exec(name)?.[1] ?? Number.NaN);
      if (number <= maxHostNumber) continue;
      const validNames = hosts === 1 ? 'n1' : `n1 to n${hosts}`;
      throw new N3xError(
        ERROR_CODES.invalid,
        `unknown host ${name}: choose ${validNames} or leader: ${formatFault(timed)}`,
      );
    }
  }
}
