/**
 * Blocks the start of a VM until its predecessors (the VMs or sets in `spec.after`) are ready, or its time limit has
 * passed.
 *
 * After a power cut, the state still says that all VMs run. So the last report of a predecessor on another host proves
 * nothing. The waiting host reports the index at which it began to wait, and the predecessor's host repeats that index
 * in its own report once it sees the guest ready.
 */
import { cycleOf, successorsOf, vmOrSet, vmsOf } from '../../machine/start-order/graph.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { effectivePhase } from '../../machine/vm/effective.ts';
import { isLeaving } from '../../model/move/move.ts';
import type { VmSet } from '../../model/set/vm-set.ts';
import {
  AFTER_TIMEOUT_SECONDS,
  predecessorNames,
  type Skipped,
  WAITS_FOR_VM,
} from '../../model/start-order/start-order.ts';
import { isHalted, type Vm, type VmPhase, type VmStatus } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { Seen } from './seen.ts';
import type { Step } from './step.ts';

const FAILING_PHASES: ReadonlySet<VmPhase> = new Set(['pending', 'unhealthy', 'failed', 'lost']);

/** The wait before one start. A new daemon begins it again. */
export interface StartWait {
  /** The request and the assignment that it is for. */
  readonly startKey: string;
  /** Monotonic. The time limit counts from here. */
  readonly sinceMs: number;
  /** Index of the first current state during the wait. */
  readonly index: number | undefined;
  /** The predecessors that have been seen waiting for other VMs. */
  readonly queue?: WaitingPredecessors;
  /**
   * The predecessors that were not ready. Set only while the VM may start. If the start does not happen, the next run
   * decides again from a newer state.
   */
  readonly skipped?: readonly Skipped[];
  /** Set once the VM has started, so that its next start waits again. */
  readonly isUsed?: true;
}

/**
 * By uid of a predecessor: whether it still waits for other VMs. Once its first wait has ended, later waits do not
 * count.
 */
type WaitingPredecessors = ReadonlyMap<string, boolean>;

/** The parts of a reconciliation that this needs. */
interface OrderContext {
  readonly input: {
    readonly state: ClusterState;
    readonly hostId: number;
    readonly nowMs: number;
    /** Whether the host acts without a quorum. */
    readonly isAlone?: boolean;
    /** By the uid of the VM. */
    readonly startWaits?: ReadonlyMap<string, StartWait>;
    /** By uid: the start key of each guest that this host has stopped only to start it again. */
    readonly restarting?: ReadonlyMap<string, string>;
  };
  readonly observed: ReadonlyMap<string, ObservedVm>;
}

function limitMs({ spec }: Vm): number {
  return (spec.afterTimeoutSeconds ?? AFTER_TIMEOUT_SECONDS) * 1000;
}

/** Returns a key for the user's request and the assignment that a start is for. */
export function startKeyOf({ assignment, poweredGeneration, restarts }: Vm): string {
  return `${assignment?.epoch}/${poweredGeneration}/${restarts}`;
}

/** Whether n3x will start the VM or set, or keep it running. */
function shouldRun(one: Vm | VmSet): boolean {
  if (one.deleting || one.power === 'stopped') return false;
  return one.kind === 'vm' ? !isHalted(one) : one.replicas > 0;
}

function isReadyHere(vm: Vm, found: ObservedVm | undefined): boolean {
  const managed = found?.managed;
  if (found?.process === undefined || managed?.uid !== vm.uid || managed.epoch !== vm.assignment?.epoch) return false;
  const isWell = found.ready && found.unhealthy !== true && found.frozen !== true && found.runState === undefined;
  return isWell && managed.restarts === vm.restarts;
}

/**
 * Whether a predecessor is ready. One on another host must have confirmed that for `index`, at which the wait began.
 */
function isReady({ input, observed }: OrderContext, vm: Vm, index: number | undefined): boolean {
  if (vm.assignment === null || !shouldRun(vm) || isLeaving(vm)) return false;
  if (vm.assignment.hostId === input.hostId) return isReadyHere(vm, observed.get(vm.name));
  const { readyIndex = 0, observedRestarts } = vm.status;
  const isConfirmed = index !== undefined && readyIndex >= index;
  const host = input.state.host(vm.assignment.hostId);
  return isConfirmed && observedRestarts === vm.restarts && effectivePhase(vm, host) === 'running';
}

/** Whether a predecessor waits for its own predecessors. */
function isWaiting({ input: { state, hostId, nowMs, isAlone, startWaits } }: OrderContext, vm: Vm): boolean {
  if (vm.assignment === null || !shouldRun(vm)) return false;
  if (vm.assignment.hostId !== hostId)
    return (
      isAlone !== true && vm.status.reason === WAITS_FOR_VM && state.host(vm.assignment.hostId)?.reachable === true
    );
  const wait = startWaits?.get(vm.uid);
  return wait !== undefined && wait.skipped === undefined && nowMs < wait.sinceMs + limitMs(vm);
}

/** Whether a VM is pending, unhealthy, failed or lost, and no restart has been requested that could change that. */
function isFailing(state: ClusterState, vm: Vm): boolean {
  const phase = effectivePhase(vm, state.host(vm.assignment?.hostId));
  return FAILING_PHASES.has(phase) && vm.status.observedRestarts === vm.restarts;
}

/** Returns the predecessors that are not ready, each with the reason. One ready VM is enough for a set. */
function unreadyPredecessors(moment: OrderContext, vm: Vm, index: number | undefined): Skipped[] {
  const { state, restarting } = moment.input;
  // A restart does not wait for a failing predecessor. The guest has run without it until now, so a wait would only
  // cause an outage.
  const isRestart = restarting?.get(vm.uid) === startKeyOf(vm);
  return predecessorNames(vm.name, vm.spec).flatMap((name): Skipped[] => {
    const one = vmOrSet(state, name);
    if (one === undefined || one.deleting) return [{ name, why: 'missing' }];
    if (!shouldRun(one)) return [{ name, why: 'stopped' }];
    const vms = vmsOf(state, one);
    if (vms.some((member) => isReady(moment, member, index))) return [];
    return [{ name, why: isRestart && vms.every((member) => isFailing(state, member)) ? 'failing' : 'late' }];
  });
}

/**
 * Returns the updated map `before` of the awaited predecessors that themselves wait for other VMs. The VM's time limit
 * does not begin while any of them still waits.
 */
function waitingPredecessorsOf(
  moment: OrderContext,
  vm: Vm,
  awaited: readonly string[],
  before: WaitingPredecessors | undefined,
): WaitingPredecessors {
  const { state } = moment.input;
  const queue = new Map([...(before?.keys() ?? [])].map((uid) => [uid, false]));
  for (const name of awaited) {
    const one = vmOrSet(state, name);
    const members = one === undefined ? [] : vmsOf(state, one);
    const waiting = members.filter((member) => before?.get(member.uid) !== false && isWaiting(moment, member));
    // A restore or the rollback of a set can close a cycle, whose VMs would wait for each other forever.
    if (waiting.length === 0 || cycleOf(state, vm.name, [name]) !== undefined) continue;
    for (const { uid } of waiting) queue.set(uid, true);
  }
  return queue;
}

/**
 * Removes the start action from a VM's step while the VM must wait. The caller passes the returned `wait` to the next
 * run.
 */
export function withStartOrder(
  moment: OrderContext,
  vm: Vm,
  step: Step,
): { readonly step: Step; readonly wait?: StartWait } {
  const { state, nowMs, isAlone, startWaits } = moment.input;
  const last = startWaits?.get(vm.uid);
  if (step.action?.type !== 'start' || (vm.spec.after === undefined && last === undefined)) return { step };
  const startKey = startKeyOf(vm);
  const currentWait = last?.startKey === startKey && last.isUsed !== true ? last : undefined;
  const index = currentWait?.index ?? (isAlone === true ? undefined : state.index);
  const skipped = unreadyPredecessors(moment, vm, index);
  const awaited = skipped.filter(({ why }) => why === 'late').map(({ name }) => name);
  const queue = waitingPredecessorsOf(moment, vm, awaited, currentWait?.queue);
  const sinceMs = currentWait === undefined || [...queue.values()].includes(true) ? nowMs : currentWait.sinceMs;
  const wait = { startKey, sinceMs, index, queue };
  if (awaited.length === 0 || nowMs >= sinceMs + limitMs(vm)) return { step, wait: { ...wait, skipped } };
  const message = `waits for ${awaited.join(', ')} to get ready, for at most ${limitMs(vm) / 1000} s`;
  const seen: Seen = {
    phase: 'starting',
    reason: WAITS_FOR_VM,
    message,
    ...(index !== undefined && { waitIndex: index }),
  };
  const { action: _start, ...rest } = step;
  return { step: { ...rest, seen }, wait };
}

/**
 * Returns the log index up to which a running VM confirms that it is ready to its successors (the VMs that start after
 * it); undefined if none has ever asked.
 */
function readyIndexOf(state: ClusterState, vm: Vm): number | undefined {
  let index = vm.status.readyIndex;
  for (const { assignment, status } of successorsOf(state, vm)) {
    const { waitIndex = 0 } = status;
    const isAsking = waitIndex <= state.index && assignment?.hostId !== vm.assignment?.hostId;
    if (isAsking && waitIndex > (index ?? 0)) index = waitIndex;
  }
  return index;
}

/** A VM's `status`, with the parts that concern the start order. */
export function withOrderStatus({ input }: OrderContext, vm: Vm, status: VmStatus): VmStatus {
  const { state, startWaits } = input;
  const isServing = status.phase === 'running' && status.observedRestarts === vm.restarts;
  const readyIndex = isServing ? readyIndexOf(state, vm) : undefined;
  const isSameRun = status.pid === vm.status.pid;
  const wait = startWaits?.get(vm.uid);
  const skippedAtThisStart = wait?.startKey === startKeyOf(vm) ? wait.skipped : undefined;
  // A running VM reports the predecessors that it started without: those of this start, or else those recorded for the
  // same process.
  const skipped =
    status.pid === undefined ? undefined : (skippedAtThisStart ?? (isSameRun ? vm.status.skipped : undefined));
  if (readyIndex === undefined && skipped === undefined) return status;
  return {
    ...status,
    ...(readyIndex !== undefined && { readyIndex }),
    ...(skipped !== undefined && skipped.length > 0 && { skipped: [...skipped] }),
  };
}
