/** One pass of the reconciler of VMs: its input, its result, and the functions that add to the result. */

import type { Command } from '../../machine/command.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { VmReport } from '../../machine/vm/commands.ts';
import { keepsReason } from '../../machine/vm/ignored-stop.ts';
import { asRecorded } from '../../machine/vm/vouching.ts';
import { isLostIndex } from '../../model/cluster/cluster.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import type { ObservedMirror } from '../../ports/mirrors.ts';
import type { ObservedNetwork } from '../../ports/networks.ts';
import { imageBlocker } from '../images/start-blocker.ts';
import { mirrorBlocker } from '../mirrors/start-blocker.ts';
import { networkBlocker } from '../networks/host-networks.ts';
import { snapshotBlocker } from '../snapshots/reconcile.ts';
import { type LostChanges, lostChanges } from '../volumes/guest-volumes.ts';
import { inUseBlocker, type StartBlocker, type VolumeView, volumeBlocker } from '../volumes/start-blocker.ts';
import type { TrialResult } from './build-trial.ts';
import type { Confirmation } from './confirmations.ts';
import { deviceBlocker, withDevices } from './devices.ts';
import { type CpuHost, cpuBlocker, withCpu } from './guest-cpu.ts';
import type { LiveReport, LiveStep } from './live.ts';
import type { VmPortsInUse } from './ports-in-use.ts';
import type { VmMoveBuilt } from './prepare.ts';
import { roomBlocker } from './room-blocker.ts';
import { secretBlocker } from './secret-blocker.ts';
import type { Seen } from './seen.ts';
import { type Builder, type SourcesCommand, withSources } from './sources.ts';
import { type StartWait, withOrderStatus } from './start-order.ts';
import { statusInFormat, statusOf } from './status.ts';
import type { Clocks } from './want.ts';

/** The command that reports that nothing of a VM is left on this host. */
export type VmRemoved = Extract<Command, { type: 'vmRemoved' }>;

/** Input of a reconciliation. */
export interface ReconcileInput extends Clocks, Builder, CpuHost {
  /** Everything that the driver has found. Do not pass an empty list before the first observation. */
  readonly observed: readonly ObservedVm[];
  /** Actions in progress, by VM name. */
  readonly inFlight: ReadonlyMap<string, DriverAction>;
  /** How many of them are builds or starts that have just begun; see `FRESH_ACTIONS`. */
  readonly freshActions?: number;
  readonly volumes: VolumeView;
  /** The mirrors of this host, by name. Absent before their first observation. */
  readonly mirrors?: ReadonlyMap<string, ObservedMirror> | undefined;
  /** The networks of this host, by name. */
  readonly networks: ReadonlyMap<string, ObservedNetwork>;
  /** Says whether this host has what a guest needs. Absent: it has. */
  readonly needs?: { blocker(state: ClusterState, vm: Vm): StartBlocker | undefined };
  /** The latest wait of each VM from the `startWaits` of earlier results, by uid. */
  readonly startWaits?: ReadonlyMap<string, StartWait>;
  /** The entries of `restarting` in earlier results, until the VM has started. */
  readonly restarting?: ReadonlyMap<string, string>;
  /** The `stopWaits` of the last result. */
  readonly stopWaits?: ReadonlyMap<string, number>;
  /** The `freezeWaits` of the last result. */
  readonly freezeWaits?: ReadonlyMap<string, number>;
  /** The `ranHere` of the last result. */
  readonly ranHere?: ReadonlySet<string>;
}

/** The command that reports the files of a VM without a host, found on its former host. */
export type VmDataFound = Extract<Command, { type: 'vmDataFound' }>;

/** Result of a reconciliation. */
export interface Reconciliation {
  /** VMs without a host whose files are here, on their former host, and VMs whose files are newer than the state. */
  readonly dataFound: readonly (VmDataFound | Exclude<LostChanges, 'unsure'>)[];
  readonly actions: readonly DriverAction[];
  /** Frozen VMs that may be thawed, by name. They may have an action in progress. */
  readonly thaw: readonly string[];
  /** Statuses that differ from the state. */
  readonly reports: readonly VmReport[];
  /** Deleted or leaving VMs of which nothing is left here. */
  readonly removed: readonly VmRemoved[];
  /** VMs that are moving here and are built, or cannot be built. */
  readonly built: readonly VmMoveBuilt[];
  /** Reports about live migrations. */
  readonly live: readonly LiveReport[];
  /** VMs that need other host ports, because other programs use theirs. */
  readonly ports: readonly VmPortsInUse[];
  /** Steps that the log waits for: failover was turned on or off, or a VM has stopped for a restore. */
  readonly confirmed: readonly Confirmation[];
  /**
   * Commands that ask for or record the versions of a build's sources. The log must have them before the build begins.
   */
  readonly sources: readonly SourcesCommand[];
  /** VMs whose current build must be cancelled, because nobody needs it any more. */
  readonly unwanted: readonly string[];
  /**
   * Starts that wait for predecessors (the VMs that must be ready first) or have just ended their wait, each with the
   * uid of its VM.
   */
  readonly startWaits: readonly (readonly [string, StartWait])[];
  /**
   * VMs with predecessors that are stopped for a restart or an update: the uid, and the key of the request
   * (`startKeyOf`).
   */
  readonly restarting: readonly (readonly [string, string])[];
  /** VMs whose stop waits or has waited for successors: the uid, and the monotonic time at which it became due. */
  readonly stopWaits: readonly (readonly [string, number])[];
  /**
   * VMs that the log has unassigned from this host, and whose freeze no poll has shown yet: the name, and the monotonic
   * time at which the wait began.
   */
  readonly freezeWaits: readonly (readonly [string, number])[];
  /** The uids of the VMs with data from before a recovery, whose guests have executed here since. */
  readonly ranHere: readonly string[];
  /** The report that this host has compared its guests with a recovered state, if it is due. */
  readonly compared: readonly Extract<Command, { type: 'hostGuestsCompared' }>[];
}

/** What the steps of a reconciliation share. */
export interface Pass {
  readonly input: ReconcileInput;
  /** The VMs on this host, by name. */
  readonly observed: ReadonlyMap<string, ObservedVm>;
  /** The VMs whose name on this host is not their name in the state, by uid. */
  readonly misnamed: ReadonlyMap<string, ObservedVm>;
  /** The changes that a recovery has lost and the state does not know yet, by uid of their VM. */
  readonly lost: ReadonlyMap<string, LostChanges>;
  /** Why a VM must not start here yet; undefined when it may. */
  readonly startBlocker: (vm: Vm) => StartBlocker | undefined;
  /** The steps append to these lists. */
  readonly result: { readonly [List in keyof Reconciliation]: Reconciliation[List][number][] };
}

/** Indexes the observation, and begins with an empty result. */
export function beginPass(input: ReconcileInput): Pass {
  const { state, hostId } = input;
  const observed = new Map<string, ObservedVm>();
  const misnamed = new Map<string, ObservedVm>();
  for (const found of input.observed) {
    const { name, managed, process } = found;
    observed.set(name, found);
    if (managed === undefined || state.vm(name)?.uid === managed.uid) continue;
    // Skip a stopped microVM whose assignment a recovery has lost.
    if (process !== undefined || !isLostIndex(state.cluster, managed.epoch)) misnamed.set(managed.uid, found);
  }
  const startBlocker = (vm: Vm) =>
    roomBlocker(state, vm, hostId) ??
    imageBlocker(state, vm, hostId) ??
    mirrorBlocker(state, vm, hostId, input.mirrors) ??
    volumeBlocker(state, vm, hostId, input.volumes) ??
    snapshotBlocker(state, vm, hostId) ??
    inUseBlocker(input, vm) ??
    networkBlocker(state, vm, input.networks) ??
    input.needs?.blocker(state, vm) ??
    deviceBlocker(state, vm, hostId) ??
    secretBlocker(state, vm, hostId) ??
    cpuBlocker(input, vm);

  const result = {
    actions: [],
    thaw: [],
    reports: [],
    removed: [],
    built: [],
    live: [],
    dataFound: [],
    ports: [],
    confirmed: [],
    sources: [],
    unwanted: [],
    startWaits: [],
    restarting: [],
    stopWaits: [],
    freezeWaits: [],
    ranHere: [],
    compared: [],
  };
  return { input, observed, misnamed, lost: lostChanges(input), startBlocker, result };
}

/** Adds an action with its sources, devices and CPU. If the log must name the sources first, adds that command instead. */
export function addAction({ input, result }: Pass, vm: Vm, action: DriverAction): void {
  const next = withSources(input, vm, action);
  if (next?.type === 'vmSourcesFound' || next?.type === 'vmSourcesAsk') result.sources.push(next);
  else if (next !== undefined) result.actions.push(withCpu(input, vm, withDevices(input, next)));
}

/** Reports the status of an assigned VM if it differs from the state, or if `gate` has the outcome of a new build. */
export function reportStatus(pass: Pass, vm: Vm, seen: Seen, gate?: TrialResult): void {
  const { input, observed, result } = pass;
  const { state, hostId } = input;
  // The state keeps the reason of a leaving VM. A report of another reason would have no effect and be repeated forever.
  const reported = keepsReason(state, vm, seen)
    ? { ...seen, reason: vm.status.reason, message: vm.status.message }
    : seen;
  const status = withOrderStatus(pass, vm, statusOf(vm, reported, observed.get(vm.name), input));
  const report = { name: vm.name, uid: vm.uid, epoch: vm.assignment?.epoch ?? 0, status };
  if (gate !== undefined) {
    result.reports.push({ ...report, gate });
  } else if (!same(vm.status, asRecorded(state, vm, hostId, statusInFormat(state, hostId, report)))) {
    result.reports.push(report);
  }
}

/** Adds a step of either side of a live migration. */
export function addLiveStep(pass: Pass, vm: Vm, step: LiveStep): void {
  const { input, result } = pass;
  if (step.action !== undefined) result.actions.push(withCpu(input, vm, step.action));
  if (step.report !== undefined) result.live.push(step.report);
  if (step.seen !== undefined) reportStatus(pass, vm, step.seen);
}
