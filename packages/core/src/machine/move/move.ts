/**
 * Applies the commands that move VMs between hosts. The target reserves capacity from the beginning. The assignment
 * changes only when the old host confirms that nothing of the VM is left on it.
 *
 * An offline move has the steps `prepare` (the target builds the VM), `leave` (its host stops and removes it) and
 * `copy` (the target copies its volumes). A "parked" VM has data on a host, but no assignment.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import { isDraining } from '../../model/host/drain.ts';
import type { Host } from '../../model/host/host.ts';
import { liveText } from '../../model/move/live-text.ts';
import { type Move, type MoveCause, moveOf, moveTargetId, preemptedBy, withoutMove } from '../../model/move/move.ts';
import { type Vm, withoutProcess } from '../../model/vm/vm.ts';
import { hostBoundText } from '../../model/volume/data-place-text.ts';
import { aboutVm, hostNameOf } from '../about.ts';
import { assign, unfit } from '../placement/assign.ts';
import { misfits } from '../placement/fit.ts';
import { respectsSetLimits, spareBlocker } from '../set/spare.ts';
import type { Loads } from '../state/occupancy.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import { withoutHome } from '../vm/data-places.ts';
import { unsettleVolumes, volumesToCopy } from '../volume/volumes.ts';
import type { MoveCommand } from './commands.ts';
import { startCopying } from './copy.ts';
import { emptying, findMove, giveUp, loadsWithout, whyMustStay } from './moving.ts';
import { atItsData, isParked, unparked } from './parked.ts';
import { failingHosts, withStartAwaited, withWayBack } from './starts.ts';
import { beginStream, failLive, moveMode } from './stream.ts';

const CAUSE_TEXTS: Readonly<Record<MoveCause, string>> = {
  drain: 'because its host is drained',
  evacuate: 'because its host is evacuated',
  migrate: 'as asked for',
  rebalance: 'to even out the hosts',
};

function refused(vm: Vm, text: string): Verdict {
  return no(ERROR_CODES.refused, `VM ${vm.name} ${text}`, { name: vm.name });
}

/** Why a drain or evacuation may not move another VM off the host now; undefined when it may. */
function drainRefusal(state: ClusterState, vm: Vm, host: Host, cause: MoveCause): Verdict | undefined {
  if (cause !== 'drain' && cause !== 'evacuate') return undefined;
  const { drain } = host;
  if (!isDraining(drain)) return refused(vm, `stays: host ${host.name} is no longer being drained`);
  if (emptying(state, host.id) < drain.parallel) return undefined;
  return refused(vm, `waits: ${drain.parallel} VMs are already moving off host ${host.name}`);
}

/**
 * Marks a move as part of a group, whose moves begin in two passes.
 * - `{ judge }`: only check the move. `judge` returns the resource usage as if the group had left, and its other VMs
 *   were on the target.
 * - `'judged'`: all moves have passed that check, so begin this one.
 */
export type GroupPass = { readonly judge: (vm: Vm) => Loads } | 'judged';

type MoveRequest = Omit<MoveCommand<'vmMove'>, 'type'>;

/** The answer to a request for a VM that is moving already. A repeated request succeeds without a change. */
function alreadyMoving(state: ClusterState, vm: Vm, command: MoveRequest): Verdict | undefined {
  if (vm.moving === undefined || vm.deleting) return undefined;
  const { name, targetId } = command;
  const { live } = moveOf(vm) ?? {};
  // `way` is the mode that the user asks for, live or offline. `only` marks a move that must not fall back to offline.
  const isSameMode = command.way === undefined || (command.way === 'live' ? live?.only === true : live === undefined);
  if (live !== undefined && (command.mibPerSecond ?? live.mibPerSecond) !== live.mibPerSecond) {
    return refused(
      vm,
      `is already moving, with another bandwidth: cancel that with \`n3xctl vm migrate ${name} --cancel\``,
    );
  }
  if (targetId !== undefined && moveTargetId(vm) === targetId && isSameMode) return unchanged({ hostId: targetId });
  const moves = vm.moving.cause === 'outgrown' ? 'leaves it' : `moves to ${hostNameOf(state, moveTargetId(vm))}`;
  const what = preemptedBy(vm) === undefined ? moves : 'is being preempted';
  const canCancel = vm.moving.cause === 'migrate';
  return refused(
    vm,
    `${what} already: ${canCancel ? 'wait, or end that move with --cancel' : 'wait until it has left'}`,
  );
}

/** Why the VM cannot leave its host now. */
function sourceRefusal(
  state: ClusterState,
  vm: Vm,
  source: Host,
  cause: MoveCause,
  together?: GroupPass,
): Verdict | undefined {
  const stays = whyMustStay(state, vm, cause);
  if (stays !== undefined) return refused(vm, `stays on ${source.name}: it ${stays.message}`);
  if (!source.reachable) {
    return refused(vm, `cannot leave ${source.name} cleanly: the host is unreachable. Bring it back first`);
  }
  // For a group, the caller checks the limits of drains and sets.
  if (together !== undefined) return undefined;
  const drainLimit = drainRefusal(state, vm, source, cause);
  if (drainLimit !== undefined) return drainLimit;
  // Drains and rebalancing respect the `maxUnavailable` of sets.
  const blocker = respectsSetLimits(cause) ? spareBlocker(state, [vm]) : undefined;
  return blocker === undefined ? undefined : refused(vm, `waits: ${blocker.message}`);
}

/** Why the move cannot do without a target. Only a stopped VM without volumes to copy needs none. */
function noTargetRefusal(vm: Vm, targetId: number | undefined): Verdict | undefined {
  if (targetId !== undefined) return notFound('host', String(targetId), 'it left while the move was planned');
  if (vm.power === 'running') return refused(vm, 'is running, so its move needs a target host');
  if (volumesToCopy(vm, 0).length > 0) return refused(vm, 'has volumes, so its move needs a target host for them');
  return undefined;
}

/** Why the target cannot take the VM. */
function targetRefusal(
  state: ClusterState,
  vm: Vm,
  target: Host,
  cause: MoveCause,
  together?: GroupPass,
): Verdict | undefined {
  const { name } = vm;
  if (target.id === vm.assignment?.hostId) return refused(vm, `is on ${target.name} already`);
  const failing = failingHosts(state, vm, cause).get(target.id);
  if (failing !== undefined) return refused(vm, `waits: ${failing}`);
  if (together === 'judged') return undefined;
  const against = misfits(vm, target, together === undefined ? loadsWithout(state, vm) : together.judge(vm));
  const hasAffinity = cause === 'migrate' && against.some(({ rule }) => rule === 'near');
  const togetherAdvice = hasAffinity
    ? `; to move it with the VMs that it must be near, run \`n3xctl vm migrate ${name} --together\``
    : '';
  const hint = `\`n3xctl vm explain ${name}\` shows where it fits${togetherAdvice}`;
  return unfit(vm, target, against, hint);
}

/** Starts one move, or returns the reason why it cannot start. */
export function beginMove(tx: Transaction, command: MoveRequest, together?: GroupPass): Verdict {
  const { state } = tx;
  const { name, uid, epoch, cause, targetId } = command;
  const found = state.vm(name);
  if (found === undefined || found.uid !== uid)
    return notFound('vm', name, 'it was deleted while its move was planned');
  const vm = atItsData(state, found);
  const { assignment } = vm;
  const source = assignment === null ? undefined : state.host(assignment.hostId);
  if (assignment === null || source === undefined || assignment.epoch !== epoch) {
    const where = source === undefined ? 'has no host now' : `is on ${source.name} since index ${assignment?.epoch}`;
    const message = `VM ${name} has changed since its move was planned: it ${where}. Plan again`;
    return no(ERROR_CODES.conflict, message, { name, epoch: assignment?.epoch ?? 0 });
  }
  const target = targetId === undefined ? undefined : state.host(targetId);
  const answer =
    alreadyMoving(state, vm, command) ??
    sourceRefusal(state, vm, source, cause, together) ??
    (target === undefined ? noTargetRefusal(vm, targetId) : targetRefusal(state, vm, target, cause, together));
  if (answer !== undefined) return answer;
  // `only` is set here if the move must be live, but cannot be. `whyCold` says why it would be offline.
  const { only, ...mode } = moveMode(state, vm, [source, target], command);
  if (only === true) return refused(vm, `cannot migrate live, because ${mode.whyCold}`);
  if (together !== undefined && together !== 'judged') return done();
  return recordMove(tx, vm, source, command, mode);
}

/** Stores a move that has passed all checks. */
function recordMove(
  tx: Transaction,
  vm: Vm,
  source: Host,
  command: MoveRequest,
  mode: Pick<Move, 'live' | 'whyCold'>,
): Verdict {
  const { name, cause, targetId } = command;
  const wasParked = isParked(tx.state, vm);
  // A VM that does not run needs no build, and an evacuation does not wait for one.
  const step = vm.power === 'running' && cause !== 'evacuate' && !wasParked ? 'prepare' : 'leave';
  const moving: Move = {
    cause,
    step,
    index: tx.index,
    sinceMs: tx.atMs,
    ...(wasParked ? { wasParked } : mode),
    ...(targetId === undefined ? {} : { targetId }),
    ...(command.weighing === undefined ? {} : { weighing: command.weighing }),
  };
  const { moveFailure: _failure, ...rest } = wasParked ? unparked(vm, source, tx.index) : vm;
  if (step === 'prepare') {
    tx.put({ ...rest, moving });
    const how = mode.live === undefined ? 'it keeps running until that host has built it' : 'it keeps running';
    const message = `will move from ${source.name} to ${hostNameOf(tx.state, targetId)} ${CAUSE_TEXTS[cause]}; ${how}`;
    tx.event(aboutVm(name), 'MovePlanned', message);
  } else {
    leave(tx, { ...rest, moving }, moving);
  }
  return done({ epoch: tx.index, ...(targetId === undefined ? {} : { hostId: targetId }) });
}

/** Tells the host to stop the VM and remove it. */
function leave(tx: Transaction, vm: Vm, move: Move): void {
  const from = hostNameOf(tx.state, vm.assignment?.hostId);
  const to = move.targetId === undefined ? '' : ` to ${hostNameOf(tx.state, move.targetId)}`;
  const message = `moves off ${from}${to} ${CAUSE_TEXTS[move.cause]}`;
  // The host now deletes the files of an adopted VM. If the move is cancelled after that, the host must build the VM
  // like any other.
  const { adoptedAt: _, ...ordinary } = vm;
  const awaitingStart = withWayBack(tx.state, withStartAwaited(ordinary, move), move);
  tx.putVmStatus({ ...awaitingStart, moving: { ...move, step: 'leave' } }, { ...vm.status, reason: 'Moving', message });
  tx.event(aboutVm(vm.name), 'Moving', move.whyCold === undefined ? message : `${message}; ${liveText(move)}`);
}

export function applyVmMove(tx: Transaction, command: MoveCommand<'vmMove'>): Verdict {
  const vm = tx.state.vm(command.name);
  const conflict = vm === undefined ? undefined : staleRequestRefusal('VM', vm, command.ifModifiedIndex);
  return conflict ?? beginMove(tx, command);
}

/**
 * Applies `clusterRebalance`. Skips VMs that have moved since, and moves that no longer fit. The result counts the
 * moves that have begun (`moved`) and the skipped ones (`left`), and gives the first reason.
 */
export function applyClusterRebalance(tx: Transaction, command: MoveCommand<'clusterRebalance'>): Verdict {
  let moved = 0;
  let left = 0;
  let reason: Verdict | undefined;
  for (const move of command.moves) {
    const verdict = beginMove(tx, { ...move, cause: 'rebalance' });
    if (verdict.ok) {
      if (verdict.changed) moved += 1;
      continue;
    }
    left += 1;
    reason ??= verdict;
  }
  if (moved === 0) return reason ?? unchanged({ moved, left });
  return done({ moved, left, ...(reason?.ok === false ? { reason: reason.error.message } : {}) });
}

/**
 * Applies `vmMoveBuilt`. The VM now leaves its host or begins its live migration, unless the build has failed or
 * something now keeps it on its host.
 */
export function applyVmMoveBuilt(tx: Transaction, command: MoveCommand<'vmMoveBuilt'>): Verdict {
  const found = findMove(tx.state, command);
  if (found === undefined) return unchanged();
  const { vm, move } = found;
  if (move.targetId !== command.hostId || move.step !== 'prepare') return unchanged();
  if (command.failure !== undefined) {
    const message = `${hostNameOf(tx.state, command.hostId)} cannot build it: ${command.failure}`.slice(0, 256);
    const moveFailure = { hostId: command.hostId, message, atMs: tx.atMs };
    giveUp(tx, { ...vm, moveFailure }, message);
    return done();
  }
  // Check the VM's set again, because another member may have failed during the build. Members whose targets still
  // build count as available: this check runs for each of them later.
  const setBlocker = respectsSetLimits(move.cause) ? spareBlocker(tx.state, [vm], () => false) : undefined;
  // The move may have begun before the cluster recorded where VMs keep data (`dataPlaces`), so check that now.
  const bound = vm.dataPlaces && hostBoundText(vm);
  const against =
    (bound && `it ${bound}`) ?? setBlocker?.message ?? failingHosts(tx.state, vm, move.cause).get(command.hostId);
  if (against !== undefined) {
    giveUp(tx, vm, against);
    return done();
  }
  if (move.live !== undefined) return beginStream(tx, vm, move, command.runner);
  leave(tx, vm, move);
  return done();
}

export function applyVmMoveCancel(tx: Transaction, command: MoveCommand<'vmMoveCancel'>): Verdict {
  const found = findMove(tx.state, command);
  // The move is complete, or was cancelled before.
  if (found === undefined) return unchanged();
  if (found.move.live !== undefined) return failLive(tx, found.vm, found.move, command.reason, true);
  giveUp(tx, found.vm, command.reason);
  return done();
}

/**
 * Continues a move after the VM has left its host. The VM is assigned to its target, waits for another host, or waits
 * until its volumes are copied.
 */
export function finishMove(tx: Transaction, cluster: Cluster, vm: Vm): Verdict {
  const move = moveOf(vm);
  if (move?.step === 'copy') return unchanged();
  if (move?.targetId !== undefined && volumesToCopy(vm, move.targetId).length > 0) {
    return startCopying(tx, vm, move, move.targetId);
  }
  const from = hostNameOf(tx.state, vm.assignment?.hostId);
  const waits = vm.power === 'running';
  const preemptor = preemptedBy(vm);
  const status = withoutProcess(vm.status);
  const phase = waits ? 'pending' : 'stopped';
  const departureText = `${preemptor === undefined ? `left ${from}` : `was preempted for ${preemptor} on ${from}`}`;
  const isOutgrown = vm.moving?.cause === 'outgrown';
  const message = `${departureText}${isOutgrown ? ', where it has no room' : ''}${waits ? ', and waits for a host' : ''}`;
  const reason = isOutgrown ? 'Outgrown' : preemptor === undefined ? 'Moving' : 'Preempted';
  const unassigned = tx.putVmStatus(
    { ...unsettleVolumes(withoutHome(withoutMove(vm))), assignment: null },
    { ...status, phase, reason, message },
  );
  const targetId = move?.targetId;
  const target = targetId === undefined ? undefined : tx.state.host(targetId);
  if (preemptor !== undefined || target === undefined) {
    tx.event(aboutVm(vm.name), preemptor === undefined ? 'Moved' : 'Displaced', message);
    return done();
  }
  const verdict = assign(tx, cluster, unassigned, target, `, off ${from}`, {
    maker: 'move',
    cause: move?.cause,
    weighing: move?.weighing,
  });
  if (verdict.ok) return verdict;
  // The VM has already stopped, so the scheduler looks for another host.
  tx.event(
    aboutVm(vm.name),
    'TargetLost',
    `${departureText}, and ${target.name} does not take it any more: ${verdict.error.message}`,
    'warning',
  );
  return done();
}
