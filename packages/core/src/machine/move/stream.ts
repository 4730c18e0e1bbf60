/**
 * Applies the commands of a live migration. The stream is the step that copies the running guest to the target. Exactly
 * one log entry ends that step: the hand-over, or anything else that ends the move. Hosts resume a paused guest only
 * after they have applied that entry.
 */

import { assert } from '../../base/assert.ts';
import type { Host } from '../../model/host/host.ts';
import { isArriving } from '../../model/move/live.ts';
import { type Move, streamOf, withoutMove } from '../../model/move/move.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { isDisposable } from '../../model/volume/vm-data.ts';
import { aboutVm, hostNameOf } from '../about.ts';
import { isBusy } from '../activity/busy.ts';
import type { Entry } from '../kind.ts';
import { handOver, isOpenToReceiver } from '../mirror/take-over.ts';
import { assign, unfit } from '../placement/assign.ts';
import { misfits } from '../placement/fit.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { MoveCommand } from './commands.ts';
import { findMove, giveUp, loadsWithout, warnOfEndedReplicas } from './moving.ts';
import { liveObstacle, mirrorObstacle } from './obstacles.ts';
import { withStartAwaited, withStartSeen } from './starts.ts';

/**
 * Decides whether a move is live or offline. `whyCold` says why it cannot be live, and `only` that it must be. If the
 * result has both, the move must not begin.
 */
export function moveMode(
  state: ClusterState,
  vm: Vm,
  [source, target]: readonly [Host, Host | undefined],
  { cause, way, mibPerSecond }: Pick<MoveCommand<'vmMove'>, 'cause' | 'way' | 'mibPerSecond'>,
): Pick<Move, 'live' | 'whyCold'> & { readonly only?: true } {
  // A rebalancing is not worth the downtime of copying volumes, so it moves a VM with data only live.
  const only = way === 'live' || (cause === 'rebalance' && !isDisposable(vm)) ? ({ only: true } as const) : undefined;
  if (way === 'cold' || cause === 'evacuate' || (vm.power !== 'running' && !only)) return {};
  // If a live migration has already failed during this drain, the VM moves offline. It does not count if the VM merely
  // no longer fitted on its target (`isUnfit`).
  const { liveIndex = 0, isUnfit } = vm.moveFailure ?? {};
  const hasFailedInThisDrain = cause === 'drain' && !isUnfit && liveIndex > (source.drain?.index ?? 0);
  const whyCold = hasFailedInThisDrain ? vm.moveFailure?.message : liveObstacle(state, vm, target);
  if (whyCold !== undefined) return { whyCold: whyCold.slice(0, 256), ...only };
  return { live: { ...only, ...(mibPerSecond && { mibPerSecond }) } };
}

/** Aborts a live migration, and records why. `isUnfit` says that the VM no longer fits on its target. */
export function failLive(tx: Transaction, vm: Vm, { index, targetId = 0 }: Move, why: string, isUnfit?: true): Verdict {
  const message = `its live migration to ${hostNameOf(tx.state, targetId)} was aborted: ${why}`.slice(0, 256);
  const moveFailure = { hostId: targetId, message, atMs: tx.atMs, liveIndex: index, ...(isUnfit && { isUnfit }) };
  giveUp(tx, { ...vm, moveFailure }, message);
  return done();
}

/**
 * Starts the stream once the target is ready with `runner`. If a live migration is no longer possible, the move
 * continues offline, or ends if it must be live.
 */
export function beginStream(tx: Transaction, vm: Vm, move: Move, runner: string | undefined): Verdict {
  if (isBusy(tx.state, vm, 'stream')) return unchanged();
  const target = tx.state.host(move.targetId);
  const runnerProblem =
    runner === vm.status.bootedRunner ? undefined : `${target?.name} could not get the build that it runs`;
  const why = liveObstacle(tx.state, vm, target) ?? runnerProblem;
  const { live, ...cold } = move;
  if (why !== undefined && live?.only === true) return failLive(tx, vm, move, why);
  tx.put({ ...vm, moving: why === undefined ? { ...move, step: 'stream' } : { ...cold, whyCold: why.slice(0, 256) } });
  if (why === undefined) tx.event(aboutVm(vm.name), 'MovingLive', `is copied to ${target?.name} while it runs`);
  return done();
}

/** Applies `vmMoveStreaming`: records the progress of a live migration, or aborts it. */
export function applyVmMoveStreaming(tx: Transaction, command: MoveCommand<'vmMoveStreaming'>): Verdict {
  const { hostId, progress, failure } = command;
  const { vm, move } = findMove(tx.state, command) ?? {};
  if (vm === undefined || move?.step !== 'stream') return unchanged();
  if (hostId !== move.targetId && hostId !== vm.assignment?.hostId) return unchanged();
  if (failure !== undefined) return failLive(tx, vm, move, failure);
  if (progress === undefined) return unchanged();
  tx.put({ ...vm, moving: { ...move, live: { ...move.live, progress } } });
  return done();
}

/**
 * Applies `vmHandedOver`. The index of the move becomes the VM's epoch. The receiving process and its copies of the
 * volumes have carried that epoch from the start, so the guest need not wait for another write before it resumes.
 */
export function applyVmHandedOver(tx: Transaction, command: MoveCommand<'vmHandedOver'>, { cluster }: Entry): Verdict {
  const { vm, move } = findMove(tx.state, command) ?? {};
  const target = tx.state.host(command.hostId);
  if (vm === undefined || move?.step !== 'stream' || target === undefined || target.id !== move.targetId)
    return unchanged();
  const misfit = unfit(vm, target, misfits(vm, target, loadsWithout(tx.state, vm)));
  if (misfit?.ok === false) return failLive(tx, vm, move, misfit.error.message, true);
  const { index: epoch, cause, weighing } = move;
  const unopened = vmVolumes(vm).find((one) => one.mirror !== undefined && !isOpenToReceiver(tx.state, one, epoch));
  if (unopened !== undefined)
    return failLive(tx, vm, move, `${target.name} has not opened its volume ${unopened.name}`);
  const place = { hostId: target.id, host: target.name, since: tx.index, move: epoch };
  const volumes = vm.volumes?.map((one) =>
    one.mirror === undefined ? { ...one, place, former: one.place, writer: epoch } : handOver(tx, one, target),
  );
  const rest = withoutMove(withStartAwaited(vm, move));
  const unassigned = tx.put<Vm>({ ...rest, ...(volumes && { volumes }), assignment: null });
  const how = `, live from ${hostNameOf(tx.state, vm.assignment?.hostId)}`;
  const verdict = assign(tx, cluster, unassigned, target, how, { maker: 'move', cause, weighing });
  const assigned = tx.state.vm(vm.name);
  assert(verdict.ok && assigned !== undefined, `${target.name} takes ${vm.name}, since it was found to fit`);
  const assignment = { hostId: target.id, epoch };
  tx.put<Vm>({
    ...assigned,
    assignment,
    status: { ...vm.status, pid: command.pid },
    arrival: { epoch, state: 'paused' },
  });
  warnOfEndedReplicas(tx, vm, unassigned);
  return done(assignment);
}

/** Applies `vmArrived`: records that the guest has resumed on its new host, or that its process has ended there. */
export function applyVmArrived(tx: Transaction, command: MoveCommand<'vmArrived'>): Verdict {
  const { name, uid, hostId, index: epoch, pauseMs } = command;
  const vm = tx.state.vm(name);
  if (vm?.uid !== uid || vm.assignment?.hostId !== hostId || vm.assignment.epoch !== epoch || !isArriving(vm)) {
    return unchanged();
  }
  const host = hostNameOf(tx.state, hostId);
  if (command.isLost === true) {
    const { pid: _, ...status } = vm.status;
    const message = `its process on ${host} ended just after its live migration. Its volumes there are complete`;
    tx.putVmStatus({ ...vm, arrival: { epoch, state: 'lost' } }, { ...status, phase: 'starting' });
    tx.event(aboutVm(name), 'LiveMoveLost', message, 'warning');
    return done();
  }
  const arrival = { epoch, state: 'resumed', ...(pauseMs === undefined ? {} : { pauseMs }) } as const;
  tx.put<Vm>({ ...withStartSeen(vm, vm.status), arrival });
  tx.event(
    aboutVm(name),
    'MovedLive',
    `runs on ${host}${pauseMs === undefined ? '' : ` after a pause of ${pauseMs} ms`}`,
  );
  return done();
}

/**
 * Aborts the live migrations of VMs that this log entry has stopped, restarted, changed or deleted, or whose mirror on
 * the target it has marked as behind. Runs after every command.
 */
export function settleStreams(tx: Transaction): void {
  if (tx.state.indexes.moving.size === 0) return;
  for (const { before, object: vm } of [...tx.changesSoFar()]) {
    if (vm?.kind !== 'vm' || before?.kind !== 'vm') continue;
    const move = streamOf(vm);
    if (move === undefined) continue;
    const isSame = vm.generation === before.generation && vm.restarts === before.restarts && !vm.deleting;
    const target = tx.state.host(move.targetId);
    const why = isSame ? target && mirrorObstacle(vm, target) : 'it was stopped, restarted or changed meanwhile';
    if (why !== undefined) failLive(tx, vm, move, why);
  }
}
