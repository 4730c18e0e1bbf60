/**
 * Judges a new build that is on trial, by the outcome of the build, of its start and of its guest. The VM's `revision`
 * is the log's record of that build, and its `state` is `pending` until there is a verdict.
 */
import { firstFew } from '../../base/first-few.ts';
import type { VmReport } from '../../machine/vm/commands.ts';
import { hasFailedToBoot } from '../../model/vm/run-state.ts';
import { buildGeneration, type Vm } from '../../model/vm/vm.ts';
import { hotPluggedVolumes } from '../../model/volume/hot-plug.ts';
import type { LastExit, ObservedVm } from '../../ports/driver.ts';
import type { Attempt } from './backoff.ts';
import { exitText } from './ended.ts';
import type { Seen } from './seen.ts';

/** Whether a new build has proven itself. The stored format calls this field of a report `gate`. */
export type TrialResult = NonNullable<VmReport['gate']>;

/** Part of a step. Empty while there is no verdict. */
interface VerdictField {
  readonly gate?: TrialResult;
}

/** Consecutive failed starts after which a build is given up. */
const STARTS_MAX = 3;

/**
 * Time in ms, beyond its ready timeout, in which a guest must send its list of failed systemd units. The guest waits up
 * to 130 s for its units.
 */
const UNIT_REPORT_GRACE_MS = 150_000;

const NO_VERDICT: VerdictField = {};

export function isOnTrial(vm: Vm): boolean {
  return vm.revision !== undefined && vm.revision.state !== 'ready';
}

/** Returns the verdict as the `gate` field of a step. Empty if the log already has a verdict. */
export function verdictField(vm: Vm, outcome: TrialResult['outcome'], message: string): VerdictField {
  // After a failure, the only possible news is that the build works after all.
  if (!isOnTrial(vm) || (outcome === 'failed' && vm.revision?.state !== 'pending')) return NO_VERDICT;
  return { gate: { generation: vm.revision?.generation ?? 1, outcome, message: message.slice(0, 1024) } };
}

/** Whether the process runs the wanted build. A different build with the same result counts as the same. */
export function runsBuild(vm: Vm, { managed, bootedRunner, currentRunner, lastSwitch }: ObservedVm): boolean {
  // `lastSwitch` is a change of the guest's system without a reboot. The guest may be between two systems until it has
  // kept one.
  if (lastSwitch !== undefined && lastSwitch.phase !== 'kept') return false;
  const active = lastSwitch?.runner ?? bootedRunner;
  if (active !== undefined && active === currentRunner) return true;
  // A build that only adds volumes to the running one needs no new process.
  if (hotPluggedVolumes(vm, bootedRunner).length > 0) return true;
  return (lastSwitch?.generation ?? managed?.startedGeneration ?? 0) >= buildGeneration(vm);
}

/** Whether the installed build may belong to a spec that a recovery has lost. That spec may have had other disks. */
export function hasLostBuild({ lostGeneration }: Vm, { managed }: ObservedVm): boolean {
  return lostGeneration !== undefined && (managed?.builtGeneration ?? 0) <= lostGeneration;
}

/** Gives up a build that cannot succeed. If a retry may succeed, the previous build keeps running meanwhile. */
export function judgeBuild(vm: Vm, attempt: Attempt | undefined): VerdictField {
  const failure = attempt?.failure;
  if (failure === undefined || failure.retriable) return NO_VERDICT;
  return verdictField(vm, 'failed', `${failure.reason}: ${failure.message}`);
}

/** Gives up a build whose process does not start, or exits before its guest was ready. */
export function judgeStart(vm: Vm, exit: LastExit | undefined, attempt: Attempt | undefined): VerdictField {
  if (exit !== undefined) return verdictField(vm, 'failed', `its process ${exitText(exit)} before the guest was ready`);
  const failure = attempt?.failure;
  if (failure === undefined || (failure.retriable && (attempt?.attempts ?? 0) < STARTS_MAX)) return NO_VERDICT;
  return verdictField(vm, 'failed', `${failure.reason}: ${failure.message}`);
}

/**
 * Accepts a build if its guest gets ready in time, and has no newly failed systemd unit. `seen` is the guest's current
 * status, and `upMs` is how long it has run.
 */
export function judgeGuest(vm: Vm, { ready, units }: ObservedVm, seen: Seen, upMs: number): VerdictField {
  if (!ready) return hasFailedToBoot(seen) ? verdictField(vm, 'failed', seen.message) : NO_VERDICT;
  // A build that a rollback has restored skips the check of its units: it has proved itself before, and there is no
  // better build to fall back to.
  const before = vm.revision?.restores === undefined ? vm.revision?.failedUnitsBefore : undefined;
  if (units === undefined || before === undefined) return verdictField(vm, 'ready', '');
  if (!units.isComplete && upMs < vm.spec.readyTimeoutSeconds * 1000 + UNIT_REPORT_GRACE_MS) return NO_VERDICT;
  const fault = newlyFailedText(units.failed, before);
  return verdictField(vm, fault === undefined ? 'ready' : 'failed', fault ?? '');
}

/** Names the units that have failed since `before`. Undefined if there are none. */
export function newlyFailedText(failed: readonly string[], before: readonly string[]): string | undefined {
  const newlyFailed = failed.filter((unit) => !before.includes(unit));
  return newlyFailed.length === 0 ? undefined : `${firstFew(newlyFailed, 3)} failed in the guest`;
}

/** The status of a VM that still runs its previous build while the next one is being made. */
export function seenUpdating(running: Seen, building: Seen): Seen {
  if (running.phase !== 'running') return running;
  if (building.phase !== 'failed') {
    const why = building.message === '' ? '' : `, which ${building.message}`;
    return { ...running, reason: 'Updating', message: `keeps running while its next build is made${why}` };
  }
  return { ...running, reason: building.reason, message: `keeps running; its next build: ${building.message}` };
}
