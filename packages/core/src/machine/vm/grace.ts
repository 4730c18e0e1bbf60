/**
 * `--host-loss-grace`: no other host starts a VM for that long after its host's lease. So it keeps running meanwhile. Its
 * host counts the time short and the leader long, as they do with the lease.
 */
import type { Host } from '../../model/host/host.ts';
import { leaseTimingOf } from '../../model/host/lease-timing.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';

/** Seconds that the leader waits after the lease of `host` before it takes the VM off. */
export function graceSecondsOf(
  state: ClusterState,
  vm: Vm,
  { drain, guestsOff }: Pick<Host, 'drain' | 'guestsOff'>,
): number {
  // Before format 6 no VM ran during its grace, so an evacuation could skip it.
  const isWaived = inForce(state, 6) ? drain?.isOff === true : drain?.mode === 'evacuate';
  return isWaived || guestsOff === true ? 0 : Math.max(vm.spec.hostLossGraceSeconds ?? 0, vm.formerGraceSeconds ?? 0);
}

/** Time in ms, on its host's clock, that the VM keeps running after the fencing watchdog has fired. */
export function graceMsOnHost(state: ClusterState, { spec }: Vm): number {
  const { clockError } = leaseTimingOf(state.cluster?.settings);
  return Math.floor(((spec.hostLossGraceSeconds ?? 0) * 1000 * (1 - clockError)) / (1 + clockError));
}

/** What a VM must remember when it gets `spec`. Its host may be cut off, and never learn of a shorter grace. */
export function formerGrace(state: ClusterState, vm: Vm, spec: VmSpec): Pick<Vm, 'formerGraceSeconds'> {
  const seconds = Math.max(vm.spec.hostLossGraceSeconds ?? 0, vm.formerGraceSeconds ?? 0);
  const isShorter = vm.assignment !== null && (spec.hostLossGraceSeconds ?? 0) < seconds;
  return isShorter && inForce(state, 6) ? { formerGraceSeconds: seconds } : {};
}

/** The VM without that memory, once no process is left that may have the former grace. */
export function withoutFormerGrace({ formerGraceSeconds: _, ...vm }: Vm): Vm {
  return vm;
}
