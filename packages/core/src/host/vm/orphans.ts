/**
 * The rules for orphans: microVMs on this host that the state does not expect here. They are stopped and removed,
 * unless they may still be needed.
 */
import type { ClusterState } from '../../machine/state/state.ts';
import { isBackHome } from '../../machine/volume/volumes.ts';
import { isLostIndex } from '../../model/cluster/cluster.ts';
import { isExpectedOn } from '../../model/move/move.ts';
import { isFenced, type Vm } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import { mayReturn } from './lease-lost.ts';
import { isKeptForLostChanges } from './lost-changes.ts';
import type { Pass } from './pass.ts';
import { ownerOf } from './renamed.ts';
import type { Seen } from './seen.ts';
import { sparing } from './sparing.ts';
import { stopSecondsOf } from './stop-limit.ts';
import { stepToGone } from './want.ts';

/** Seconds that a VM gets to stop when the cluster no longer says how long it may take. */
const ORPHAN_STOP_SECONDS = 60;
/** Time in ms to wait for the driver to observe a freeze. It covers a few polls. */
const SEEN_FROZEN_MS = 10_000;

/** The status of a VM whose name is taken by an orphan that {@link isLeftOver}. */
export const LEFT_OVER: Seen = {
  phase: 'failed',
  reason: 'LeftOver',
  message:
    'another VM with this name is on this host, created after the point that the cluster was recovered to: stop it and move its files away, then this one starts',
};

/** Whether a recovery of the cluster has lost the log entry that assigned this VM. */
export function isLeftOver(state: ClusterState, { managed }: ObservedVm): boolean {
  return managed !== undefined && isLostIndex(state.cluster, managed.epoch);
}

/**
 * Stops and removes an observed microVM, unless a VM with its name is assigned or moving here. Also tells the cluster
 * if this host has joined again, and still has the files of a VM without a host.
 */
export function reconcileObserved(pass: Pass, found: ObservedVm): void {
  const { state, hostId } = pass.input;
  const vm = state.vm(found.name);
  const isExpected = vm !== undefined && isExpectedOn(vm, hostId);
  if (!isExpected) clearOrphan(pass, found);
  if (vm === undefined || vm.uid !== found.managed?.uid) return;
  const host = state.host(hostId);
  if (host !== undefined && isBackHome(state, vm, host)) {
    pass.result.dataFound.push({ type: 'vmDataFound', hostId, name: vm.name, uid: vm.uid });
  }
}

/** Stops an orphan and removes its files, unless they may still be needed. */
export function clearOrphan(pass: Pass, found: ObservedVm): void {
  const { state, hostId, inFlight, backoff, nowMs } = pass.input;
  if (found.managed === undefined || inFlight.has(found.name) || backoff.stale(found.name)) return;
  // While the log is being replayed, the state may not have the VM's assignment yet.
  if (found.managed.epoch > state.index || awaitsReturn(pass, found)) return;
  if (isKeptForLostChanges(pass, found)) return;
  if (isLeftOver(state, found)) {
    keepLeftOver(pass, found);
    return;
  }
  const owner = ownerOf(state, found);
  const action = stepToGone(found, orphanStopSeconds(owner, found, hostId), backoff, nowMs, owner)?.action;
  // A VM whose host was removed may have its only disks here. No user has allowed their deletion.
  const keepsFiles = owner?.assignment === null;
  if (action === undefined || (keepsFiles && action.type === 'remove')) return;
  // The guest of a renamed VM is spared like that of a restart.
  const next = owner === undefined ? { action } : sparing(pass.input, owner, found, action);
  if ('action' in next) pass.result.actions.push(next.action);
}

/**
 * Whether a process is kept because its VM has no host and may be assigned here again. The process must be frozen. A
 * daemon that was stalled may not have seen the freeze yet, so it waits for a few polls. A process that still executes
 * then has escaped the fencing watchdog.
 */
function awaitsReturn({ input, result }: Pass, found: ObservedVm): boolean {
  const { state, hostId, nowMs, freezeWaits } = input;
  if (found.process === undefined || !mayReturn(state, hostId, found)) return false;
  if (found.frozen === true) return true;
  const sinceMs = freezeWaits?.get(found.name) ?? nowMs;
  result.freezeWaits.push([found.name, sinceMs]);
  return nowMs - sinceMs < SEEN_FROZEN_MS;
}

/** Seconds that an orphan gets to shut down. `owner` is its VM in the state. */
function orphanStopSeconds(owner: Vm | undefined, found: ObservedVm, hostId: number): number {
  if (owner === undefined) return ORPHAN_STOP_SECONDS;
  if (owner.assignment === null) return isFenced(owner.spec) ? ORPHAN_STOP_SECONDS : stopSecondsOf(owner, found);
  const isRenamed = owner.assignment.hostId === hostId;
  if (isRenamed) return stopSecondsOf(owner, found);
  // The VM belongs to another host now. A fenced one is killed at once: it may run there already, if an operator has
  // wrongly declared this host dead.
  return isFenced(owner.spec) ? 0 : ORPHAN_STOP_SECONDS;
}

/**
 * Handles a VM that {@link isLeftOver}. It may have the only copy of some data, so its files stay. It keeps running
 * too, unless the state has the same VM, which may then start on another host.
 */
function keepLeftOver({ input, result }: Pass, found: ObservedVm): void {
  const { state, backoff, nowMs } = input;
  const owner = ownerOf(state, found);
  // A frozen VM is stopped, because no lease will ever thaw it.
  if (found.process === undefined || (owner === undefined && found.frozen !== true)) return;
  const seconds = owner?.foundVolumes === undefined ? ORPHAN_STOP_SECONDS : stopSecondsOf(owner, found);
  const step = stepToGone(found, seconds, backoff, nowMs);
  if (step?.action?.type === 'stop') result.actions.push(step.action);
}
