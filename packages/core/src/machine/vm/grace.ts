/**
 * Computes the grace period of `--host-loss-grace`. For that long after its host's lease has ended, no other host
 * starts the VM, so it may keep running. To allow for clock error, as with the lease, the host shortens the period and
 * the leader lengthens it.
 */
import type { Host } from '../../model/host/host.ts';
import { leaseTimingOf } from '../../model/host/lease-timing.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';

/**
 * Seconds that the leader waits after the host's lease has ended, before it takes the VM off. It does not wait if the
 * host's guests are known to be off.
 */
export function graceSecondsOf(vm: Vm, { drain, guestsOff }: Pick<Host, 'drain' | 'guestsOff'>): number {
  const isWaived = drain?.isOff === true;
  return isWaived || guestsOff === true ? 0 : Math.max(vm.spec.hostLossGraceSeconds ?? 0, vm.formerGraceSeconds ?? 0);
}

/** Time in ms, on its host's clock, that the VM keeps running after the fencing watchdog has fired. */
export function graceMsOnHost(state: ClusterState, { spec }: Vm): number {
  const { clockError } = leaseTimingOf(state.cluster?.settings);
  return Math.floor(((spec.hostLossGraceSeconds ?? 0) * 1000 * (1 - clockError)) / (1 + clockError));
}

/**
 * Returns the `formerGraceSeconds` to store if `spec` shortens the VM's grace period. Its host may be cut off and never
 * learn of the change, so the longer period must still count.
 */
export function formerGrace(vm: Vm, spec: VmSpec): Pick<Vm, 'formerGraceSeconds'> {
  const seconds = Math.max(vm.spec.hostLossGraceSeconds ?? 0, vm.formerGraceSeconds ?? 0);
  const isShorter = vm.assignment !== null && (spec.hostLossGraceSeconds ?? 0) < seconds;
  return isShorter ? { formerGraceSeconds: seconds } : {};
}

/** Clears `formerGraceSeconds`. Call this once no process is left that may have the former grace period. */
export function withoutFormerGrace({ formerGraceSeconds: _, ...vm }: Vm): Vm {
  return vm;
}
