/**
 * Decides the next action and the status of one VM, by comparing what the cluster wants with what the driver has
 * observed. A step's `seen` is the phase and reason to report. The VM's `revision` is the log's record of the build
 * that it should run.
 */

import { backoffDelay } from '../../base/backoff.ts';
import type { LeaseState } from '../../lease/host-lease.ts';
import { awaitsImages } from '../../model/image/image-uses.ts';
import { restartOf } from '../../model/vm/care.ts';
import type { Halt } from '../../model/vm/health.ts';
import { CRASHED, EMERGENCY_MODE, IO_ERROR, isCrash, isOrderly, standstillOf } from '../../model/vm/run-state.ts';
import { buildGeneration, isHalted, isWatched, type Vm, type VmStatus, vmVolumes } from '../../model/vm/vm.ts';
import { awaitsLookup, pinsToKeep } from '../../model/vm/vm-pins.ts';
import { restoresOutdated, wantedBuild } from '../../model/vm/wanted-build.ts';
import { stopsForTransfer } from '../../model/volume/vm-data.ts';
import { TRANSFERRING } from '../../model/volume/volume.ts';
import type { DriverAction, DriverVm, LastExit, ObservedVm } from '../../ports/driver.ts';
import { isMigrationUnderWay } from '../../ports/live.ts';
import type { StartBlocker } from '../volumes/start-blocker.ts';
import { type BackoffView, purposeOf } from './backoff.ts';
import { hasLostBuild, judgeBuild, judgeGuest, judgeStart, runsBuild, seenUpdating } from './build-trial.ts';
import { discardedPaths, filledPaths, neededVolumes, placesAreKnown } from './data-places.ts';
import { afterEnd, exitText, ownExitOf } from './ended.ts';
import { hasReplacedRunner } from './foreign-runner.ts';
import { leaseBlocker, SEEN_FROZEN } from './lease-lost.ts';
import type { Seen } from './seen.ts';
import type { Step } from './step.ts';
import { isForced, stopLimitOf, stopSecondsOf } from './stop-limit.ts';
import { beforeRestart, type SwitchTurn, stepToKept, stepToSwitched } from './switching.ts';

/**
 * The clocks of one reconciliation. `nowMs` is monotonic. `bootMs` is the clock of the driver's reports. `wallMs` is ms
 * since 1970, for display and never for decisions. The host's lease has its own clock.
 */
export interface Clocks {
  readonly nowMs: number;
  readonly bootMs: number;
  readonly wallMs: number;
  readonly lease: LeaseState;
  /** Whether the host acts without a quorum, and so cannot report. */
  readonly isAlone?: boolean;
}

interface StepContext extends Clocks {
  readonly backoff: BackoffView;
  /** Why the VM must not start yet, for example because of its volumes, images or networks. */
  readonly blockerOf: (vm: Vm) => StartBlocker | undefined;
}

type Managed = NonNullable<ObservedVm['managed']>;
type StartAction = Extract<DriverAction, { type: 'start' }>;

function seenOf(phase: VmStatus['phase'], reason = '', message = ''): Seen {
  return { phase, reason, message };
}

/** The description of an assigned VM for the driver. */
export function driverVm(vm: Vm, epoch: number): DriverVm {
  const { name, uid, generation, spec, allocation, revision } = vm;
  // A revision keeps naming the runner with which its guest first got ready. If the VM was built again for new ports or
  // a new name, use that later runner.
  const wasRebuilt = (vm.renamed ?? vm.portsGeneration) !== undefined;
  const runner = (wasRebuilt ? revision?.built?.runner : undefined) ?? revision?.runner;
  const rollbackRunner = revision?.restores === undefined || restoresOutdated(vm) ? undefined : runner;
  const evaluated = revision?.evaluated;
  const known = knownBuild(vm);
  // Only a volume that was restored in place of an earlier one has a `line`.
  const restoredVolumes = vmVolumes(vm).flatMap(({ uid, line }) => (line === undefined ? [] : uid));
  const volumes = vmVolumes(vm).map((volume) => ({
    uid: volume.uid,
    name: volume.name,
    pool: volume.pool,
    sizeMib: volume.sizeMib,
    fsType: volume.fsType,
    writer: volume.writer,
    ...(volume.madeAs === undefined ? {} : { madeAs: volume.madeAs }),
    ...(volume.mirror === undefined ? {} : { mirror: volume.mirror.name }),
    ...(volume.declared === undefined ? {} : { declared: volume.declared }),
  }));
  return {
    name,
    uid,
    epoch,
    generation,
    spec,
    allocation,
    fenced: isWatched(vm),
    ...(vm.fenceChange === undefined ? {} : { fenceIndex: vm.fenceChange.index }),
    rebuilds: revision?.rebuilds ?? 0,
    ...(volumes.length === 0 ? {} : { volumes }),
    ...(rollbackRunner === undefined
      ? {}
      : { restore: evaluated === undefined ? { runner: rollbackRunner } : { runner: rollbackRunner, evaluated } }),
    ...(vm.seenAddresses === undefined ? {} : { seenAddresses: vm.seenAddresses }),
    ...(vm.stateVersion === undefined ? {} : { stateVersion: vm.stateVersion }),
    ...(vm.identity === undefined ? {} : { identity: vm.identity }),
    ...(restoredVolumes.length === 0 ? {} : { restoredVolumes }),
    ...(vm.hardware === undefined ? {} : { hardware: vm.hardware }),
    ...(vm.keyChange === undefined ? {} : { keyChange: vm.keyChange }),
    ...(vm.clonedFrom?.needsOwnKeys && { needsOwnKeys: true }),
    ...(vm.isolated === undefined ? {} : { isolated: vm.isolated }),
    ...neededVolumes(vm),
    ...filledPaths(vm),
    ...(vm.carried?.paths.length ? { carriedPaths: vm.carried.paths } : {}),
    ...known,
  };
}

/**
 * Everything known about the build that a VM should run, once a host has made it. Before that, only the pinned flake
 * references of the previous build, unless a rebuild must resolve them again.
 */
function knownBuild(vm: Vm): Pick<DriverVm, 'made' | 'pins'> {
  const { revision, status } = vm;
  const pins = pinsToKeep(vm);
  const known = pins === undefined ? {} : { pins };
  const built = wantedBuild(vm);
  if (built === undefined) return known;
  const { generation: _generation, rebuilds: _rebuilds, agentId: _agentId, ...made } = built;
  const evaluated = revision?.evaluated ?? status.evaluated;
  return { ...known, made: { ...made, ...(evaluated === undefined ? {} : { evaluated }) } };
}

/**
 * The status of a VM while `action` is in progress or waits for a retry. A failure stays visible until the action
 * succeeds. Otherwise the phase would change back and forth with every attempt.
 */
export function seenDuring(action: DriverAction, name: string, backoff: BackoffView): Seen {
  const failure = backoff.attempt(name, action.type, purposeOf(action))?.failure;
  const isStarting = action.type === 'build' || action.type === 'start';
  if (failure !== undefined) return seenOf(isStarting ? 'failed' : 'stopping', failure.reason, failure.message);
  if (action.type === 'stop' && action.crashed !== undefined)
    return { phase: 'stopping', ...standstillOf(action.crashed) };
  if (action.type === 'stop' && action.unhealthy === true) {
    return seenOf('stopping', 'Unhealthy', 'has been unhealthy for too long and is being restarted');
  }
  return seenOf(action.type === 'build' ? 'building' : action.type === 'start' ? 'starting' : 'stopping');
}

/** Returns a step with `action`, or without it during its back-off. */
function stepWithBackoff(action: DriverAction, name: string, backoff: BackoffView, nowMs: number): Step {
  const status = seenDuring(action, name, backoff);
  const attempt = backoff.attempt(name, action.type, purposeOf(action));
  const due = attempt === undefined || nowMs >= attempt.notBeforeMs;
  return due ? { action, seen: status } : { seen: status };
}

/** The order to stop a VM. A guest that is frozen, crashed, or paused for a live migration cannot answer, so it is killed immediately. */
export function stopOf(name: string, uid: string, timeoutSeconds: number, observed: ObservedVm): DriverAction {
  return {
    type: 'stop',
    name,
    uid,
    timeoutSeconds:
      isCrash(observed.runState) || observed.frozen === true || isMigrationUnderWay(observed.transfer)
        ? 0
        : timeoutSeconds,
  };
}

/** Stops the VM if necessary, then removes it. Undefined once nothing of it is left. */
export function stepToGone(
  observed: ObservedVm | undefined,
  timeoutSeconds: number,
  backoff: BackoffView,
  nowMs: number,
  owner?: Vm,
): Step | undefined {
  const uid = observed?.managed?.uid;
  if (observed === undefined || uid === undefined) return undefined;
  const { name } = observed;
  const stop = stopOf(name, uid, timeoutSeconds, observed);
  // Even without a process there may be a unit that restarts it. So only a successful stop allows the removal.
  const attempt = backoff.attempt(name, 'stop', uid);
  const stopped = observed.process === undefined && attempt !== undefined && attempt.failure === undefined;
  if (!stopped) return stepWithBackoff(stop, name, backoff, nowMs);
  const discard = owner === undefined ? [] : discardedPaths(owner);
  const livesOn = owner?.spec.source.kind === 'flake' && !owner.deleting;
  const remove: DriverAction = {
    type: 'remove',
    name,
    uid,
    ...(discard.length > 0 && { discard }),
    ...(livesOn && { livesOn }),
  };
  return stepWithBackoff(remove, name, backoff, nowMs);
}

/** The status of a VM whose stop waits, because a kill would lose the writes that QEMU holds. */
export function seenStopBlocked({ name }: Vm): Seen {
  const message = `the guest cannot shut down, because the disk with its volumes is full: free some space on this host, or give up its last writes with \`n3xctl vm stop ${name} --force\``;
  return seenOf('stopping', IO_ERROR, message);
}

function stepToStopped(vm: Vm, observed: ObservedVm | undefined, backoff: BackoffView, nowMs: number): Step {
  // The last exit must not affect the next start. A stop clears it, even if nothing is running.
  if (observed === undefined || (observed.process ?? observed.lastExit) === undefined)
    return { seen: seenOf('stopped') };
  if (stopLimitOf(vm, observed) === 'held') return { seen: seenStopBlocked(vm) };
  return stepWithBackoff(stopOf(vm.name, vm.uid, stopSecondsOf(vm, observed), observed), vm.name, backoff, nowMs);
}

/**
 * Stops the guest for a transfer of its data from its directory into volumes, or back. The status then lets the
 * reconciler of volumes begin.
 */
function stepForTransfer(vm: Vm, observed: ObservedVm | undefined, backoff: BackoffView, nowMs: number): Step {
  const next = stepToStopped(vm, observed, backoff, nowMs);
  if (next.seen.phase !== 'stopped') return next;
  const what = vm.volumeTransfer?.type === 'adopt' ? 'becomes volumes' : 'goes back to its directory';
  return { seen: seenOf(vm.power === 'running' ? 'building' : 'stopped', TRANSFERRING, `its data ${what}`) };
}

/** The status of a VM that n3x has given up starting. */
function seenHalted(halt: Halt): Seen {
  return { phase: halt.phase, reason: halt.reason, message: halt.message, halt };
}

/**
 * Whether a crash must still be reported. It is reported before the restart, which may be over before the next report.
 */
function mustReportCrash({ status }: Vm, pid: number | undefined, crashed: string, { isAlone }: Clocks): boolean {
  const isReported = status.pid === pid && (status.reason === CRASHED || status.phase === 'stopping');
  return !isReported && isAlone !== true && !isOrderly(crashed);
}

/** Restarts a VM whose process has exited, or halts it. */
function stepAfterEnd(vm: Vm, start: StartAction, observed: ObservedVm, exit: LastExit, context: StepContext): Step {
  const { backoff, nowMs, bootMs } = context;
  const after = afterEnd(vm, observed, exit);
  if (after.type === 'halt') {
    const { phase, reason, message } = after;
    return { seen: seenHalted({ phase, reason, message, generation: vm.generation, restarts: vm.restarts }) };
  }
  // The crash itself may have ended the process. Then the cluster still believes that it runs.
  if (
    exit.crashed !== undefined &&
    vm.status.pid !== undefined &&
    mustReportCrash(vm, vm.status.pid, exit.crashed, context)
  ) {
    return { seen: { phase: 'failed', ...standstillOf(exit.crashed) } };
  }
  const again: DriverAction = { ...start, again: true };
  const next = stepWithBackoff(again, vm.name, backoff, nowMs);
  const attempt = backoff.attempt(vm.name, 'start', purposeOf(again));
  if (attempt?.failure !== undefined) return next;
  // After an attempt of this daemon, its back-off decides. A restarted daemon remembers no attempts, and uses the
  // driver's time instead. A wait longer than the back-off comes from a wrong time from before this boot, and is
  // ignored.
  const waitMs = after.notBeforeMs - bootMs;
  const due = attempt === undefined ? waitMs <= 0 || waitMs > backoffDelay(after.count) : next.action !== undefined;
  if (due) return { ...next, action: again };
  const seconds = Math.round(backoffDelay(attempt?.attempts ?? after.count) / 1000);
  const { maxRestarts } = restartOf(vm.spec);
  const message = `the process ${exitText(exit)}; restarted ${seconds} s after its last start, restart ${after.count} of ${maxRestarts}`;
  return { seen: seenOf('failed', 'Exited', message) };
}

function stepToStarted(vm: Vm, epoch: number, observed: ObservedVm, context: StepContext): Step {
  const start: StartAction = { type: 'start', vm: driverVm(vm, epoch), restarts: vm.restarts };
  const exit = ownExitOf(vm, observed);
  if (exit === undefined) return stepWithBackoff(start, vm.name, context.backoff, context.nowMs);
  return stepAfterEnd(vm, start, observed, exit, context);
}

/** How long, in ms, the guest has had to get ready. After a freeze it gets its whole time again. */
function bootingMs({ process, thawedAtMs }: ObservedVm, bootMs: number): number {
  return process === undefined ? 0 : bootMs - Math.max(process.startedAtMs, thawedAtMs ?? Number.NEGATIVE_INFINITY);
}

/** The status of a VM with a process. */
export function seenRunning(vm: Vm, observed: ObservedVm, bootMs: number): Seen {
  if (observed.frozen === true) return SEEN_FROZEN;
  if (observed.runState !== undefined) {
    const { reason, message } = standstillOf(observed.runState);
    return seenOf('unhealthy', reason, observed.said ?? message);
  }
  const detail = observed.said ?? '';
  if (observed.ready) {
    if (observed.unhealthy !== true) return seenOf('running');
    return seenOf('unhealthy', 'ProbeFails', detail === '' ? 'its health probe fails' : detail);
  }
  if (observed.emergency === true) {
    const message = `the guest is in emergency mode: see why and repair it with \`n3xctl vm console ${vm.name}\``;
    return seenOf('unhealthy', EMERGENCY_MODE, message);
  }
  const { readyTimeoutSeconds } = vm.spec;
  if (bootingMs(observed, bootMs) >= readyTimeoutSeconds * 1000) {
    const message = `not ready ${readyTimeoutSeconds} s after its start`;
    return seenOf('unhealthy', 'NotReadyInTime', detail === '' ? message : `${message}: ${detail}`);
  }
  return seenOf('starting', detail === '' ? '' : 'NotReadyYet', detail);
}

/** How long, in ms, a guest has been unhealthy, as far as this run of the daemon knows. */
function unhealthyMs(vm: Vm, observed: ObservedVm, { backoff, nowMs, bootMs }: Omit<StepContext, 'blockerOf'>): number {
  const { name, ready, process, frozen } = observed;
  if (process === undefined || frozen === true || observed.runState !== undefined) return 0;
  if (!ready) return bootingMs(observed, bootMs) - vm.spec.readyTimeoutSeconds * 1000;
  return nowMs - (backoff.unhealthySinceMs(name) ?? nowMs);
}

/** The step for a VM whose process is running. If it has been unhealthy for too long, it is stopped. */
export function stepWhileRunning(vm: Vm, observed: ObservedVm, context: Omit<StepContext, 'blockerOf'>): Step {
  const { backoff, nowMs, bootMs } = context;
  const status = seenRunning(vm, observed, bootMs);
  const { unhealthySeconds } = restartOf(vm.spec);
  // Stop the VM only once the cluster knows that this process is unhealthy.
  if (unhealthySeconds === undefined || status.phase !== 'unhealthy' || vm.status.phase !== 'unhealthy') {
    return { seen: status };
  }
  if (vm.status.pid !== observed.process?.pid || unhealthyMs(vm, observed, context) < unhealthySeconds * 1000) {
    return { seen: status };
  }
  const timeoutSeconds = vm.spec.stopTimeoutSeconds;
  const stop: DriverAction = { type: 'stop', name: vm.name, uid: vm.uid, timeoutSeconds, unhealthy: true };
  const next = stepWithBackoff(stop, vm.name, backoff, nowMs);
  return next.action === undefined ? { seen: status } : next;
}

/** Ends the process of a guest that QEMU has stopped in the state `crashed`. Its restart policy decides what follows. */
function stepAfterCrash(vm: Vm, { process }: ObservedVm, crashed: string, context: StepContext): Step {
  const { name, uid } = vm;
  if (mustReportCrash(vm, process?.pid, crashed, context))
    return { seen: { phase: 'unhealthy', ...standstillOf(crashed) } };
  return stepWithBackoff(
    { type: 'stop', name, uid, timeoutSeconds: 0, unhealthy: true, crashed },
    name,
    context.backoff,
    context.nowMs,
  );
}

/** Whether the cluster knows the resources that the installed build needs. */
function sizeIsKnown({ status }: Vm, { evaluated }: ObservedVm): boolean {
  if (evaluated === undefined) return true;
  return evaluated.vcpu === status.evaluated?.vcpu && evaluated.memoryMib === status.evaluated.memoryMib;
}

/**
 * Returns the next step of a VM that should run: stop a stale process, build, wait for blockers, start, or supervise
 * the guest.
 */
function stepToRunning(vm: Vm, epoch: number, observed: ObservedVm | undefined, context: StepContext): Step {
  const { backoff, nowMs } = context;
  const managed = observed?.managed;
  const isThisEpoch = managed?.epoch === epoch;
  // A process from an earlier epoch does not belong to this assignment, even on the same host. It must end first.
  if (observed?.process !== undefined && !isThisEpoch) return stepToStopped(vm, observed, backoff, nowMs);
  if (observed?.runState !== undefined && isCrash(observed.runState))
    return stepAfterCrash(vm, observed, observed.runState, context);
  const { halt } = vm.status;
  if (observed?.process === undefined && halt !== undefined && isHalted(vm)) return { seen: seenHalted(halt) };
  // A guest that has switched systems without a reboot must first be told to keep its new system.
  const keepStep =
    observed?.lastSwitch && managed?.restarts === vm.restarts && stepToKept(switchTurn(vm, observed, context));
  if (keepStep) return keepStep;
  const built = isThisEpoch && managed.builtGeneration >= buildGeneration(vm) && observed?.currentRunner !== undefined;
  if (!built || observed === undefined || hasWrongBuild(vm, observed)) {
    // The build also records the new epoch in existing files.
    const build: DriverAction = { type: 'build', vm: driverVm(vm, epoch) };
    const usual = stepWithBackoff(build, vm.name, backoff, nowMs);
    const waitsForSources = usual.seen.phase === 'building' && awaitsLookup(vm);
    const next = waitsForSources
      ? {
          ...usual,
          seen: seenOf('building', 'WaitsForSources', 'waits until the versions of its sources are resolved'),
        }
      : usual;
    const verdict = judgeBuild(vm, backoff.attempt(vm.name, 'build', purposeOf(build)));
    if (observed?.process === undefined) return { ...next, ...verdict };
    // Meanwhile the previous build keeps running.
    return { ...next, seen: seenUpdating(seenRunning(vm, observed, context.bootMs), next.seen), ...verdict };
  }
  // The cluster must know what the build needs before it runs, because this host may lack the capacity.
  if (!sizeIsKnown(vm, observed)) {
    if (observed.process === undefined)
      return { seen: seenOf('starting', 'Built', 'waits until the cluster has reserved its vCPUs and memory') };
    return { seen: seenRunning(vm, observed, context.bootMs) };
  }
  if (observed.process === undefined) {
    if (!placesAreKnown(vm, observed))
      return { seen: seenOf('starting', 'Built', 'waits until the cluster knows where it keeps data') };
    // Only a VM that is about to start can be blocked. A running one has its volumes.
    const blocker = context.blockerOf(vm);
    if (blocker !== undefined) return { seen: seenOf(blocker.phase, blocker.reason, blocker.message) };
    const leaseWait = leaseBlocker(vm, observed, context.lease);
    if (leaseWait !== undefined) return { seen: leaseWait };
    const start: StartAction = { type: 'start', vm: driverVm(vm, epoch), restarts: vm.restarts };
    const attempt = backoff.attempt(vm.name, 'start', purposeOf(start));
    return { ...stepToStarted(vm, epoch, observed, context), ...judgeStart(vm, ownExitOf(vm, observed), attempt) };
  }
  return stepWithProcess(vm, observed, managed, context);
}

function hasWrongBuild(vm: Vm, observed: ObservedVm): boolean {
  return hasReplacedRunner(vm, observed) || (observed.process === undefined && hasLostBuild(vm, observed));
}

function switchTurn(vm: Vm, observed: ObservedVm, { backoff, nowMs, bootMs }: StepContext): SwitchTurn {
  return { vm, observed, running: seenRunning(vm, observed, bootMs), backoff, nowMs, bootMs };
}

/** The step for a VM whose build is installed, and whose process may be of an earlier build or request. */
function stepWithProcess(vm: Vm, observed: ObservedVm, managed: Managed, context: StepContext): Step {
  const stop = () => stepToStopped(vm, observed, context.backoff, context.nowMs);
  // A forced stop applies even if a start was requested before this host saw the stop.
  if (isForced(vm, observed)) return stop();
  if (managed.restarts !== vm.restarts) return beforeRestart(switchTurn(vm, observed, context)) ?? stop();
  if (!runsBuild(vm, observed)) return stepToSwitched(switchTurn(vm, observed, context)) ?? stop();
  const next = stepWhileRunning(vm, observed, context);
  return { ...next, ...judgeGuest(vm, observed, next.seen, bootingMs(observed, context.bootMs)) };
}

/** Why a VM cannot use its name on this host: a microVM that n3x does not manage has it. */
export function unmanagedText(name: string, { leftBy }: ObservedVm): string {
  if (leftBy === undefined) return `there is a microVM ${name} on this host that n3x does not manage`;
  return `a microVM ${name} of ${leftBy} is on this host and is left alone: \`n3xctl host orphans\` shows how to clean it up`;
}

/** Time in ms for the request that has recorded an adoption to take the microVM over. */
const TAKE_OVER_MS = 30_000;

/** The status of an adopted VM whose microVM has no marker. That is a failure only once its request has had its time. */
function seenBeforeTakeOver({ name, status, decision }: Vm, observed: ObservedVm | undefined, wallMs: number): Seen {
  if (status.reason === 'Adopted' && Math.abs(wallMs - (decision?.atMs ?? 0)) < TAKE_OVER_MS)
    return seenOf(status.phase, status.reason, status.message);
  if (observed === undefined)
    return seenOf('failed', 'Gone', 'its files from before n3x managed it are gone from this host');
  return seenOf('failed', 'NotAdopted', `this host has not taken it over yet: repeat \`n3xctl vm adopt ${name}\``);
}

/** The next step for a VM that is assigned to this host at `epoch` and is not being deleted. */
export function stepFor(
  vm: Vm,
  epoch: number,
  observed: ObservedVm | undefined,
  backoff: BackoffView,
  clocks: Clocks,
  blockerOf: (vm: Vm) => StartBlocker | undefined,
): Step {
  if (vm.adoptedAt === epoch && observed?.managed === undefined) {
    // The VM's files exist only on this host. A build would replace them with something else.
    return { seen: seenBeforeTakeOver(vm, observed, clocks.wallMs) };
  }
  if (observed !== undefined && observed.managed === undefined) {
    // n3x never touches a microVM that it does not manage.
    const message = unmanagedText(vm.name, observed);
    return { seen: seenOf(vm.power === 'stopped' ? 'stopped' : 'failed', 'NotManaged', message) };
  }
  if (stopsForTransfer(vm)) return stepForTransfer(vm, observed, backoff, clocks.nowMs);
  // An import or a clone waits for the volumes of a VM that has never started, so the status must say why they have
  // failed.
  const hasNeverStarted = vm.power === 'stopped' && observed === undefined;
  const blocker = hasNeverStarted && (awaitsImages(vm) || vm.clonedFrom !== undefined) ? blockerOf(vm) : undefined;
  if (blocker?.phase === 'failed') return { seen: seenOf('stopped', blocker.reason, blocker.message) };
  return vm.power === 'stopped'
    ? stepToStopped(vm, observed, backoff, clocks.nowMs)
    : stepToRunning(vm, epoch, observed, { backoff, blockerOf, ...clocks });
}
