/**
 * Walks the start order of VMs. A VM starts after its "predecessors", which its spec lists in `after`, and before its
 * "successors". The name of a set stands for all its VMs.
 */

import { isMember, memberName, templateRevision, type VmSet } from '../../model/set/vm-set.ts';
import { chainTo, predecessorNames } from '../../model/start-order/start-order.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';

/**
 * Time in seconds that a host which shuts down waits for other hosts to announce their shutdown too, if they run
 * successors of its VMs.
 */
export const ANNOUNCEMENT_SECONDS = 10;
/** Longest time in seconds that a stop waits for successors. systemd forces a power-off after twice as long. */
export const STOP_WAIT_MAX_SECONDS = 900;

/** The VM or set of this name. */
export function vmOrSet(state: ClusterState, name: string): Vm | VmSet | undefined {
  return state.vm(name) ?? state.table('vmset').get(name);
}

/** The VM itself, or the VMs of the set. */
export function vmsOf(state: ClusterState, one: Vm | VmSet): Vm[] {
  if (one.kind === 'vm') return [one];
  const candidates = Array.from({ length: one.span }, (_, ordinal) => state.vm(memberName(one.name, ordinal)));
  return candidates.filter((vm) => isMember(one, vm));
}

/** The predecessors of a VM. For a set, those of its template and of its VMs, which differ during an update. */
export function predecessorsOf(state: ClusterState, name: string): string[] {
  const one = vmOrSet(state, name);
  if (one === undefined) return [];
  const template = one.kind === 'vmset' ? templateRevision(one, one.current)?.template : undefined;
  const specs = [template ?? {}, ...vmsOf(state, one).map(({ spec }) => spec)];
  return [...new Set(specs.flatMap((spec) => predecessorNames(name, spec)))];
}

/**
 * Returns the chain from one of `predecessors` back to the VM or set `name`, if these predecessors would make it wait
 * for itself.
 */
export function cycleOf(state: ClusterState, name: string, predecessors: readonly string[]): string[] | undefined {
  const set = state.vm(name)?.memberOf?.set;
  // A VM also waits for itself through its set, and a set through one of its members.
  const isSelf = (one: string) => one === name || one === set || state.vm(one)?.memberOf?.set === name;
  return chainTo(predecessors, isSelf, (one) => predecessorsOf(state, one));
}

/** The VMs that start after this one or its set, in no particular order. */
export function successorsOf(state: ClusterState, { name, memberOf }: Vm): Vm[] {
  const { successors } = state.indexes;
  if (successors.size === 0) return [];
  const names = new Set([...(successors.get(name) ?? []), ...((memberOf && successors.get(memberOf.set)) ?? [])]);
  names.delete(name);
  return [...names].flatMap((one) => state.vm(one) ?? []);
}

/**
 * The longest time in seconds that the stop of a VM waits: its successors may shut down one after another. This is the
 * longest chain of their stop timeouts, plus {@link ANNOUNCEMENT_SECONDS}. 0 if it has none.
 */
export function stopWaitSeconds(state: ClusterState, vm: Vm): number {
  const { successors } = state.indexes;
  // The walk goes by names, so that it visits the successors of a set once, and not for each of its VMs.
  const longestWaitByName = new Map<string, number>();
  const queue: (readonly [string, number])[] = [];
  const enqueue = ({ name, memberOf }: Vm, seconds: number): void => {
    for (const one of memberOf === undefined ? [name] : [name, memberOf.set]) {
      if (!successors.has(one) || seconds <= (longestWaitByName.get(one) ?? 0)) continue;
      longestWaitByName.set(one, seconds);
      queue.push([one, seconds]);
    }
  };
  let maxSeconds = 0;
  enqueue(vm, ANNOUNCEMENT_SECONDS);
  for (const [from, secondsSoFar] of queue) {
    for (const name of successors.get(from) ?? []) {
      const next = state.vm(name);
      if (next === undefined) continue;
      const seconds = secondsSoFar + next.spec.stopTimeoutSeconds;
      if (seconds >= STOP_WAIT_MAX_SECONDS) return STOP_WAIT_MAX_SECONDS;
      maxSeconds = Math.max(maxSeconds, seconds);
      enqueue(next, seconds);
    }
  }
  return maxSeconds;
}
