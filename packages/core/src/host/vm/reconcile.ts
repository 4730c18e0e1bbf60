/**
 * The reconciler of one host. It compares what the cluster wants with what the driver finds, and returns the next
 * actions and reports. Pure and level-triggered: it may run at any time and after any interruption.
 *
 * `reconcile(input)` returns at most one action per VM, and none for a VM with an action in progress. The caller
 * performs the actions and passes each outcome to `Backoff.ended` and each observation to `Backoff.observed`. It
 * proposes `reports` (as `vmReport`, at most 256 in one) and `removed`, unless the same proposal is in progress. It
 * runs the reconciler again when the state, an observation or the time has changed. After an action on a VM has ended,
 * the VM waits for the next observation.
 *
 * The rules for one VM are in `want.ts`, and the memory of attempts is in `backoff.ts`.
 */

import type { Command } from '../../machine/command.ts';
import { writtenIn } from '../../machine/fields-since.ts';
import { inForce } from '../../machine/in-force.ts';
import { moveSnapshotStep } from '../../machine/snapshot/before-move.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { VmReport } from '../../machine/vm/commands.ts';
import { asRecorded } from '../../machine/vm/vouching.ts';
import { isBackHome } from '../../machine/volume/volumes.ts';
import { restartOf } from '../../model/care.ts';
import { isLeaving, moveOf, moveTargetId } from '../../model/move.ts';
import { buildGeneration, isFenced, isHalted, type Vm, type VmStatus } from '../../model/vm.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import type { ObservedMirror } from '../../ports/mirrors.ts';
import type { ObservedNetwork } from '../../ports/networks.ts';
import { imageHold } from '../images/gate.ts';
import { mirrorHold } from '../mirrors/gate.ts';
import { networkHold } from '../networks/host-networks.ts';
import { snapshotHold } from '../snapshots/reconcile.ts';
import { type VolumeView, volumeHold } from '../volumes/gate.ts';
import { withCdroms } from './cdroms.ts';
import { deviceHold, withDevices, withLack } from './devices.ts';
import { recentRestarts } from './ended.ts';
import { type Gate, seenUpdating } from './gate.ts';
import { type CpuHost, cpuHold, reportedBootState, withCpu } from './guest-cpu.ts';
import { withKeys } from './keys.ts';
import { withLateVolumes } from './late-volumes.ts';
import { awaitsReturn, mayThaw, SEEN_FROZEN } from './lease-lost.ts';
import { type LiveReport, type LiveStep, liveStep, receiverHold, targetStep } from './live.ts';
import { portsInUse, type VmPortsInUse } from './ports-in-use.ts';
import { cannotPrepare, stepToPrepared, type VmMoveBuilt } from './prepare.ts';
import { ownerOf, renamingStatus } from './renamed.ts';
import { secretHold } from './secret-gate.ts';
import type { Seen } from './seen.ts';
import { type Builder, type SourcesCommand, withSources } from './sources.ts';
import { stopLimitOf, stopSecondsOf } from './stop-limit.ts';
import { unwantedBuilds } from './unwanted-builds.ts';
import { type Clocks, seenDuring, seenHeld, seenRunning, stepFor, stepToGone } from './want.ts';

/** `vmRemoved`. */
export type VmRemoved = Extract<Command, { type: 'vmRemoved' }>;

/** Input of a reconciliation. */
export interface ReconcileInput extends Clocks, Builder, CpuHost {
  /** Everything that the driver has found. Do not pass an empty list before the first look. */
  readonly observed: readonly ObservedVm[];
  /** Actions in progress, by VM name. */
  readonly inFlight: ReadonlyMap<string, DriverAction>;
  readonly volumes: VolumeView;
  /** The mirrors of this host, by name. Absent while it has not looked. */
  readonly mirrors?: ReadonlyMap<string, ObservedMirror> | undefined;
  /** The networks of this host, by name. */
  readonly networks: ReadonlyMap<string, ObservedNetwork>;
}

/** `vmDataFound`. */
export type VmDataFound = Extract<Command, { type: 'vmDataFound' }>;

/** Result of a reconciliation. */
export interface Reconciliation {
  /** VMs without a host whose files are here, on their former host. */
  readonly back: readonly VmDataFound[];
  readonly actions: readonly DriverAction[];
  /** Frozen VMs that may go on, by name. They may have an action in progress. */
  readonly thaw: readonly string[];
  /** Statuses that differ from the state. */
  readonly reports: readonly VmReport[];
  /** Deleted VMs of which nothing is left here. */
  readonly removed: readonly VmRemoved[];
  /** VMs that are moving here and are built, or cannot be built. */
  readonly built: readonly VmMoveBuilt[];
  /** News of live moves. */
  readonly live: readonly LiveReport[];
  /** VMs that need other host ports, because other programs use theirs. */
  readonly ports: readonly VmPortsInUse[];
  /** Sources that the log must name before a build begins. */
  readonly sources: readonly SourcesCommand[];
  /** VMs whose current build must be cancelled, because nobody needs it any more. */
  readonly unwanted: readonly string[];
}

/** Seconds that a VM gets to stop when the cluster no longer says how long it may take. */
const ORPHAN_STOP_SECONDS = 60;

function statusOf(vm: Vm, seen: Seen, observed: ObservedVm | undefined, input: ReconcileInput): VmStatus {
  const { bootMs, wallMs } = input;
  const own = observed?.managed?.uid === vm.uid ? observed : undefined;
  // The needs of an earlier build say nothing about the wanted one.
  const isWanted = (own?.managed?.builtGeneration ?? 0) >= buildGeneration(vm);
  const evaluated = (isWanted ? own?.evaluated : undefined) ?? vm.status.evaluated;
  // A halted VM stays halted until a user wants it to run again, whatever else is reported.
  const halt = seen.halt ?? (own?.process === undefined && isHalted(vm) ? vm.status.halt : undefined);
  const built = builtOf(vm, own);
  const startedAgain = own === undefined ? 0 : recentRestarts(own, restartOf(vm.spec), bootMs);
  const status: { -readonly [Field in keyof VmStatus]: VmStatus[Field] } = {
    phase: seen.phase,
    reason: seen.reason.slice(0, 64),
    message: seen.message.slice(0, 1024),
    sinceMs: seen.phase === vm.status.phase ? vm.status.sinceMs : wallMs,
    observedGeneration: vm.generation,
    observedRestarts: own?.managed?.restarts ?? 0,
  };
  // Every run does this for every VM, and spreads would take several times as long.
  if (own?.process !== undefined) status.pid = own.process.pid;
  if (own?.currentRunner !== undefined) status.currentRunner = own.currentRunner;
  if (own?.bootedRunner !== undefined) status.bootedRunner = own.bootedRunner;
  if (evaluated !== undefined) status.evaluated = evaluated;
  if (built !== undefined) status.built = built;
  if (startedAgain !== 0) status.startedAgain = startedAgain;
  if (halt !== undefined) status.halt = halt;
  if (own?.runState !== undefined) status.runState = own.runState;
  if (own?.killed !== undefined) status.killed = own.killed;
  if (own?.io !== undefined) status.io = own.io;
  if (own?.bootState !== undefined) status.bootState = reportedBootState(input, own.bootState);
  if (own?.emulated === true) status.emulated = true;
  if (own?.clockNotSet === true) status.clockNotSet = true;
  return status;
}

/** Inputs of the VM's build, as found on the host or as known before. */
function builtOf(vm: Vm, own: ObservedVm | undefined): VmStatus['built'] {
  const generation = buildGeneration(vm);
  if (own?.built === undefined || (own.managed?.builtGeneration ?? 0) < generation) return vm.status.built;
  // A build for a move counts once the driver has compared it with the old host's.
  if (own.managed?.epoch !== vm.assignment?.epoch) return vm.status.built;
  // The driver can only guess the state version of a user's own flake.
  const { stateVersion: _guessed, ...ofFlake } = own.built;
  const built = vm.spec.source.kind === 'inline' ? own.built : ofFlake;
  return { ...built, generation, rebuilds: vm.revision?.rebuilds ?? 0 };
}

/** Whether `epoch` is from a time that was lost in a recovery of the cluster. */
function isFromLostFuture(state: ClusterState, epoch: number): boolean {
  const recoveries = state.cluster?.recoveries ?? [];
  return recoveries.some(({ lastIndex, index }) => epoch > lastIndex && epoch <= index);
}

/** The status as written in the format in force, so that fields which it leaves out make no difference. */
function statusIn(state: ClusterState, hostId: number, report: VmReport): VmStatus {
  const format = state.cluster?.commandFormat ?? 0;
  const written = writtenIn(format, { type: 'vmReport', hostId, reports: [report] });
  return written.reports[0]?.status ?? report.status;
}

const LEFT_OVER: Seen = {
  phase: 'failed',
  reason: 'LeftOver',
  message:
    'another VM with this name is on this host, created after the point that the cluster was recovered to: stop it and move its files away, then this one starts',
};

function uidOf(action: DriverAction): string {
  return action.type === 'build' || action.type === 'start' ? action.vm.uid : action.uid;
}

/** The status of a VM with an action in progress. The previous build may keep running during a build. */
function seenWhile(
  vm: Vm,
  action: DriverAction,
  found: ObservedVm | undefined,
  { backoff, bootMs }: ReconcileInput,
): Seen {
  if (action.type === 'stop' && stopLimitOf(vm, found) === 'held') return seenHeld(vm);
  const usual = seenDuring(action, vm.name, backoff);
  const waits = usual.phase === 'building' ? found?.buildWaits : undefined;
  const seen: Seen = waits === undefined ? usual : { phase: 'building', reason: 'WaitsForMemory', message: waits };
  const { phase, reason, message } = vm.status;
  const runsOn =
    action.type === 'build' && found?.process !== undefined && found.managed?.epoch === vm.assignment?.epoch;
  if (runsOn && (found.runState ?? vm.status.runState) !== undefined) return seenRunning(vm, found, bootMs);
  return runsOn ? seenUpdating({ phase, reason, message }, seen) : seen;
}

/** Actions that change no phase. */
const QUIET: ReadonlySet<DriverAction['type']> = new Set(['insert', 'keys', 'plug', 'send', 'resume']);

/** Actions in progress from which on new VMs wait for their first build. Each waiting build has files, and is observed. */
export const ACTIONS_MAX = 256;
/** The same for VMs from flakes, which would only queue for Nix. It is the highest `nix.max_builds`. */
const FLAKE_ACTIONS_MAX = 64;

/** Whether a VM should run, and no host has done anything for it yet. */
function isUntouched({ power, deleting, moving, status }: Vm): boolean {
  return status.observedGeneration === 0 && power === 'running' && !deleting && moving === undefined;
}

/** Runs one reconciliation for one host. */
export function reconcile(input: ReconcileInput): Reconciliation {
  const { state, hostId, inFlight, backoff, nowMs } = input;
  const actions: DriverAction[] = [];
  const thaw: string[] = [];
  const reports: VmReport[] = [];
  const removed: VmRemoved[] = [];
  const built: VmMoveBuilt[] = [];
  const live: LiveReport[] = [];
  const back: VmDataFound[] = [];
  const ports: VmPortsInUse[] = [];
  const sources: SourcesCommand[] = [];
  const act = (vm: Vm, action: DriverAction | undefined): void => {
    const next = action === undefined ? undefined : withSources(input, vm, action);
    if (next?.type === 'vmSourcesFound' || next?.type === 'vmSourcesAsk') sources.push(next);
    else if (next !== undefined) actions.push(withCpu(input, vm, withDevices(input, next)));
  };
  const observed = new Map<string, ObservedVm>();
  const misnamed = new Map<string, ObservedVm>();
  for (const found of input.observed) {
    const { name, managed, process } = found;
    observed.set(name, found);
    if (managed === undefined || state.vm(name)?.uid === managed.uid) continue;
    if (process !== undefined || !isFromLostFuture(state, managed.epoch)) misnamed.set(managed.uid, found);
  }
  const hold = (vm: Vm) =>
    imageHold(state, vm, hostId) ??
    mirrorHold(state, vm, hostId, input.mirrors) ??
    volumeHold(state, vm, hostId, input.volumes) ??
    snapshotHold(state, vm, hostId) ??
    networkHold(state, vm, input.networks) ??
    deviceHold(state, vm, hostId) ??
    secretHold(state, vm, hostId) ??
    cpuHold(input, vm);

  const report = (vm: Vm, epoch: number, seen: Seen, gate?: Gate): void => {
    // While a VM is leaving, its status keeps the reason. Reporting anything else would have no effect and be repeated
    // forever.
    const told =
      isLeaving(vm) && !vm.deleting ? { ...seen, reason: vm.status.reason, message: vm.status.message } : seen;
    const status = statusOf(vm, told, observed.get(vm.name), input);
    const report = { name: vm.name, uid: vm.uid, epoch, status };
    if (gate !== undefined) reports.push({ ...report, gate });
    else if (!same(vm.status, asRecorded(state, vm, hostId, statusIn(state, hostId, report)))) reports.push(report);
  };

  const follow = (vm: Vm, step: LiveStep): void => {
    if (step.action !== undefined) actions.push(withCpu(input, vm, step.action));
    if (step.report !== undefined) live.push(step.report);
    if (step.seen !== undefined) report(vm, vm.assignment?.epoch ?? 0, step.seen);
  };

  /**
   * Handles a VM that the cluster created after the point that it was recovered to, and therefore does not know. It may
   * have the only copy of some data, so it is kept. It keeps running too, unless the same VM may be started on the host
   * that the cluster knows.
   */
  const keepLeftOver = (found: ObservedVm): void => {
    // No lease will ever thaw a frozen VM.
    if (found.process === undefined || (ownerOf(state, found) === undefined && found.frozen !== true)) return;
    const step = stepToGone(found, ORPHAN_STOP_SECONDS, backoff, nowMs);
    if (step?.action?.type === 'stop') actions.push(step.action);
  };

  /** Removes a VM that is here but is not, or no longer, assigned to this host. */
  const clear = (found: ObservedVm): void => {
    if (found.managed === undefined || inFlight.has(found.name) || backoff.stale(found.name)) return;
    // A state older than the assignment cannot tell that it is void. The log is still being replayed.
    if (found.managed.epoch > state.index || awaitsReturn(state, hostId, found)) return;
    if (isFromLostFuture(state, found.managed.epoch)) {
      keepLeftOver(found);
      return;
    }
    const vm = ownerOf(state, found);
    const isRenamed = vm?.assignment?.hostId === hostId;
    // It may run on its new host already, if an operator was wrong about that.
    const isTwice = vm !== undefined && vm.assignment !== null && isFenced(vm.spec);
    const hasTime = vm !== undefined && (isRenamed || (vm.assignment === null && !isFenced(vm.spec)));
    const seconds = hasTime ? stopSecondsOf(vm, found) : isTwice ? 0 : ORPHAN_STOP_SECONDS;
    const step = stepToGone(found, seconds, backoff, nowMs);
    // A VM whose host was removed may have its only disks here. Nobody has said that they may be deleted.
    const kept = vm?.assignment === null;
    if (step?.action === undefined || (kept && step.action.type === 'remove')) return;
    actions.push(step.action);
  };

  for (const vm of state.vmsOnHost(hostId)) {
    const { assignment } = vm;
    if (assignment === null) continue;
    const { epoch } = assignment;
    const found = observed.get(vm.name);
    const foreign = found?.managed !== undefined && found.managed.uid !== vm.uid;
    const underWay = inFlight.get(vm.name);
    const former = misnamed.get(vm.uid);
    if (former !== undefined) {
      // Nothing starts, and nothing counts as stopped or removed, while the VM is here under another name.
      if (foreign) clear(found);
      const status = renamingStatus(vm, former, input);
      if (!same(vm.status, asRecorded(state, vm, hostId, status)))
        reports.push({ name: vm.name, uid: vm.uid, epoch, status });
      continue;
    }
    const most = vm.spec.source.kind === 'flake' ? FLAKE_ACTIONS_MAX : ACTIONS_MAX;
    if (inFlight.size + actions.length >= most && (found ?? underWay) === undefined && isUntouched(vm)) continue;
    if (found !== undefined && mayThaw(vm, found, input.lease)) thaw.push(vm.name);
    // Whatever else is due waits, because a frozen guest cannot shut down. Without a working switch it never could.
    const waitsFrozen = found?.frozen === true && !foreign && found.managed?.epoch === epoch;
    const ofMove = liveStep(input, vm, found);
    if (waitsFrozen && input.lease.problem === null) report(vm, epoch, SEEN_FROZEN);
    else if (underWay !== undefined) {
      // An action on an earlier VM with this name says nothing about this one.
      if (uidOf(underWay) === vm.uid && !QUIET.has(underWay.type))
        report(vm, epoch, seenWhile(vm, underWay, found, input));
    } else if (backoff.stale(vm.name)) {
      // The observation is older than the end of the VM's last action.
    } else if (foreign) {
      // An earlier VM of the same name is still here.
      clear(found);
      if (found.managed !== undefined && isFromLostFuture(state, found.managed.epoch)) report(vm, epoch, LEFT_OVER);
    } else if (ofMove !== undefined) {
      follow(vm, ofMove);
    } else if (vm.releasing === true) {
      // The shell of the host removes the marks. The VM keeps running.
      if (found?.managed === undefined) removed.push({ type: 'vmRemoved', hostId, name: vm.name, uid: vm.uid, epoch });
    } else if (vm.deleting || isLeaving(vm)) {
      const step = stepToGone(found, stopSecondsOf(vm, found), backoff, nowMs);
      const move = vm.deleting ? undefined : moveOf(vm);
      const told = { type: 'vmRemoved', hostId, name: vm.name, uid: vm.uid, epoch } as const;
      // The removal was reported before. Now the target copies the volumes.
      if (step === undefined && move?.step === 'copy') continue;
      if (step === undefined) removed.push(move === undefined ? told : { ...told, moveIndex: move.index });
      else report(vm, epoch, step.seen);
      // Only the VM's files know of a kill, so the cluster must hear of it before they go.
      const isUntold = found?.killed !== undefined && inForce(state, 6) && !same(found.killed, vm.status.killed);
      if (step?.action !== undefined && !(isUntold && step.action.type === 'remove')) actions.push(step.action);
    } else {
      const plain = stepFor(vm, epoch, found, backoff, input, hold);
      const usual = withCdroms(input, vm, found, plain);
      // Nothing may hide why a guest stands still.
      const step =
        found?.runState !== undefined
          ? plain
          : withKeys(input, vm, found, withLack(found, withLateVolumes(input, vm, found, usual)));
      const inUse = found?.process === undefined ? portsInUse(state, vm, assignment, backoff) : undefined;
      if (inUse !== undefined) ports.push(inUse);
      // The VM will start with other ports, so do not report a failure to the user.
      report(vm, epoch, inUse === undefined ? step.seen : { ...step.seen, phase: 'starting' }, step.gate);
      act(vm, step.action);
    }
  }
  for (const vm of state.vmsMovingTo(hostId)) {
    const move = moveOf(vm);
    if (move === undefined || inFlight.has(vm.name) || backoff.stale(vm.name)) continue;
    const found = observed.get(vm.name);
    if (found?.managed !== undefined && found.managed.uid !== vm.uid) {
      clear(found);
      if (isFromLostFuture(state, found.managed.epoch)) built.push(cannotPrepare(hostId, vm, move, LEFT_OVER.message));
      continue;
    }
    if (move.step === 'stream') {
      follow(vm, targetStep(input, vm, move, found));
      continue;
    }
    const step = stepToPrepared(hostId, vm, move, found, backoff);
    act(vm, step.action);
    // The VM stops when this host reports the build, so that waits until most of its data is here.
    const waits = step.built?.failure === undefined && moveSnapshotStep(state, vm) !== 'over';
    const held = step.built?.runner === undefined ? undefined : receiverHold(input, vm);
    if (held?.phase === 'failed') built.push(cannotPrepare(hostId, vm, move, held.message));
    if (step.built !== undefined && !waits && held === undefined) built.push(step.built);
  }
  const host = state.host(hostId);
  for (const found of input.observed) {
    const vm = state.vm(found.name);
    const isExpected = vm !== undefined && (vm.assignment?.hostId === hostId || moveTargetId(vm) === hostId);
    if (!isExpected) clear(found);
    if (vm === undefined || vm.uid !== found.managed?.uid || host === undefined || !inForce(state, 3)) continue;
    if (isBackHome(state, vm, host)) back.push({ type: 'vmDataFound', hostId, name: vm.name, uid: vm.uid });
  }
  return {
    actions,
    thaw,
    reports,
    removed,
    built,
    live,
    back,
    ports,
    sources,
    unwanted: unwantedBuilds(state, hostId, inFlight),
  };
}
