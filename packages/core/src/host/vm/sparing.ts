/**
 * Decides which guests a stop spares: if such a guest does not shut down, the stop fails and the guest keeps running.
 * Each request asks the guest once. `docs/internals/decisions/ignored-stops.md` has the reasons.
 */

import { inForce } from '../../machine/in-force.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { isLeaving, moveOf, preemptedBy } from '../../model/move/move.ts';
import { IMAGE_VM_TIMEOUTS, K3S_STOP_SECONDS } from '../../model/vm/boot-limits.ts';
import { IGNORED_STOPS_SINCE, STOP_IGNORED, stopFirstText } from '../../model/vm/ignored-stop.ts';
import { bootOf, type Vm, type VmSpec, vmSpecSchema, vmVolumes } from '../../model/vm/vm.ts';
import { stopsForTransfer, unsavedPlaces } from '../../model/volume/vm-data.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import type { BackoffView } from './backoff.ts';
import type { Seen } from './seen.ts';
import type { Step } from './step.ts';
import { type Clocks, seenRunning, stepWhileRunning } from './want.ts';

interface Turn extends Clocks {
  readonly state: ClusterState;
  readonly backoff: BackoffView;
}

/** Whether a kill could damage something. A device counts, because it may be a disk. */
function hasData(vm: Vm): boolean {
  const { disposable, source } = vm.spec;
  if (disposable !== undefined) return !disposable;
  if (source.kind === 'inline' && (source.shares ?? source.devices) !== undefined) return true;
  return vmVolumes(vm).length > 0 || unsavedPlaces(vm).length > 0;
}

/** Whether the user has chosen a time limit. A spec does not tell a default from the same value that was written out. */
function hasOwnLimit({ source, labels, stopTimeoutSeconds: seconds }: VmSpec): boolean {
  if (seconds === vmSpecSchema.shape.stopTimeoutSeconds.def.defaultValue) return false;
  if (seconds === K3S_STOP_SECONDS && (labels['n3x/k3s-server'] ?? labels['n3x/k3s-agent']) !== undefined) return false;
  return bootOf(source) === undefined || seconds !== IMAGE_VM_TIMEOUTS.stopTimeoutSeconds;
}

/** Whether a rollback replaces a build that has never got ready. Such a guest may hang in its boot, and hear nothing. */
function undoesFailedBoot({ revision, revisions, power }: Vm, { ready }: ObservedVm): boolean {
  const isRollingBack = power === 'running' && revision?.restores !== undefined && revision.state === 'pending';
  return isRollingBack && !ready && revisions?.at(-1)?.outcome !== 'ready';
}

function isSpared(state: ClusterState, vm: Vm, found: ObservedVm): boolean {
  // A process of an earlier assignment may be a second copy of the VM.
  if (vm.deleting || preemptedBy(vm) !== undefined || found.managed?.epoch !== vm.assignment?.epoch) return false;
  // An older format could neither end the move nor say what it waits for.
  if (isLeaving(vm) && !inForce(state, IGNORED_STOPS_SINCE)) return false;
  return hasData(vm) && !hasOwnLimit(vm.spec) && !undoesFailedBoot(vm, found);
}

function wayOutText(vm: Vm): string {
  const { name, power } = vm;
  if (isLeaving(vm) || vm.stoppedForRestore !== undefined || stopsForTransfer(vm)) return stopFirstText(vm);
  if (power === 'stopped')
    return `Power it off from inside, cut its power with \`n3xctl vm stop ${name} --force\`, or keep it with \`n3xctl vm start ${name}\``;
  return `It restarts when you power it off from inside, or cut its power with \`n3xctl vm reset ${name}\``;
}

/** A stop that spares its guest, or the status of a guest that has ignored it already. */
type Sparing = { readonly action: DriverAction } | { readonly seen: Seen };

/** Decides about `action`, which the rules of `vm` have chosen. Any action but a stop that spares is returned as it is. */
export function sparing({ state, backoff, bootMs }: Turn, vm: Vm, found: ObservedVm, action: DriverAction): Sparing {
  if (action.type !== 'stop' || action.timeoutSeconds === 0 || action.unhealthy === true) return { action };
  if (found.process === undefined || !isSpared(state, vm, found)) return { action };
  const request = [vm.uid, found.process.pid, vm.generation, vm.restarts, moveOf(vm)?.index].join('/');
  const failure = backoff.attempt(found.name, 'stop', request)?.failure;
  if (failure === undefined) return { action: { ...action, spares: request } };
  const { phase } = seenRunning(vm, found, bootMs);
  const why =
    found.runState === undefined ? `keeps running, because ${failure.message}` : 'is paused, and cannot shut down';
  return { seen: { phase, reason: STOP_IGNORED, message: `the guest ${why}. ${wayOutText(vm)}` } };
}

/** Applies {@link sparing} to a step. */
export function withSparing(turn: Turn, vm: Vm, found: ObservedVm | undefined, step: Step): Step {
  if (found === undefined || step.action?.type !== 'stop') return step;
  const next = sparing(turn, vm, found, step.action);
  if ('action' in next) return { ...step, ...next };
  // The policy for unhealthy guests still applies to one that waits for a restart.
  const byPolicy = vm.power === 'running' && !isLeaving(vm) ? stepWhileRunning(vm, found, turn) : undefined;
  return byPolicy?.action === undefined ? next : byPolicy;
}
