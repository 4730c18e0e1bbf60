/**
 * VMs of a host without a lease. If the dead-man's switch ended a VM, no restart policy counts that, and the VM starts
 * again when its host has a lease.
 */

import type { LeaseState } from '../../lease/host-lease.ts';
import { LEASE_LOST } from '../../model/health.ts';
import { isFenced, type Vm } from '../../model/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { Seen } from './seen.ts';

const LOST: Seen = {
  phase: 'starting',
  reason: LEASE_LOST,
  message: "its host lost its lease, and the dead-man's switch ended the VM: it starts again once its host has a lease",
};

/** Why a VM that is built must not start yet; undefined if its host's lease allows it. */
export function unleased(
  { spec, status }: Vm,
  { leaseLost }: ObservedVm,
  { nowMs, untilMs, problem }: LeaseState,
): Seen | undefined {
  const waits = isFenced(spec) && nowMs >= untilMs;
  if (waits && problem !== null) {
    return {
      phase: 'failed',
      reason: 'FenceFailed',
      message: `its host's dead-man's switch does not arm: ${problem}`,
    };
  }
  // The cluster still has the pid of the ended process. It gets the reason before a new process starts.
  const isUntold = status.pid !== undefined;
  if (leaseLost === true && (waits || isUntold)) return LOST;
  if (!waits) return undefined;
  return { phase: 'starting', reason: 'WaitsForLease', message: 'its host asks the leader for a lease' };
}
