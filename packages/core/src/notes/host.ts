/** Notes about evacuating or removing a host: what is lost with it, and which objects still refer to its name. */

import { firstFew } from '../base/first-few.ts';
import { isParked, vmsToDrain } from '../machine/move/parked.ts';
import { dataHostId } from '../machine/snapshot/replicas.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Note } from '../model/note.ts';
import { labelPairs } from '../model/placement/placement.ts';
import { isFenced } from '../model/vm/vm.ts';
import { specOf } from './vm-change.ts';

/** Maximum number of objects of one kind that a note names. */
const NAMED_MAX = 5;

function namesOf(objects: readonly { readonly name: string }[]): string {
  return firstFew(objects.map(({ name }) => name).sort(), NAMED_MAX);
}

/**
 * Returns a note on the VMs that may lose writes when an unreachable host is evacuated. `state` is the state before the
 * request.
 */
export function evacuationNotes(state: ClusterState, name: string): Note[] {
  const host = state.hostByName(name);
  if (host?.reachable !== false) return [];
  const vms = [...state.vms()].filter(
    (vm) => vm.power === 'running' && vm.spec.maxLossSeconds !== undefined && dataHostId(vm) === host.id,
  );
  const message = `these VMs no longer wait for ${name}, and lose their writes since their last replica if that is within --max-loss: ${namesOf(vms)}`;
  return vms.length === 0 ? [] : [{ code: 'EvacuationLosesWrites', message }];
}

/** Returns a note if the drain of an unreachable host has VMs that no failover takes away. */
export function waitingDrainNotes(state: ClusterState, name: string): Note[] {
  const host = state.hostByName(name);
  if (host?.reachable !== false) return [];
  const vms = vmsToDrain(state, host).filter((vm) => isParked(state, vm) || !isFenced(vm.spec));
  const message = `${name} is unreachable, so these VMs stay until it is back or removed: ${namesOf(vms)}`;
  return vms.length === 0 ? [] : [{ code: 'DrainWaits', message }];
}

/** Returns the notes for a host that leaves or is deleted. `state` is the state before the request. */
export function departureNotes(state: ClusterState, name: string): Note[] {
  const host = state.hostByName(name);
  if (host === undefined) return [];
  const notes: Note[] = [];
  const secrets = [...state.table('secret').all()].filter(({ hosts }) => hosts !== 'all' && hosts.includes(name));
  const lostSettings = [
    secrets.length > 0 && `\`secret deliver\` for ${namesOf(secrets)}`,
    host.ownLabels && `the labels ${firstFew(labelPairs(host.ownLabels), NAMED_MAX)}`,
    host.powerMethod && 'its power method',
    host.netboot && 'its boot from the network',
    host.annotations && 'its annotations',
  ].filter(Boolean);
  if (lostSettings.length > 0) {
    const message = `if ${name} joins again or another host replaces it, set these up again: ${lostSettings.join('; ')}`;
    notes.push({ code: 'HostSettingsEnd', message });
  }
  const vmsOutsideSets = [...state.vms()].filter(({ memberOf }) => memberOf === undefined);
  const pinned = [...vmsOutsideSets, ...state.table('vmset').all()].filter(
    (one) => specOf(one).placement.host === name,
  );
  if (pinned.length > 0) {
    const message = `${namesOf(pinned)} can run only on a host called ${name}: change that with \`n3xctl vm update NAME --host any\``;
    notes.push({ code: 'HostStillNamed', message });
  }
  const devices = [...state.table('device').all()].filter(({ mappings }) => mappings.some((one) => one.host === name));
  if (devices.length > 0) {
    const message = `a later host called ${name} inherits the mappings of these devices: ${namesOf(devices)}`;
    notes.push({ code: 'HostStillNamed', message });
  }
  return notes;
}
