/**
 * Checks that no two processes have the same hardware, and that the log gives no VM a device that another VM's process
 * still has. It watches processes start and end, so a frozen process still holds its devices. That check does not rely
 * on `formerClaims`, the log's own record of devices that are not released yet.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { NamedMapping } from '@n3x/core/model/device/device';
import { claimedDevices, usedDevices } from '@n3x/core/model/device/device-uses';
import { moveTargetId } from '@n3x/core/model/move/move';
import type { ObjectChange } from '@n3x/core/model/object';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const DEVICE_ONCE = rule('device-once', {
  summary: 'no VM gets a device that the process of another has, even a frozen one',
  broken: 'A claim ended too early. Look at the last update or failover of the holder, and at the release.',
  shows: ['entries', 'applies'],
});

interface Holder {
  readonly hostId: number;
  readonly uid: string;
  readonly vm: string;
  readonly device: string;
}

function hardwareOf(mapping: NamedMapping): string[] {
  if (mapping.type === 'folder') return [];
  return mapping.type === 'pci' ? mapping.functions.map(({ address }) => address) : [mapping.id];
}

/** The devices that the log gives a VM on its host and on its migration target, as `DEVICE HOST_ID`. */
function claimsOf(vm: ObjectChange['before']): string[] {
  if (vm?.kind !== 'vm') return [];
  return claimedDevices(vm.spec).flatMap((name) => [`${name} ${vm.assignment?.hostId}`, `${name} ${moveTargetId(vm)}`]);
}

/** The rule about devices. */
export class DeviceChecker implements WorldObserver {
  readonly counts = { deviceStarts: 0, devicesHandedOn: 0, devicesFrozen: 0 };
  /** The process that holds each piece of hardware, by hardware and host. */
  readonly #holders = new Map<string, Holder>();
  /** The uid of the VM that last held each piece of hardware. */
  readonly #lastHolderUids = new Map<string, string>();

  /** When a VM starts, checks that it has all its devices, and that no other process holds their hardware. */
  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type !== 'started') return;
    const { vm, devices = [] } = course;
    const lacking = usedDevices(vm.spec).find(
      (name) => !devices.some((one) => one.name === name && one.host === host.name),
    );
    if (lacking !== undefined) throw new Violation(DEVICE_ONCE, `${vm.name} starts on ${host.name} without ${lacking}`);
    for (const mapping of devices) {
      for (const key of hardwareOf(mapping).map((one) => `${one} of ${host.name}`)) {
        const holder = this.#holders.get(key);
        if (holder !== undefined)
          throw new Violation(DEVICE_ONCE, `${vm.name} starts with ${key}, which ${holder.vm} has`);
        this.#holders.set(key, { hostId: host.id, uid: vm.uid, vm: vm.name, device: mapping.name });
        this.counts.deviceStarts++;
        if ((this.#lastHolderUids.get(key) ?? vm.uid) !== vm.uid) this.counts.devicesHandedOn++;
        this.#lastHolderUids.set(key, vm.uid);
      }
    }
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    if (runs) return;
    for (const [key, one] of this.#holders) if (one.hostId === host.id && one.uid === uid) this.#holders.delete(key);
  }

  frozen(_host: ObservedHost, uid: string, isFrozen: boolean): void {
    if (isFrozen && [...this.#holders.values()].some((one) => one.uid === uid)) this.counts.devicesFrozen++;
  }

  /** Checks that an entry gives no VM a device that the process of another VM still holds. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { before, object } of changes) {
      if (object?.kind !== 'vm') continue;
      const gained = claimsOf(object).filter((one) => !claimsOf(before).includes(one));
      for (const [key, { hostId, uid, vm, device }] of this.#holders) {
        if (uid !== object.uid && gained.includes(`${device} ${hostId}`))
          throw new Violation(DEVICE_ONCE, `the log gives ${object.name} ${key}, which a process of ${vm} has`);
      }
    }
  }

  /** Reports a device that a VM on a reachable host has not released. */
  whyNotSettled(state: ClusterState): string | undefined {
    for (const { name, formerClaims } of state.table('device').all()) {
      const left = formerClaims.find(({ hostId }) => state.host(hostId)?.reachable === true);
      if (left !== undefined) return `${left.vm} has not released the device ${name}`;
    }
    return undefined;
  }
}
