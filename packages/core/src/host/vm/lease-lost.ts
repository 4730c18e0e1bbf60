/**
 * The rules for VMs whose host has lost its lease. A VM that the fencing watchdog has frozen resumes when its host has
 * a lease again, unless the log has assigned it elsewhere. If the watchdog killed a VM, no restart policy counts that,
 * and the VM starts again.
 */

import type { LeaseState } from '../../lease/host-lease.ts';
import { misfitsOfReturn } from '../../machine/placement/return.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { FROZEN, formerEpoch } from '../../model/vm/frozen.ts';
import { LEASE_LOST } from '../../model/vm/health.ts';
import { isWatched, type Vm } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { Seen } from './seen.ts';

const SEEN_KILLED: Seen = {
  phase: 'starting',
  reason: LEASE_LOST,
  message: 'its host lost its lease, and the fencing watchdog killed the VM: it starts again once its host has a lease',
};

const SEEN_SHUT_DOWN: Seen = { phase: 'starting', reason: 'HostShutDown', message: 'it has shut down with its host' };

/**
 * Returns the status of a built VM that must wait for its host's lease; undefined if it may start. Only a VM that the
 * fencing watchdog covers (`isWatched`) needs the lease. `problem` is why that watchdog cannot be armed.
 */
export function leaseBlocker(
  vm: Vm,
  { leaseLost }: ObservedVm,
  { nowMs, untilMs, problem, isShutDown }: LeaseState,
): Seen | undefined {
  if (isWatched(vm) && isShutDown === true && problem === null) return SEEN_SHUT_DOWN;
  const waits = isWatched(vm) && (nowMs >= untilMs || isShutDown === true);
  if (waits && problem !== null) {
    return {
      phase: 'failed',
      reason: 'FenceFailed',
      message: `its host's fencing watchdog cannot be armed: ${problem}`,
    };
  }
  // The cluster still has the pid of the ended process. Report the reason before a new process starts.
  const isUnreported = vm.status.pid !== undefined;
  if (leaseLost === true && (waits || isUnreported)) return SEEN_KILLED;
  if (!waits) return undefined;
  return { phase: 'starting', reason: 'WaitsForLease', message: 'its host asks the leader for a lease' };
}

/** The status of a frozen VM. */
export const SEEN_FROZEN: Seen = {
  phase: 'unhealthy',
  reason: FROZEN,
  message: 'its host lost its lease, and the fencing watchdog froze the VM: it resumes once its host has a lease',
};

/**
 * Whether the process may be thawed. A lease is valid only once this host's state has every reassignment that came
 * before the lease. So if the VM is still assigned here under the epoch of its process, no other host can have run it.
 */
export function mayThaw(vm: Vm, { frozen, managed }: ObservedVm, { nowMs, untilMs }: LeaseState): boolean {
  return frozen === true && managed?.uid === vm.uid && managed.epoch === vm.assignment?.epoch && nowMs < untilMs;
}

/** Placement rules that a host which has just returned fails only temporarily. */
const TEMPORARY_RULES: ReadonlySet<string> = new Set(['unreachable', 'restarting', 'fence']);

/** Whether a VM without a host may come back to its process here, because no other host has taken it. */
export function mayReturn(state: ClusterState, hostId: number, { name, managed }: ObservedVm): boolean {
  const vm = state.vm(name);
  const host = state.host(hostId);
  if (vm === undefined || vm.uid !== managed?.uid || host === undefined) return false;
  if (formerEpoch(vm, hostId) !== managed.epoch) return false;
  return misfitsOfReturn(vm, host, state.indexes).every(({ rule }) => TEMPORARY_RULES.has(rule));
}
