/**
 * Checks pending changes, which wait for a VM's next start or for its fencing watchdog. The checker keeps its own
 * record of what users have asked for, and inspects the simulated guests.
 */

import type { Command } from '@n3x/core/machine/command';
import { same } from '@n3x/core/machine/state/difference';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isArriving } from '@n3x/core/model/move/live';
import type { ObjectChange } from '@n3x/core/model/object';
import { wantedSpec } from '@n3x/core/model/pending/pending';
import { isFenced, type Vm } from '@n3x/core/model/vm/vm';
import type { DriverAction } from '@n3x/core/ports/driver';
import type { MicroVm } from '../world/micro-vm.ts';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { World } from '../world/world.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const PENDING_WAITS = rule('V16 pending-waits', {
  summary: 'a pending change neither restarts its guest nor reaches it before a user asks for a start',
  broken: 'A change came too early. Look at the entry that changed the spec.',
  shows: ['entries', 'applies'],
});

export const PENDING_ARRIVES = rule('V16 pending-arrives', {
  summary: 'a pending change stays until a user drops it or asks for a start, and then takes effect',
  broken: 'A change was lost, or a start came without it. Look at the last entry about the VM.',
  shows: ['entries', 'applies'],
});

export const FENCE_CONFIRMED = rule('S3 fence-confirmed', {
  summary: 'a VM may fail over only while the fencing watchdog has its guest on its list',
  broken: 'The log has turned a failover on too early. Look at the confirmations of its host.',
  shows: ['entries', 'applies'],
});

export const RESTORE_RESTARTS = rule('L2 restore-restarts', {
  summary: 'a VM that has shut down for the restore of a snapshot starts again, with or without the snapshot',
  broken: 'The end of a restore has left the VM stopped. Look at that entry.',
  shows: ['entries', 'applies'],
});

/** Whether a user asks for a start or a stop of this VM, with a command that is no update. */
function isPowerRequest(command: Command | undefined, { name }: Vm): boolean {
  return (command?.type === 'vmRestart' || command?.type === 'vmSetPower') && command.name === name;
}

/**
 * Checks the pending changes of all VMs. The simulated users never ask for the same memory size twice, so the size
 * identifies which update a guest has.
 */
export class PendingChangeChecker implements WorldObserver {
  readonly counts = { pendingTaken: 0, pendingCarried: 0, fencesOn: 0, fencesOff: 0, runningRestores: 0 };
  readonly #world: () => World;
  /** The pending memory size in MiB, by the uid of its VM. */
  readonly #pendingMib = new Map<string, number>();

  constructor(world: () => World) {
    this.#world = world;
  }

  /** Call this with the changes of each committed entry. */
  applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const command = applied?.proposal.command;
    for (const { before, object } of changes) {
      if (before?.kind !== 'vm' || object?.kind !== 'vm') continue;
      if (command?.type === 'vmUpdate' && command.name === object.name) this.#checkUpdate(command, before, object);
      else this.#checkOtherChange(command, before, object);
      this.#checkFence(before, object);
      // If this entry ends a restore for which the VM was shut down, the VM must be set to run again.
      if (before.stoppedForRestore === undefined || object.stoppedForRestore !== undefined || object.deleting) continue;
      if (object.power !== 'running') throw new Violation(RESTORE_RESTARTS, `VM ${object.name} stays stopped`);
      if (object.volumes?.[0]?.uid !== before.volumes?.[0]?.uid) this.counts.runningRestores += 1;
    }
  }

  /** Checks a user's update: a change that should wait restarts nothing, and a restart applies the pending change. */
  #checkUpdate({ spec, when }: Extract<Command, { type: 'vmUpdate' }>, before: Vm, vm: Vm): void {
    const { name, uid } = vm;
    const causesRestart = vm.revision?.generation !== before.revision?.generation || vm.restarts !== before.restarts;
    if (when === 'nextStart' && before.power === 'running' && before.assignment !== null && causesRestart)
      throw new Violation(PENDING_WAITS, `VM ${name} restarts for a change that should wait`);
    if (wantedSpec(vm).memoryMib !== spec.memoryMib)
      throw new Violation(PENDING_ARRIVES, `VM ${name} has lost the memory of its update`);
    const isStillPending = vm.spec.memoryMib !== spec.memoryMib;
    const changesSource = !same(spec.source, wantedSpec(before).source);
    if (isStillPending && causesRestart)
      throw new Violation(PENDING_ARRIVES, `VM ${name} restarts without its pending change`);
    if (this.#pendingMib.get(uid) === spec.memoryMib && !isStillPending && when === undefined && !changesSource)
      throw new Violation(
        PENDING_WAITS,
        `an update of VM ${name} that needs no restart has applied its pending change`,
      );
    if (isStillPending) this.#pendingMib.set(uid, spec.memoryMib);
    else this.#pendingMib.delete(uid);
  }

  /**
   * Checks any other change of a VM with a pending change: that change stays, and takes effect exactly when a user asks
   * for a start or a stop. It may wait longer while the VM moves or is deleted.
   */
  #checkOtherChange(command: Command | undefined, before: Vm, vm: Vm): void {
    const { name, uid } = vm;
    const memoryMib = this.#pendingMib.get(uid);
    if (memoryMib === undefined) return;
    if (wantedSpec(vm).memoryMib !== memoryMib) throw new Violation(PENDING_ARRIVES, `VM ${name} has lost its change`);
    const isAsked = isPowerRequest(command, vm);
    if (vm.spec.memoryMib === memoryMib) {
      if (!isAsked) throw new Violation(PENDING_WAITS, `${command?.type} has applied the change of VM ${name}`);
      this.#pendingMib.delete(uid);
      this.counts.pendingTaken += 1;
    } else if (isAsked && before.moving === undefined && !isArriving(before) && !vm.deleting) {
      throw new Violation(PENDING_ARRIVES, `${command?.type} has left the change of VM ${name} pending`);
    } else if (vm.assignment !== null && vm.assignment.epoch !== before.assignment?.epoch) {
      this.counts.pendingCarried += 1;
    }
  }

  /** The process of the VM's present assignment, if it has one. */
  #guestOf({ name, uid, assignment }: Vm): MicroVm | undefined {
    const found = this.#world().hostById(assignment?.hostId)?.driver.vms.get(name);
    return found?.uid === uid && found.process !== undefined && found.epoch === assignment?.epoch ? found : undefined;
  }

  /** Checks that the fencing watchdog lists the guest of a VM that may fail over. */
  #checkFence(before: Vm, vm: Vm): void {
    const guest = this.#guestOf(vm);
    if (guest === undefined) return;
    if (isFenced(vm.spec) && !guest.fenced)
      throw new Violation(FENCE_CONFIRMED, `VM ${vm.name} may fail over, but no watchdog would stop its guest`);
    if (isFenced(vm.spec) !== isFenced(before.spec)) this.counts[isFenced(vm.spec) ? 'fencesOn' : 'fencesOff'] += 1;
  }

  course({ name }: ObservedHost, course: VmProcessEvent): void {
    if (course.type === 'started' && this.#pendingMib.get(course.vm.uid) === course.vm.spec.memoryMib)
      throw new Violation(PENDING_WAITS, `${name} starts VM ${course.vm.name} with a pending change`);
  }

  acting({ name }: ObservedHost, action: DriverAction): void {
    if (action.type === 'build' && this.#pendingMib.get(action.vm.uid) === action.vm.spec.memoryMib)
      throw new Violation(PENDING_WAITS, `${name} builds VM ${action.vm.name} with a pending change`);
  }

  /**
   * Describes what has not settled. After the faults, only changes that need a start may still be pending, and the
   * fencing watchdogs list exactly the guests that may fail over.
   */
  whyNotSettled(state: ClusterState): string | undefined {
    for (const vm of state.vms()) {
      if (vm.stoppedForRestore !== undefined) return `VM ${vm.name} still waits for its restore`;
      if (vm.fenceChange !== undefined || isFenced(wantedSpec(vm)) !== isFenced(vm.spec))
        return `VM ${vm.name} still waits for its fence`;
      if (this.#guestOf(vm)?.fenced === !isFenced(vm.spec)) return `the watchdog is wrong about VM ${vm.name}`;
    }
    return undefined;
  }
}
