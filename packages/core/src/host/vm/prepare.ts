/**
 * Decides how the target host of a move (a live or offline migration) builds the VM. It does so while the VM still runs
 * elsewhere, so that little is left to do later. The "receiver" is the target's QEMU process in a live migration.
 */
import type { Command } from '../../machine/command.ts';
import type { Move } from '../../model/move/move.ts';
import { buildGeneration, type Vm } from '../../model/vm/vm.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import { type BackoffView, purposeOf } from './backoff.ts';
import { driverVm, stopOf, unmanagedText } from './want.ts';

/** The command in which the target reports that it has built the VM, or cannot. */
export type VmMoveBuilt = Extract<Command, { type: 'vmMoveBuilt' }>;

/** The next step for a VM that is moving here. */
export interface Preparation {
  readonly action?: DriverAction;
  /** The result to report to the cluster. */
  readonly built?: VmMoveBuilt;
}

/** Reports that this host cannot take a VM that is moving here. */
export function cannotPrepare(hostId: number, { name, uid }: Vm, { index }: Move, why: string): VmMoveBuilt {
  return { type: 'vmMoveBuilt', hostId, name, uid, index, failure: why.slice(0, 256) };
}

/**
 * Returns the runner that a guest booted before it switched to another system. A live migration's receiver needs it
 * beside the current build.
 */
export function bootedOf({ status: { switchedRunner, bootedRunner } }: Vm): { booted?: string } {
  return switchedRunner === undefined || bootedRunner === undefined ? {} : { booted: bootedRunner };
}

/**
 * Returns the runner from which this host can start a receiver. The migration is live only if the guest has booted that
 * runner.
 */
function receivingRunner({ status }: Vm, { currentRunner, oldRunner }: ObservedVm): string | undefined {
  // If the guest has switched systems without a reboot and this host has both runners, use the earlier one, which it
  // booted.
  return currentRunner === status.switchedRunner && oldRunner === status.bootedRunner ? oldRunner : currentRunner;
}

/**
 * Returns the next step for a VM that is moving to host `hostId` and still belongs to another one. The build records
 * the log index of the move in place of an epoch. No assignment has that epoch, so the VM cannot start normally until a
 * later build records its real one.
 */
export function stepToPrepared(
  hostId: number,
  vm: Vm,
  move: Move,
  observed: ObservedVm | undefined,
  backoff: BackoffView,
): Preparation {
  // The old host is stopping the VM. The build here waits for the assignment.
  if (move.step !== 'prepare') return {};
  const { name, uid } = vm;
  if (observed !== undefined && observed.managed === undefined) {
    return { built: cannotPrepare(hostId, vm, move, unmanagedText(name, observed)) };
  }
  if (observed?.process !== undefined) {
    return { action: stopOf(name, uid, vm.spec.stopTimeoutSeconds, observed) };
  }
  const managed = observed?.managed;
  const isBuilt = managed?.epoch === move.index && managed.builtGeneration >= buildGeneration(vm);
  if (isBuilt && observed?.currentRunner !== undefined)
    return {
      built: {
        type: 'vmMoveBuilt',
        hostId,
        name,
        uid,
        index: move.index,
        ...(move.live && { runner: receivingRunner(vm, observed) }),
      },
    };
  const build: DriverAction = {
    type: 'build',
    vm: { ...driverVm(vm, move.index), ...(move.live && { isExact: true, ...bootedOf(vm) }) },
  };
  const failure = backoff.attempt(name, 'build', purposeOf(build))?.failure;
  if (failure === undefined) return { action: build };
  return { built: cannotPrepare(hostId, vm, move, `${failure.reason}: ${failure.message}`) };
}
