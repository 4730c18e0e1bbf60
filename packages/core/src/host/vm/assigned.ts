/**
 * Decides the next step for a VM that is assigned to this host, and adds its actions and reports to the reconciliation
 * pass. `found` is the VM as the driver has observed it, and a step's `seen` is the phase and reason to report.
 */

import { firstFew } from '../../base/first-few.ts';
import { same } from '../../machine/state/difference.ts';
import { asRecorded } from '../../machine/vm/vouching.ts';
import { isLeaving, moveOf } from '../../model/move/move.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import { stoppingFirst } from '../stop-order/rules.ts';
import { volumeBlocker } from '../volumes/start-blocker.ts';
import { heldForAwaitedHosts } from './awaited-hosts.ts';
import { withCdroms } from './cdroms.ts';
import { isUnreported, withClaims } from './claims.ts';
import { confirmationOf } from './confirmations.ts';
import { withMissingDevice } from './devices.ts';
import { withKeys } from './keys.ts';
import { withLateVolumes } from './late-volumes.ts';
import { mayThaw, SEEN_FROZEN } from './lease-lost.ts';
import { liveStep } from './live.ts';
import { heldForLostChanges } from './lost-changes.ts';
import { clearOrphan, isLeftOver, LEFT_OVER } from './orphans.ts';
import { addAction, addLiveStep, type Pass, reportStatus } from './pass.ts';
import { portsInUse } from './ports-in-use.ts';
import { renamingStatus } from './renamed.ts';
import { sparing, withSparing } from './sparing.ts';
import { startKeyOf, withStartOrder } from './start-order.ts';
import { seenWhile } from './status.ts';
import type { Step } from './step.ts';
import { stopSecondsOf } from './stop-limit.ts';
import { stepFor, stepToGone, stopOf } from './want.ts';

type Assignment = NonNullable<Vm['assignment']>;

/** Actions that change no phase. */
const PHASELESS_ACTIONS: ReadonlySet<DriverAction['type']> = new Set([
  'insert',
  'keys',
  'plug',
  'send',
  'resume',
  'switch',
  'keep',
]);

/**
 * New VMs wait for their first build while `max` builds and starts are younger than their `forMs`. Otherwise all VMs of a batch
 * would share the processors, and none would run before the last is built. Slower actions wait for something else, and
 * hold up nothing.
 */
export const FRESH_ACTIONS = { max: 8, forMs: { build: 2_000, start: 10_000 } };
/** They also wait with this many actions of any age in progress. */
export const ACTIONS_MAX = 256;
/** The same limit for VMs from flakes, which would only queue for Nix. It is the highest allowed `nix.max_builds`. */
const FLAKE_ACTIONS_MAX = 64;

/** Adds the next step of an assigned VM. The first case that applies decides. */
export function reconcileAssigned(pass: Pass, vm: Vm): void {
  const { input, result } = pass;
  const { assignment } = vm;
  if (assignment === null) return;
  const found = pass.observed.get(vm.name);
  const isNameTaken = found?.managed !== undefined && found.managed.uid !== vm.uid;
  const former = pass.misnamed.get(vm.uid);
  // Leave the VM as it is while this host or another may have changes to it that a recovery of the cluster has lost.
  const guest = former ?? (isNameTaken ? undefined : found);
  const awaits = heldForAwaitedHosts(pass, vm, guest);
  const held = heldForLostChanges(pass, vm, guest) ?? awaits;
  if (held !== undefined && !input.inFlight.has(vm.name)) {
    reportStatus(pass, vm, held);
    return;
  }
  if (former !== undefined) {
    // Nothing starts, and nothing counts as stopped or removed, while the VM is here under another name.
    if (isNameTaken) clearOrphan(pass, found);
    reportRenaming(pass, vm, assignment, former);
    return;
  }
  const inProgress = input.inFlight.get(vm.name);
  if (found === undefined && inProgress === undefined && isThrottled(pass, vm)) return;
  if (found !== undefined && mayThaw(vm, found, input.lease)) result.thaw.push(vm.name);

  const isFrozen = found?.frozen === true && !isNameTaken && found.managed?.epoch === assignment.epoch;
  if (isFrozen && input.lease.problem === null) {
    // A frozen guest cannot shut down, so all work waits for the thaw. Work does not wait if the fencing watchdog has a
    // problem, because the thaw would never come.
    reportStatus(pass, vm, SEEN_FROZEN);
  } else if (inProgress !== undefined) {
    reportProgress(pass, vm, inProgress, found);
  } else if (input.backoff.stale(vm.name)) {
    // The observation is older than the end of the VM's last action. Wait for the next one.
  } else if (isNameTaken) {
    clearOrphan(pass, found);
    if (isLeftOver(input.state, found)) reportStatus(pass, vm, LEFT_OVER);
  } else {
    advance(pass, vm, assignment, found);
  }
}

/** Takes a VM that nothing blocks one step towards what the cluster wants. */
function advance(pass: Pass, vm: Vm, assignment: Assignment, found: ObservedVm | undefined): void {
  const live = liveStep(pass.input, vm, found);
  if (live !== undefined) {
    addLiveStep(pass, vm, live);
  } else if (vm.releasing === true) {
    confirmRelease(pass, vm, assignment, found);
  } else if (vm.deleting || isLeaving(vm)) {
    stopAndRemove(pass, vm, assignment, found);
  } else {
    convergeOnSpec(pass, vm, assignment, found);
  }
}

/** Whether a new VM must wait for its first build, because the host has too many actions. */
function isThrottled({ input, result }: Pass, vm: Vm): boolean {
  if (!isUntouched(vm)) return false;
  const added = result.actions.length;
  if (vm.spec.source.kind === 'flake') return input.inFlight.size + added >= FLAKE_ACTIONS_MAX;
  return input.inFlight.size + added >= ACTIONS_MAX || (input.freshActions ?? 0) + added >= FRESH_ACTIONS.max;
}

/** Whether a VM should run, and no host has done anything for it yet. */
function isUntouched({ power, deleting, moving, status }: Vm): boolean {
  return status.observedGeneration === 0 && power === 'running' && !deleting && moving === undefined;
}

function reportRenaming({ input, result }: Pass, vm: Vm, { epoch }: Assignment, former: ObservedVm): void {
  const stop = sparing(input, vm, former, stopOf(former.name, vm.uid, stopSecondsOf(vm, former), former));
  const status = renamingStatus(vm, former, input, 'seen' in stop ? stop.seen : undefined);
  if (same(vm.status, asRecorded(input.state, vm, input.hostId, status))) return;
  result.reports.push({ name: vm.name, uid: vm.uid, epoch, status });
}

function reportProgress(pass: Pass, vm: Vm, action: DriverAction, found: ObservedVm | undefined): void {
  const uid = action.type === 'build' || action.type === 'start' ? action.vm.uid : action.uid;
  // An action on an earlier VM with this name says nothing about this one.
  if (uid === vm.uid && !PHASELESS_ACTIONS.has(action.type))
    reportStatus(pass, vm, seenWhile(vm, action, found, pass.input));
}

/**
 * Reports a released VM, which n3x stops managing, as removed once n3x's ownership marks are gone from it. The VM
 * itself keeps running.
 */
function confirmRelease({ input, result }: Pass, vm: Vm, { epoch }: Assignment, found: ObservedVm | undefined): void {
  if (found?.managed !== undefined || isUnreported(input.state, input.hostId, found)) return;
  result.removed.push({ type: 'vmRemoved', hostId: input.hostId, name: vm.name, uid: vm.uid, epoch });
}

/** Applies the start order to a step: a start waits for the VM's predecessors, and a stop for its successors. */
function withOrder(pass: Pass, vm: Vm, found: ObservedVm | undefined, step: Step): Step {
  const { input, result } = pass;
  const { action } = step;
  if (action?.type === 'start') {
    const ordered = withStartOrder(pass, vm, step);
    if (ordered.wait !== undefined) result.startWaits.push([vm.uid, ordered.wait]);
    return ordered.step;
  }
  if (action?.type !== 'stop' || action.timeoutSeconds === 0 || found?.process === undefined) return step;
  const isPlannedRestart =
    action.unhealthy !== true && vm.power === 'running' && found.managed?.epoch === vm.assignment?.epoch;
  if (isPlannedRestart && vm.spec.after !== undefined) result.restarting.push([vm.uid, startKeyOf(vm)]);
  const sinceMs = input.stopWaits?.get(vm.uid) ?? input.nowMs;
  const awaitedSuccessors = stoppingFirst({ ...input, isInformed: true, waitedMs: input.nowMs - sinceMs }, vm);
  if (awaitedSuccessors.length > 0 || input.stopWaits?.has(vm.uid) === true) result.stopWaits.push([vm.uid, sinceMs]);
  if (awaitedSuccessors.length === 0) return step;
  return {
    seen: {
      phase: 'stopping',
      reason: 'StopsLater',
      message: `waits for ${firstFew(awaitedSuccessors, 3)} to shut down`,
    },
  };
}

/** Stops a VM that is deleted or leaves this host, removes its files, and reports when nothing is left. */
function stopAndRemove(pass: Pass, vm: Vm, { epoch }: Assignment, found: ObservedVm | undefined): void {
  const { input, result } = pass;
  const { hostId, backoff, nowMs } = input;
  const due = stepToGone(found, stopSecondsOf(vm, found), backoff, nowMs, vm);
  if (due === undefined) {
    const move = vm.deleting ? undefined : moveOf(vm);
    // The removal was reported before. Now the target copies the volumes.
    if (move?.step === 'copy') return;
    const removal = { type: 'vmRemoved', hostId, name: vm.name, uid: vm.uid, epoch } as const;
    result.removed.push(move === undefined ? removal : { ...removal, moveIndex: move.index });
    return;
  }
  const step = withOrder(pass, vm, found, withSparing(input, vm, found, due));
  reportStatus(pass, vm, step.seen);
  // Only the VM's files record a kill, so they stay until the state has it.
  const isKillUnreported = found?.killed !== undefined && !same(found.killed, vm.status.killed);
  if (step.action === undefined || (isKillUnreported && step.action.type === 'remove')) return;
  result.actions.push(step.action);
}

/**
 * Adds to a stopped VM's status that a volume exists but is unusable. Nothing else would report that before the next
 * start.
 */
function withUnreadableVolume({ input: { state, hostId, volumes } }: Pass, vm: Vm, step: Step): Step {
  if (volumes.unreadable === undefined || step.seen.phase !== 'stopped' || step.seen.reason !== '') return step;
  const unreadable = vm.volumes?.filter(({ uid }) => volumes.unreadable?.includes(uid));
  const blocker = volumeBlocker(state, { ...vm, volumes: unreadable }, hostId, volumes);
  return blocker?.phase === 'failed' ? { ...step, seen: { ...blocker, phase: 'stopped' } } : step;
}

/** Builds, starts, stops or changes a VM that stays on this host. */
function convergeOnSpec(pass: Pass, vm: Vm, assignment: Assignment, found: ObservedVm | undefined): void {
  const { input, result } = pass;
  const { state, backoff } = input;
  let step = stepFor(vm, assignment.epoch, found, backoff, input, pass.startBlocker);
  // A guest with a `runState` is paused by QEMU. Its status says why, and these steps could replace that reason.
  if (found?.runState === undefined) {
    step = withCdroms(input, vm, found, step);
    step = withLateVolumes(input, vm, found, step);
    step = withMissingDevice(found, step);
    step = withKeys(input, vm, found, step);
  }
  step = withClaims(state, vm, found, step);
  step = withOrder(pass, vm, found, withSparing(input, vm, found, withUnreadableVolume(pass, vm, step)));
  const inUse = found?.process === undefined ? portsInUse(vm, assignment, backoff) : undefined;
  if (inUse !== undefined) result.ports.push(inUse);
  // The log may wait for this host to confirm that failover is turned on or off, or that the VM has stopped for a
  // restore.
  const confirmation = (vm.fenceChange ?? vm.stoppedForRestore) && confirmationOf(input, vm, found);
  if (confirmation !== undefined) result.confirmed.push(confirmation);
  // The VM will start with other ports, so do not report a failure to the user.
  reportStatus(pass, vm, inUse === undefined ? step.seen : { ...step.seen, phase: 'starting' }, step.gate);
  if (step.action !== undefined) addAction(pass, vm, step.action);
}
