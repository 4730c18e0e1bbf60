/** Decides which host stores the usage history of a VM. */
import type { Host } from '../model/host/host.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';

/**
 * Returns the id of the VM's host, or else of the host with its data. Without either, the history stays where it is.
 */
export function historyHostOf(vm: Vm): number | undefined {
  return vm.assignment?.hostId ?? vmVolumes(vm).find(({ place }) => place !== undefined)?.place?.hostId;
}

/**
 * Whether a lost host may have the beginning of a VM's history: it was lost after `fromMs` and after the VM's creation,
 * and the known history begins only later, at `firstMs`.
 */
export function mayHoldOlderHistory(
  { reachable, reachableSinceMs }: Pick<Host, 'reachable' | 'reachableSinceMs'>,
  { createdAtMs }: Pick<Vm, 'createdAtMs'>,
  known: { readonly fromMs: number; readonly firstMs: number | undefined; readonly stepMs: number },
): boolean {
  const { fromMs, firstMs = Number.POSITIVE_INFINITY, stepMs } = known;
  // For an unreachable host, `reachableSinceMs` is the time at which it was lost.
  return !reachable && reachableSinceMs > Math.max(fromMs, createdAtMs) && firstMs + stepMs > reachableSinceMs;
}
