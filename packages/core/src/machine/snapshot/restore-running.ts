/**
 * Restores a snapshot of a VM that runs: it shuts down, gets the volumes, and starts again. The log has each step, so
 * the VM also starts again if the client is gone, or if the restore has become impossible meanwhile.
 */
import { withRoom } from '../../model/placement/reservation.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import { setPower, withKeptReservation } from '../vm/vm.ts';
import { notStoppedRefusal } from '../volume/quiet.ts';
import { volumeOf } from '../volume/volume-of.ts';
import type { SnapshotCommand } from './commands.ts';
import { restoreVolume, restoreWhole } from './restore.ts';

/**
 * The restore that waits for the stop. Without `volume` it restores the whole VM. `withBuild` also rolls back the VM's
 * build.
 */
type PendingRestore = Omit<NonNullable<Vm['stoppedForRestore']>, 'epoch'>;

function restore(
  tx: Transaction,
  { name }: Vm,
  { snapshot, volume, withBuild }: PendingRestore,
  isDryRun: boolean,
): Verdict {
  return volume === undefined
    ? restoreWhole(tx, { type: 'vmRestore', name, snapshot, withBuild }, isDryRun)
    : restoreVolume(tx, { type: 'volumeRestore', uid: volume, snapshot }, isDryRun);
}

/**
 * Stops a running VM and records the restore to make afterwards. Returns undefined if the VM needs no stop. A dry run
 * comes first, so that no guest is stopped for a restore that would be refused.
 */
function stopForRestore(tx: Transaction, vm: Vm | undefined, pendingRestore: PendingRestore): Verdict | undefined {
  if (vm?.power !== 'running' || vm.assignment === null) return undefined;
  const dryRun = restore(tx, vm, pendingRestore, true);
  if (!dryRun.ok) return dryRun;
  const stopped = setPower(
    tx,
    // The VM keeps its vCPUs and memory reserved (its "room") while it is stopped.
    { ...withKeptReservation(tx.state, vm), stoppedForRestore: { ...pendingRestore, epoch: vm.assignment.epoch } },
    'stopped',
  );
  return stopped.ok ? done({ stops: vm.name }) : stopped;
}

/** Applies `vmRestore`. With `restart`, a running VM is stopped first, and restored later. */
export function applyVmRestore(tx: Transaction, command: SnapshotCommand<'vmRestore'>): Verdict {
  const { name, snapshot, withBuild, restart } = command;
  const vm = restart === true ? tx.state.vm(name) : undefined;
  return stopForRestore(tx, vm, { snapshot, ...(withBuild && { withBuild }) }) ?? restoreWhole(tx, command);
}

/**
 * Applies `volumeRestore`. With `restart`, the volume's running VM is stopped first. A restore to a new volume (`as`)
 * needs no stop.
 */
export function applyVolumeRestore(tx: Transaction, command: SnapshotCommand<'volumeRestore'>): Verdict {
  const { uid, snapshot, as, restart } = command;
  const vm = restart === true && as === undefined ? volumeOf(tx.state, uid)?.vm : undefined;
  return stopForRestore(tx, vm, { snapshot, volume: uid }) ?? restoreVolume(tx, command);
}

/** Clears `stoppedForRestore` and starts the VM again. `failure` says why its volumes were not restored. */
export function startAgain(tx: Transaction, name: string, failure: string | undefined): void {
  const found = tx.state.vm(name);
  if (found === undefined) return;
  const { stoppedForRestore: _, ...rest } = found;
  const vm = tx.put<Vm>(rest);
  if (failure !== undefined) tx.event(aboutVm(name), 'RestoreFailed', `keeps its present data: ${failure}`, 'error');
  const started = vm.deleting || vm.power === 'running' ? unchanged() : setPower(tx, vm, 'running');
  if (started.ok) return;
  tx.event(aboutVm(name), 'StaysStopped', `does not start again: ${started.error.message}`, 'error');
  // The VM is now stopped like any other, so drop the mark that kept its reservation for this start.
  if (vm.room === 'kept') tx.put(withRoom(vm));
}

/** Applies `vmStoppedForRestore`: the host has stopped the guest, so the VM is restored and started again. */
export function applyVmStoppedForRestore(tx: Transaction, command: SnapshotCommand<'vmStoppedForRestore'>): Verdict {
  const vm = tx.state.vm(command.name);
  if (vm?.uid !== command.uid || vm.assignment?.hostId !== command.hostId) return unchanged();
  if (vm.stoppedForRestore === undefined || notStoppedRefusal(tx.state, vm, '') !== undefined) return unchanged();
  const verdict = restore(tx, vm, vm.stoppedForRestore, false);
  startAgain(tx, vm.name, verdict.ok ? undefined : verdict.error.message);
  return done();
}

/** Cancels a pending restore if its VM was started, deleted or taken off its host. */
export function settleRestore(tx: Transaction, _before: Vm, vm: Vm): void {
  const { name, power, deleting, assignment, stoppedForRestore } = vm;
  if (stoppedForRestore === undefined) return;
  if (deleting) startAgain(tx, name, undefined);
  else if (power === 'running') startAgain(tx, name, 'it was started before the restore');
  else if (assignment?.epoch !== stoppedForRestore.epoch) startAgain(tx, name, 'it left its host before the restore');
}
