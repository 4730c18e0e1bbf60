/**
 * Decides the steps of the source and the target of a live migration. A guest that may be paused resumes only on the
 * host that the applied state assigns it to, and only after the stream has ended there. After a timeout, a host asks
 * the log to end the move, and waits.
 *
 * The "stream" is the transfer of the running guest. The "receiver" is the QEMU process on the target. The "hand-over"
 * is the log entry that assigns the VM to the target. A move is identified by the log index that began it.
 */

import { NONE } from '../../base/none.ts';
import { isBusy } from '../../machine/activity/busy.ts';
import type { MoveCommand } from '../../machine/move/commands.ts';
import { isOlderBuild } from '../../machine/move/older-source.ts';
import { receiverBase } from '../../machine/snapshot/find.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { isArriving } from '../../model/move/live.ts';
import { isLeaving, type Move, streamOf } from '../../model/move/move.ts';
import { hasFailedToBoot } from '../../model/vm/run-state.ts';
import { isFenced, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { lineOf } from '../../model/volume/volume.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import { isMigrationUnderWay } from '../../ports/live.ts';
import type { ObservedMirror } from '../../ports/mirrors.ts';
import type { ObservedNetwork } from '../../ports/networks.ts';
import { imageBlocker } from '../images/start-blocker.ts';
import { hasOpenedMirrors } from '../mirrors/receiver.ts';
import { networkBlocker } from '../networks/host-networks.ts';
import type { StartBlocker, VolumeView } from '../volumes/start-blocker.ts';
import { type BackoffView, purposeOf } from './backoff.ts';
import { withCdroms } from './cdroms.ts';
import { bootedOf } from './prepare.ts';
import { secretBlocker } from './secret-blocker.ts';
import type { Seen } from './seen.ts';
import { type Clocks, driverVm } from './want.ts';

/** Time in ms that the source waits for the hand-over after it has sent everything. */
const HAND_OVER_MS = 5_000;

/** A host's report about a live migration. */
export type LiveReport = MoveCommand<'vmMoveStreaming' | 'vmHandedOver' | 'vmArrived'>;

/** What to do for a VM in a live migration. Empty: wait. */
export interface LiveStep {
  readonly action?: DriverAction | undefined;
  readonly report?: LiveReport;
  /** The phase and reason to report. */
  readonly seen?: Seen;
}

interface Turn extends Clocks {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly backoff: BackoffView;
  readonly volumes: VolumeView;
  readonly mirrors?: ReadonlyMap<string, ObservedMirror> | undefined;
  readonly networks: ReadonlyMap<string, ObservedNetwork>;
}

function reportFields({ hostId }: Turn, { name, uid }: Vm, index: number) {
  return { hostId, name, uid, index };
}

function failed(turn: Turn, vm: Vm, { index }: Move, why: string): LiveStep {
  const failure = `on ${turn.state.host(turn.hostId)?.name}, ${why}`.slice(0, 256);
  return { report: { type: 'vmMoveStreaming', ...reportFields(turn, vm, index), failure } };
}

/** Returns the action if it has not been tried yet, and otherwise a failure report. Each side gets one attempt. */
function tryOnce(turn: Turn, vm: Vm, move: Move, action: DriverAction): LiveStep {
  const attempt = turn.backoff.attempt(vm.name, action.type, purposeOf(action));
  return attempt === undefined ? { action } : failed(turn, vm, move, attempt.failure?.message ?? 'it did not begin');
}

/**
 * Returns the source's step during the stream. The source never starts the VM then, because the target may be about to
 * get it.
 */
function sourceStep(turn: Turn, vm: Vm, move: Move, found: ObservedVm | undefined): LiveStep {
  const transfer = found?.transfer?.move === move.index ? found.transfer : undefined;
  // In `letGo`, the source has sent everything and stays paused.
  if (transfer?.phase === 'letGo') {
    const isLate = turn.bootMs - (transfer.sinceMs ?? 0) >= HAND_OVER_MS;
    return isLate ? failed(turn, vm, move, 'the hand-over to the new host timed out') : {};
  }
  if (found?.process === undefined || found.process.pid !== vm.status.pid)
    return failed(turn, vm, move, 'its QEMU has ended');
  if (transfer === undefined) {
    const { name, uid, volumes = [] } = driverVm(vm, move.index);
    const { index, targetId = 0, live } = move;
    return tryOnce(turn, vm, move, {
      type: 'send',
      name,
      uid,
      volumes,
      targetId,
      move: index,
      mibPerSecond: live?.mibPerSecond,
    });
  }
  const { phase, progress, problem = '' } = transfer;
  if (phase === 'broken') return failed(turn, vm, move, problem);
  if (progress === undefined || same(progress, move.live?.progress)) return {};
  return { report: { type: 'vmMoveStreaming', ...reportFields(turn, vm, move.index), progress } };
}

/**
 * Returns the step that resumes a guest which a live migration may have left paused. Undefined if an attempt has failed
 * and the VM must stop anyway.
 */
function resumeStep({ backoff, nowMs }: Turn, vm: Vm, move: number): LiveStep | undefined {
  const { name, uid, volumes = [] } = driverVm(vm, move);
  const action: DriverAction = {
    type: 'resume',
    name,
    uid,
    move,
    volumes,
    isReady: !hasFailedToBoot(vm.status),
  };
  const attempt = backoff.attempt(name, 'resume', purposeOf(action));
  if (attempt === undefined) return { action };
  const mustStop = vm.deleting || vm.power === 'stopped' || isLeaving(vm) || vm.restarts !== vm.status.observedRestarts;
  if (mustStop) return undefined;
  const message = `may be paused after a live migration: ${attempt.failure?.message ?? 'the guest does not resume'}`;
  return {
    seen: { phase: 'unhealthy', reason: 'NotResumed', message },
    ...(nowMs >= attempt.notBeforeMs && { action }),
  };
}

/** The step for a VM that is assigned to this host. Undefined when no live migration concerns it. */
export function liveStep(turn: Turn, vm: Vm, found: ObservedVm | undefined): LiveStep | undefined {
  const stream = streamOf(vm);
  const epoch = vm.assignment?.epoch ?? 0;
  const transfer = found?.process !== undefined && found.managed?.epoch === epoch ? found.transfer : undefined;
  // The process has an unfinished transfer of a move that is no longer streaming, so its guest may be paused.
  if (transfer !== undefined && isMigrationUnderWay(transfer) && transfer.move !== stream?.index) {
    return resumeStep(turn, vm, transfer.move);
  }
  if (stream !== undefined) return sourceStep(turn, vm, stream, found);
  if (!isArriving(vm)) return undefined;
  const pause = transfer?.pauseMs === undefined ? {} : { pauseMs: transfer.pauseMs };
  // Report the arrival with the length of the guest's pause, or as lost if the receiver no longer runs.
  return { report: { type: 'vmArrived', ...reportFields(turn, vm, epoch), ...(transfer ? pause : { isLost: true }) } };
}

/** Why the target of a live migration is not ready for the stream; undefined when it is. */
export function receiverBlocker(
  { state, hostId, networks, lease }: Turn,
  vm: Vm,
): Omit<StartBlocker, 'reason'> | undefined {
  if (isBusy(state, vm, 'stream')) return { phase: 'building', message: 'waits for a snapshot' };
  if (isFenced(vm.spec) && lease.nowMs >= lease.untilMs) {
    return { phase: lease.isBroken === true ? 'failed' : 'building', message: lease.problem ?? 'waits for a lease' };
  }
  return imageBlocker(state, vm, hostId) ?? networkBlocker(state, vm, networks) ?? secretBlocker(state, vm, hostId);
}

/** Returns the step that starts the receiver. It is empty while the volumes or mirrors are not ready. */
function receiverStart(turn: Turn, vm: Vm, move: Move): LiveStep {
  const { state, hostId, volumes } = turn;
  const { bootState } = vm.status;
  if (bootState === undefined)
    return failed(turn, vm, move, 'the virtual hardware that it booted with was not recorded');
  // Wait for actions on the volumes: the removal of an old image would delete the new copy too.
  if (vmVolumes(vm).some(({ uid }) => volumes.isBusy?.(uid))) return {};
  if (!hasOpenedMirrors(state, vm, hostId, turn.mirrors)) return {};
  const copied = vmVolumes(vm).filter(({ mirror }) => mirror === undefined);
  const takesBase = !isOlderBuild(state.host(vm.assignment?.hostId));
  const copies = copied.map((volume) => {
    // `base` is a snapshot that this host already has, so that only the difference needs sending.
    const base = takesBase ? receiverBase(state, lineOf(volume), [hostId, hostId], state.index + 1) : undefined;
    return [volume.uid, { base, usedBytes: volume.usedBytes ?? 0 }] as const;
  });
  const incoming = { sourceId: vm.assignment?.hostId ?? NONE, copies: Object.fromEntries(copies), ...bootedOf(vm) };
  const start: DriverAction = {
    type: 'start',
    vm: driverVm(vm, move.index),
    restarts: vm.restarts,
    bootState,
    incoming,
  };
  return tryOnce(
    turn,
    vm,
    move,
    withCdroms(turn, vm, undefined, { action: start, seen: { phase: 'starting', reason: '', message: '' } }).action ??
      start,
  );
}

/** The step for a VM that streams to this host. */
export function targetStep(turn: Turn, vm: Vm, move: Move, found: ObservedVm | undefined): LiveStep {
  if (found?.managed?.epoch !== move.index) return failed(turn, vm, move, 'its build is gone');
  const { transfer, process } = found;
  // There is never a second receiver: the hand-over to the first one may still be on its way into the log.
  if (transfer?.move !== move.index) return receiverStart(turn, vm, move);
  if (transfer.phase === 'copying' && process !== undefined) return {};
  if (transfer.phase === 'whole' && process !== undefined) {
    return { report: { type: 'vmHandedOver', ...reportFields(turn, vm, move.index), pid: process.pid } };
  }
  return failed(turn, vm, move, transfer.problem ?? 'its QEMU has ended');
}
