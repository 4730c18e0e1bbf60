/**
 * Shows where the VMs of a set run, and where its pending VMs would go if they were placed now, one after the other.
 */

import type { ClusterState } from '../machine/state/state.ts';
import { isLeaving } from '../model/move/move.ts';
import type { Vm } from '../model/vm/vm.ts';
import { scheduleThese } from './schedule.ts';

/** Where one of several VMs runs or would run. */
export interface MemberPlacement {
  readonly name: string;
  /** The host that it is assigned to. */
  readonly host: string | null;
  /** The host that it has or would get; null when none fits. */
  readonly choice: string | null;
  /** VMs that would be preempted. */
  readonly displaces: readonly string[];
  /** One-line summary. */
  readonly summary: string;
}

/**
 * Places `vms` in one pass, as the leader would, but ignores all other pending VMs. The VMs need not exist yet. Each
 * placement counts for the VMs after it.
 */
export function placeTogether(state: ClusterState, vms: readonly Vm[], by: number): MemberPlacement[] {
  const waiting = vms.filter((vm) => vm.assignment === null);
  const limits = { assignments: waiting.length, explanations: waiting.length, preemptions: waiting.length };
  const decided = new Map(scheduleThese(state, waiting, by, limits).map((command) => [command.name, command]));
  const hostName = (hostId: number): string => state.host(hostId)?.name ?? `host ${hostId}`;
  return vms.map((vm) => {
    const { name, assignment } = vm;
    if (assignment !== null) {
      const host = hostName(assignment.hostId);
      return { name, host, choice: host, displaces: [], summary: isLeaving(vm) ? `leaves ${host}` : `is on ${host}` };
    }
    const command = decided.get(name);
    const verb = vm.power === 'running' ? 'will be placed' : 'would be placed';
    const condition = vm.power === 'running' ? '' : ', if it were started';
    switch (command?.type) {
      case 'vmAssign': {
        const choice = hostName(command.hostId);
        return { name, host: null, choice, displaces: [], summary: `${verb} on ${choice}${condition}` };
      }
      case 'vmPreempt': {
        const choice = hostName(command.hostId);
        const displaces = command.victims.map((victim) => victim.name);
        const summary = `${verb} on ${choice}${condition}, after preempting ${displaces.join(', ')}`;
        return { name, host: null, choice, displaces, summary };
      }
      case 'vmUnplaceable':
        return { name, host: null, choice: null, displaces: [], summary: command.message };
      default:
        // The VM already has its reason, and nothing has changed since.
        return { name, host: null, choice: null, displaces: [], summary: vm.status.message };
    }
  });
}
