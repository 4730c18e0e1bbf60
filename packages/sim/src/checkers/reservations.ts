/**
 * Checks stopped VMs that release their *room*: the vCPUs and memory that are reserved for them on their host. Only a
 * VM that may do so releases it, and the running guests of a host always fit into its memory.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { hostCapacity } from '@n3x/core/model/host/host';
import type { ObjectChange } from '@n3x/core/model/object';
import { type Vm, vmResources } from '@n3x/core/model/vm/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const GUESTS_FIT = rule('S4 guests-fit', {
  summary: 'the guests of a host never have more memory than the host',
  promise: 'A stopped VM starts only after it has got its memory back.',
  broken: 'A guest started without room. Look at when each VM of that host released its room, and when it got it back.',
  shows: ['entries', 'applies'],
});

export const ROOM_KEPT = rule('L2 room-kept', {
  summary: 'only a VM that was stopped and asks for no reservation releases its room',
  promise:
    'A VM keeps its vCPUs and memory through restarts, updates and power cuts, and with `--reserve` also while it is stopped.',
  broken: 'The last entry has released the room of a VM. Look at its power, its status and its spec.',
  shows: ['applies'],
});

export const SIZE_COUNTED = rule('S8 size-counted', {
  summary: 'a stopped VM that is shrunk counts with its new size',
  broken: 'It still counts with the size of its last build. Look at its revision, and at the evaluation in its status.',
  shows: ['applies'],
});

/** Whether the VM must keep its vCPUs and memory reserved. */
function mustKeepRoom({ cluster }: ClusterState, { spec, power, status }: Vm): boolean {
  if (spec.reserve === true || cluster?.settings.reserveStopped !== false) return true;
  return power === 'running' && status.halt === undefined;
}

/** Compares the reservations with the guests that really run. */
export class ReservationChecker implements WorldObserver {
  readonly counts = { roomReleased: 0, roomRegained: 0, startsThatWait: 0, startsElsewhere: 0, shrunkWhileStopped: 0 };
  readonly #state: () => ClusterState | undefined;
  /** The running guests, by host and uid. */
  readonly #guests = new Map<ObservedHost, Map<string, DriverVm>>();

  constructor(state: () => ClusterState | undefined) {
    this.#state = state;
  }

  applied(changes: readonly ObjectChange[]): void {
    const state = this.#state();
    for (const { before, object: vm } of changes) {
      if (state === undefined || before?.kind !== 'vm' || vm?.kind !== 'vm') continue;
      this.#count(before, vm);
      this.#checkShrunk(before, vm);
      if (before.room === 'released' || vm.room !== 'released') continue;
      this.counts.roomReleased += 1;
      if (mustKeepRoom(state, vm))
        throw new Violation(ROOM_KEPT, `VM ${vm.name} has lost its room while it is ${vm.status.phase}`);
    }
  }

  #count(before: Vm, vm: Vm): void {
    if (before.room !== 'released') return;
    if (vm.room === undefined && vm.assignment !== null) this.counts.roomRegained += 1;
    if (vm.room === 'released' && before.power === 'stopped' && vm.power === 'running') this.counts.startsThatWait += 1;
    if (before.moving === undefined && vm.moving?.cause === 'outgrown') this.counts.startsElsewhere += 1;
  }

  /** Checks that a stopped VM whose memory is reduced counts with its new size at once. */
  #checkShrunk(before: Vm, vm: Vm): void {
    const { power, status, generation, spec } = before;
    const wasStopped = power === 'stopped' && status.phase === 'stopped' && status.observedGeneration === generation;
    if (!wasStopped || vm.spec.memoryMib >= spec.memoryMib) return;
    this.counts.shrunkWhileStopped += 1;
    const { memoryMib } = vmResources(vm);
    if (memoryMib > vm.spec.memoryMib)
      throw new Violation(SIZE_COUNTED, `VM ${vm.name} has ${vm.spec.memoryMib} MiB now, and counts with ${memoryMib}`);
  }

  /** When a VM starts, checks that the guests of its host fit into the host's memory. */
  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type !== 'started') return;
    const guests = this.#guests.get(host) ?? new Map<string, DriverVm>();
    this.#guests.set(host, guests.set(course.vm.uid, course.vm));
    const state = this.#state();
    const record = state?.host(host.id);
    if (state === undefined || record === undefined) return;
    // A guest that has failed over may still be frozen here.
    const assigned = [...guests.values()].filter(({ name, epoch }) => state.vm(name)?.assignment?.epoch === epoch);
    const usedMib = assigned.reduce((sum, { spec }) => sum + spec.memoryMib, 0);
    const { memoryMib } = hostCapacity(record);
    if (usedMib <= memoryMib) return;
    const names = assigned.map(({ name }) => name).join(', ');
    throw new Violation(GUESTS_FIT, `${host.name} has ${memoryMib} MiB, and runs ${names} with ${usedMib} MiB`);
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    if (!runs) this.#guests.get(host)?.delete(uid);
  }

  /** Reports a host whose VMs reserve more memory than they should. */
  whyNotSettled(state: ClusterState): string | undefined {
    for (const host of state.hosts()) {
      const vms = [...state.vmsOnHost(host.id)];
      if (!host.reachable || vms.some(({ power, revision }) => power === 'running' && revision?.state === 'pending'))
        continue;
      const wantedMib = vms.reduce((sum, vm) => sum + (mustKeepRoom(state, vm) ? vm.spec.memoryMib : 0), 0);
      const { memoryMib } = state.load(host.id);
      if (memoryMib > wantedMib) return `the VMs of ${host.name} hold ${memoryMib} MiB, and need only ${wantedMib} MiB`;
    }
    return undefined;
  }
}
