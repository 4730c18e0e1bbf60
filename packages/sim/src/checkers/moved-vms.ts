/**
 * Checks the VMs that drains and rebalancing stop: a drain ends only when they have started again, and a host on which
 * one fails to start gets no further VM. It tracks the VMs' statuses in the log, not the state machine's own record of
 * moved VMs.
 */

import { NONE } from '@n3x/core/base/none';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host/host';
import { isLeaving, moveOf } from '@n3x/core/model/move/move';
import type { ObjectChange } from '@n3x/core/model/object';
import type { Vm } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const DRAIN_WAITS = rule('L2 drain-waits', {
  summary: 'a host counts as drained only when the VMs that ran there have started elsewhere',
  broken: 'A drain reported success while its VM was down. Look at the reports about the VM after its move.',
  shows: ['entries', 'applies'],
});

export const DRAIN_TAKES_DATA = rule('L2 drain-takes-data', {
  summary: 'a host counts as drained only when no VM needs data that is on it',
  broken: 'A drain reported success, and left the volumes of a VM behind. Look at VMs without an assignment.',
  shows: ['entries', 'applies'],
});

export const TARGET_STARTS = rule('L2 target-starts', {
  summary: 'drains and rebalancing stop no VM for a host on which a moved VM fails to start',
  broken: 'A running VM was stopped for such a host. Look at the reports of that host before the move.',
  shows: ['entries', 'applies'],
});

/** Follows moved VMs until they start. */
export class MovedVmChecker {
  readonly #vms = new Map<string, Vm>();
  readonly #drained = new Set<number>();
  /** VMs that a move has stopped and that have not started since, with the id of the host on which they ran. */
  readonly #stoppedByMove = new Map<string, number>();

  /** Processes the changes of one entry. Throws `Violation`. */
  applied(changes: readonly ObjectChange[], state: ClusterState): void {
    for (const { kind, name, object } of changes) {
      if (object?.kind === 'vm') this.#checkVm(state, object);
      else if (object?.kind === 'host') this.#checkHost(state, object);
      else if (kind === 'vm') for (const known of [this.#vms, this.#stoppedByMove]) known.delete(name);
    }
  }

  /**
   * Tracks whether a move keeps this VM stopped. When a move begins to stop it, checks that no VM that was moved to the
   * same host fails there.
   */
  #checkVm(state: ClusterState, vm: Vm): void {
    const before = this.#vms.get(vm.name);
    this.#vms.set(vm.name, vm);
    const { name, status, assignment } = vm;
    const isSameRun = assignment !== null && assignment.epoch === before?.assignment?.epoch;
    const hasStarted = status.pid !== undefined || status.reason === 'Exited' || status.halt !== undefined;
    if (vm.deleting || vm.power === 'stopped' || (isSameRun && !isLeaving(vm) && hasStarted))
      this.#stoppedByMove.delete(name);
    const move = moveOf(vm);
    if (before === undefined || move === undefined || isLeaving(before) || !isLeaving(vm)) return;
    if (move.cause === 'migrate' || vm.power === 'stopped' || before.status.pid === undefined) return;
    // Look on the target for a failed VM that a move has stopped on another host, and that has not started since.
    const failed = [...state.vmsOnHost(move.targetId)].find(
      (other) =>
        other.status.phase === 'failed' && (this.#stoppedByMove.get(other.name) ?? move.targetId) !== move.targetId,
    );
    if (failed !== undefined && move.cause !== 'evacuate') {
      const where = state.host(move.targetId)?.name;
      throw new Violation(TARGET_STARTS, `a ${move.cause} stops ${name} for ${where}, where ${failed.name} fails`);
    }
    this.#stoppedByMove.set(name, assignment?.hostId ?? NONE);
  }

  /**
   * When a host becomes drained, checks that no VM needs data on it, and that all VMs that it has stopped have started
   * again.
   */
  #checkHost(state: ClusterState, { id, name, drain, reachable }: Host): void {
    const wasDrained = this.#drained.delete(id);
    if (drain?.outcome !== 'drained') return;
    this.#drained.add(id);
    const needsHost = (vm: Vm): boolean =>
      vm.spec.disposable !== true && vm.volumes?.some(({ created, place }) => created && place?.hostId === id) === true;
    const vmWithData = !wasDrained && reachable ? [...state.vms()].find(needsHost) : undefined;
    if (vmWithData !== undefined)
      throw new Violation(DRAIN_TAKES_DATA, `${name} is drained, but has the data of ${vmWithData.name}`);
    const [down] = [...this.#stoppedByMove].find(([, hostId]) => hostId === id) ?? [];
    if (wasDrained || down === undefined) return;
    throw new Violation(DRAIN_WAITS, `${name} is drained, although ${down} is ${state.vm(down)?.status.phase}`);
  }
}
