/**
 * Maintains the former claims of devices. A VM "claims" a PCI or USB device for itself on its host. It can lose the
 * device in the log while its process still holds it: through an update, or through a failover that leaves the VM
 * frozen. A "former claim" then reserves the device until the host releases it. This runs after every command, so that
 * no rule can forget it.
 */

import { NONE } from '../../base/none.ts';
import type { Device } from '../../model/device/device.ts';
import { claimedDevices, mappingOn } from '../../model/device/device-uses.ts';
import { moveOf } from '../../model/move/move.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { same } from '../state/difference.ts';
import type { Transaction } from '../state/transaction.ts';

function claimsOn(vm: Vm, hostId: number, name: string): boolean {
  return vm.assignment?.hostId === hostId && claimedDevices(vm.spec).includes(name);
}

/** Returns a device's former claims after the VMs in `before` have changed into those in `after`. */
function formerClaimsOf(
  tx: Transaction,
  device: Device,
  before: readonly Vm[],
  after: readonly Vm[],
): Device['formerClaims'] {
  const claims = [...device.formerClaims];
  for (const vm of before) {
    const hostId = vm.assignment?.hostId ?? NONE;
    // If the host already has a former claim, this VM was still waiting for the device, and has never started with it.
    if (!claimsOn(vm, hostId, device.name) || claims.some((one) => one.hostId === hostId)) continue;
    claims.push({ hostId, vm: vm.name, uid: vm.uid, generation: vm.generation, index: tx.index });
  }
  // Drop the claims on hosts that no longer map the device, and those of VMs that claim it there again.
  return claims.filter(
    ({ hostId, uid }) =>
      mappingOn(device, tx.state.host(hostId)?.name ?? '') !== undefined &&
      !after.some((vm) => vm.uid === uid && claimsOn(vm, hostId, device.name)),
  );
}

/**
 * Updates the former claims and the project grants of all devices after the changes of a log entry. `isRemoved` says
 * that the VM's host has reported the VM as completely removed, so no claim remains.
 */
export function settleDevices(tx: Transaction, isRemoved: boolean): void {
  const devices = tx.state.table('device');
  if (devices.size === 0) return;
  const vmsBefore: Vm[] = [];
  const vmsAfter: Vm[] = [];
  const deletedObjects: string[] = [];
  for (const { kind, name, before, object } of tx.changesSoFar()) {
    const hadDevices = before?.kind === 'vm' && claimedDevices(before.spec).length > 0;
    if (hadDevices && !isRemoved && moveOf(before)?.step !== 'copy') vmsBefore.push(before);
    if (object?.kind === 'vm' && claimedDevices(object.spec).length > 0) vmsAfter.push(object);
    if (object === null && (kind === 'host' || kind === 'project')) deletedObjects.push(`${kind} ${name}`);
  }
  if (vmsBefore.length + vmsAfter.length + deletedObjects.length === 0) return;
  for (const device of [...devices.all()]) {
    const formerClaims = formerClaimsOf(tx, device, vmsBefore, vmsAfter);
    // A later project with the same name must not inherit the grant.
    const projects = device.projects.filter((name) => !deletedObjects.includes(`project ${name}`));
    if (!same([formerClaims, projects], [device.formerClaims, device.projects]))
      tx.put({ ...device, formerClaims, projects });
  }
}
