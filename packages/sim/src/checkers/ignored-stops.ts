/**
 * Checks what becomes of a guest that ignores its power button. The rules come from the promise to users, and not from
 * the host's code: the guests of this workload have data exactly if they have volumes.
 */
import { inForce } from '@n3x/core/machine/in-force';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { moveOf } from '@n3x/core/model/move/move';
import type { ObjectChange } from '@n3x/core/model/object';
import { hasIgnoredStop } from '@n3x/core/model/vm/ignored-stop';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { DriverAction } from '@n3x/core/ports/driver';
import type { MicroVm } from '../world/micro-vm.ts';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { World } from '../world/world.ts';

export const NOT_KILLED = rule('S10 not-killed', {
  summary: 'a guest with data that ignores a stop keeps running, and the work that waited for it is given up',
  promise:
    'Only --force, a chosen --stop-timeout, a deletion, the rollback of a failed boot or the loss of its assignment kills a guest with data.',
  broken: 'A stop has cut the power, or a move or restore waits forever. Look at the last request about the VM.',
  shows: ['clients', 'applies'],
});

const DEFAULT_STOP_SECONDS = 60;

/** Whether a stop may kill this guest when its time is up. */
function mayKill(state: ClusterState, vm: Vm | undefined, guest: MicroVm): boolean {
  if (vm?.uid !== guest.uid || vm.deleting || vm.assignment?.epoch !== guest.epoch || !inForce(state, 9)) return true;
  const undoesFailedBoot = vm.revision?.restores !== undefined && !guest.ready;
  return vmVolumes(vm).length === 0 || vm.spec.stopTimeoutSeconds !== DEFAULT_STOP_SECONDS || undoesFailedBoot;
}

/** Watches the stops of guests that do not shut down. */
export class IgnoredStopChecker implements WorldObserver {
  readonly counts = { stopsIgnored: 0, stopsThatKilled: 0, workGivenUp: 0 };
  readonly #world: () => World;
  /** The names of the guests that must survive their last stop, by host and uid. */
  readonly #spared = new Map<string, string>();

  constructor(world: () => World) {
    this.#world = world;
  }

  acting(host: ObservedHost, action: DriverAction): void {
    const guest = action.type === 'stop' ? this.#world().hostById(host.id)?.driver.vms.get(action.name) : undefined;
    if (guest === undefined || host.loop === undefined) return;
    const { state } = host.loop;
    const vm = [...state.vms()].find(({ uid }) => uid === guest.uid);
    if (mayKill(state, vm, guest)) this.#spared.delete(`${host.id}/${guest.uid}`);
    else this.#spared.set(`${host.id}/${guest.uid}`, guest.name);
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type !== 'ended' || course.cutShort !== 'timeout') return;
    this.counts.stopsThatKilled++;
    const name = this.#spared.get(`${host.id}/${course.uid}`);
    if (name !== undefined) throw new Violation(NOT_KILLED, `${host.name} kills VM ${name}, which has ignored a stop`);
  }

  applied(changes: readonly ObjectChange[]): void {
    for (const { before, object: vm } of changes) {
      if (vm?.kind !== 'vm' || before?.kind !== 'vm' || vm.deleting) continue;
      if (!hasIgnoredStop(vm) || hasIgnoredStop(before)) continue;
      this.counts.stopsIgnored++;
      if (moveOf(before)?.step === 'leave') this.counts.workGivenUp++;
      if (moveOf(vm)?.step === 'leave' || vm.stoppedForRestore !== undefined)
        throw new Violation(NOT_KILLED, `VM ${vm.name} has ignored a stop, but its move or restore goes on`);
    }
  }
}
