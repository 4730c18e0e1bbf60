/**
 * Applies the commands of the step `copy` of a move. The target copies the VM's volumes once nothing else of the VM is
 * left on its host. One entry then confirms that all copies are complete, and hands the VM and its volumes to the
 * target together. Until then they stay where they were.
 */

import { assert } from '../../base/assert.ts';
import { NONE } from '../../base/none.ts';
import { type Move, withoutMove } from '../../model/move/move.ts';
import { roughSizeMib } from '../../model/quantity.ts';
import { type Vm, vmVolumes, withoutProcess } from '../../model/vm/vm.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { hostNameOf } from '../about.ts';
import type { Entry } from '../kind.ts';
import { assign, unfit } from '../placement/assign.ts';
import { misfits } from '../placement/fit.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, notMember, unchanged, type Verdict } from '../verdict.ts';
import { unsettleVolumes, volumesToCopy } from '../volume/volumes.ts';
import type { MoveCommand } from './commands.ts';
import { findMove, giveUp, loadsWithout, warnOfEndedReplicas } from './moving.ts';

const MIB = 1_048_576;

/** Progress of copying, as in `512M of 10G`. */
export function copiedText(vm: Vm, move: Move): string {
  const wholeMib = volumesToCopy(vm, move.targetId ?? NONE).reduce((sum, { sizeMib }) => sum + sizeMib, 0);
  return `${roughSizeMib(Math.floor((move.copiedBytes ?? 0) / MIB))} of ${roughSizeMib(wholeMib)}`;
}

/** The VM has left its host, and the target now copies its volumes from there. */
export function startCopying(tx: Transaction, vm: Vm, move: Move, targetId: number): Verdict {
  const from = hostNameOf(tx.state, vm.assignment?.hostId);
  const to = hostNameOf(tx.state, targetId);
  const status = withoutProcess(vm.status);
  const names = volumesToCopy(vm, targetId).map(({ name }) => name);
  const message = `copies ${names.join(', ')} from ${from} to ${to}`;
  const phase = vm.power === 'running' ? 'building' : 'stopped';
  tx.putVmStatus({ ...vm, moving: { ...move, step: 'copy' } }, { ...status, phase, reason: 'CopyingVolumes', message });
  tx.event({ kind: 'vm', name: vm.name }, 'CopyingVolumes', message);
  return done();
}

/** Applies `vmMoveCopying`: records the progress of the copy. */
export function applyVmMoveCopying(tx: Transaction, command: MoveCommand<'vmMoveCopying'>): Verdict {
  const found = findMove(tx.state, command);
  if (found === undefined) return unchanged();
  const { vm, move } = found;
  if (move.targetId !== command.hostId || move.step !== 'copy') return unchanged();
  const next: Move = { ...move, copiedBytes: command.copiedBytes };
  const from = hostNameOf(tx.state, vm.assignment?.hostId);
  const problem = command.problem === undefined ? '' : `; tries again: ${command.problem}`;
  const message = `copies its volumes from ${from} to ${hostNameOf(tx.state, move.targetId)}: ${copiedText(vm, next)}${problem}`;
  tx.putVmStatus({ ...vm, moving: next }, { ...vm.status, reason: 'CopyingVolumes', message: message.slice(0, 1024) });
  return done();
}

/**
 * Applies `vmMoveCopied`: gives the VM and its volumes to the target. Cancels the move if the copy has failed or is
 * outdated, or if the VM no longer fits.
 */
export function applyVmMoveCopied(tx: Transaction, command: MoveCommand<'vmMoveCopied'>, { cluster }: Entry): Verdict {
  const found = findMove(tx.state, command);
  // The move was cancelled in the meantime, so the copies are useless.
  if (found === undefined) return unchanged();
  const { vm, move } = found;
  if (move.targetId !== command.hostId || move.step !== 'copy') return unchanged();
  const target = tx.state.host(command.hostId);
  if (target === undefined) return notMember(command.hostId);
  const cancelMove = (message: string): Verdict => {
    const moveFailure = { hostId: target.id, message: message.slice(0, 256), atMs: tx.atMs };
    giveUp(tx, { ...vm, moveFailure }, message);
    return done();
  };
  if (command.failure !== undefined) return cancelMove(`${target.name} cannot copy its data: ${command.failure}`);
  const epochs = new Map(command.volumes.map(({ uid, epoch }) => [uid, epoch]));
  const copied = new Set(volumesToCopy(vm, target.id).map(({ uid }) => uid));
  // `writer` is the epoch of a volume's last writer. The copy must be at least that new.
  for (const { uid, name, writer } of vmVolumes(vm)) {
    const epoch = epochs.get(uid);
    if (!copied.has(uid) || (epoch !== undefined && epoch >= writer)) continue;
    const what =
      epoch === undefined
        ? 'was not copied'
        : `was copied at epoch ${epoch}, but its newest data is from epoch ${writer}`;
    // A retry would give the same result: the data on the host is older than expected, for example after a disk was
    // restored.
    return cancelMove(`volume ${name} (${uid}) ${what}`);
  }
  // Check that the VM still fits on the target before handing it over.
  const misfit = unfit(vm, target, misfits(vm, target, loadsWithout(tx.state, vm)));
  if (misfit?.ok === false) return cancelMove(misfit.error.message);
  // `move` is the index at which the move began. Each volume's `former` place keeps the old copy until the VM has run
  // with the new one.
  const place = { hostId: target.id, host: target.name, since: tx.index, move: move.index };
  const volumes = vmVolumes(vm).map((volume): VmVolume => {
    if (!copied.has(volume.uid) || volume.place === undefined) return volume;
    const { uid, writer, place: former } = volume;
    return { ...volume, place, former, writer: Math.max(writer, epochs.get(uid) ?? 0) };
  });
  const from = hostNameOf(tx.state, vm.assignment?.hostId);
  const phase = vm.power === 'running' ? 'pending' : 'stopped';
  const rest = unsettleVolumes({ ...withoutMove(vm), volumes });
  const unassigned = tx.putVmStatus({ ...rest, assignment: null }, { ...vm.status, phase });
  const assigned = assign(tx, cluster, unassigned, target, `, off ${from}, with its data`, {
    maker: 'move',
    cause: move.cause,
    weighing: move.weighing,
  });
  assert(assigned.ok, `${target.name} takes ${vm.name}, since it was found to fit`);
  warnOfEndedReplicas(tx, vm, unassigned);
  return assigned;
}
