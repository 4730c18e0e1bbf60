/**
 * Checks that a full disk never keeps a VM from stopping. A host that cannot build or start anything still stops and
 * deletes VMs, which frees space. The check runs every virtual second.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Vm } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';

export const FULL_DISK = rule('full-disk-lets-go', {
  summary: 'a VM can be stopped and deleted on a host whose disk is full',
  promise: 'A host whose disk is full still stops and removes the VMs that should leave it.',
  broken: 'A VM stayed on such a host for too long. Look at the failed action of the host, and at what it tries next.',
  shows: ['applies'],
});

/**
 * Time limit in ms for a host that knows about the request. A build may have to end first, and the guest shuts down.
 */
const LIMIT_MS = 10_000;

/** Watches VMs that must stop or disappear while their host's disk is full. */
export class FullDiskChecker {
  /** Start of the wait by uid, in virtual ms. */
  #waitingSinceMs = new Map<string, number>();
  #goneCount = 0;

  /** Number of VMs that left a full disk. */
  get gone(): number {
    return this.#goneCount;
  }

  /** Runs the check once. Throws a `Violation` if a VM has waited too long. */
  check(world: World, state: ClusterState): void {
    const { nowMs } = world.timeline;
    const waiting = new Map<string, number>();
    for (const host of world.hosts) {
      if (!host.driver.isFull || host.isStalled || host.loop?.status.hasQuorum !== true) continue;
      for (const vm of state.vmsOnHost(host.id)) {
        if (!mustStopOrDelete(host, vm) || host.driver.hangsOn(vm.name)) continue;
        const sinceMs = this.#waitingSinceMs.get(vm.uid) ?? nowMs;
        waiting.set(vm.uid, sinceMs);
        if (nowMs - sinceMs < LIMIT_MS) continue;
        const what = vm.deleting ? 'deleted' : 'stopped';
        const message = `VM ${vm.name} must be ${what}, but is still on ${host.name}, whose disk is full, after ${LIMIT_MS / 1_000} s`;
        throw new Violation(FULL_DISK, message);
      }
    }
    for (const uid of this.#waitingSinceMs.keys()) if (!waiting.has(uid)) this.#goneCount++;
    this.#waitingSinceMs = waiting;
  }
}

function mustStopOrDelete({ driver }: SimulatedHost, vm: Vm): boolean {
  return vm.deleting || (vm.power === 'stopped' && driver.running().includes(vm.uid));
}
