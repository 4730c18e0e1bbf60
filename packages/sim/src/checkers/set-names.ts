/**
 * Checks that clients which use the DNS name of a set get no errors from planned work: a member leaves that name
 * seconds before it stops.
 */

import type { ClusterState } from '@n3x/core/machine/state/state';
import { asRunning } from '@n3x/core/model/vm/running-links';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { DriverAction } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { isServing } from './sets.ts';

export const SET_NAME = rule('sets name', {
  summary: 'the name of a set leaves a member seconds before a planned stop',
  promise: 'If another member can take the clients, the name of a set leaves a member seconds before a planned stop.',
  broken: 'Clients of a set got errors. Look at the entry that changed the member, and at the action of its host.',
  shows: ['entries', 'applies'],
});

/** Minimum time in ms between a member's removal from the set's name and its stop. */
const NOTICE_MS = 3_000;

/** Whether another member of the VM's set is available, on a host that stays up, and is not moving. */
function hasOtherMember(state: ClusterState, { name, memberOf }: Vm): boolean {
  return [...state.vms()].some((other) => {
    const host = state.host(other.assignment?.hostId);
    const stays = host?.reachable === true && host.shutdownIndex === undefined && other.moving === undefined;
    return other.name !== name && other.memberOf?.uid === memberOf?.uid && isServing(other) && stays;
  });
}

/** Watches the stops of members. */
export class SetNameChecker implements WorldObserver {
  acting(host: ObservedHost, action: DriverAction): void {
    const state = host.loop?.state;
    if (state === undefined || action.type !== 'stop' || action.timeoutSeconds === 0) return;
    const vm = state.vm(action.name);
    if (vm?.memberOf === undefined || !hasOtherMember(state, vm)) return;
    if (!host.driver.isServing(vm.name, vm.assignment?.epoch)) return;
    for (const { network, ipv4 } of asRunning(vm).allocation.addresses ?? []) {
      const name = `${vm.memberOf.set}.${network}`;
      // How long ago the host has taken this address out of the set's DNS name.
      const removedForMs = Math.round(host.networks.msSinceDnsRemoval(name, ipv4?.address ?? ''));
      if (removedForMs < NOTICE_MS)
        throw new Violation(SET_NAME, `${host.name} stops ${vm.name} ${removedForMs} ms after ${name} led to it`);
    }
  }
}
