/** Planted bugs of changes that wait. */

import { bug, type Mutation } from './mutation.ts';

const PENDING = { workload: 'pending', profile: 'calm', hosts: 3, durationMs: 60_000, budget: 20 } as const;

/** The planted bugs of pending changes, of new fences, and of restores that stop their VM. */
export const PENDING_MUTATIONS: readonly Mutation[] = [
  bug('pending-at-once', 'a change for the next start restarts the guest', PENDING, {
    find: "const waits = when === 'nextStart' && canWait(vm);",
    replace: 'const waits = !canWait(vm) && when === null;',
  }),
  bug('label-takes-pending', 'an update that needs no restart applies the pending changes', PENDING, {
    find: 'if (!waits && restarts(wanted, asked, freshCauses)) return [];',
    replace: 'if (!waits) return [];',
  }),
  bug('update-leaves-pending', 'an update restarts the guest without its pending changes', PENDING, {
    find: 'if (!waits && restarts(wanted, asked, freshCauses)) return [];',
    replace: '',
  }),
  bug('restart-leaves-pending', 'a restart comes without the pending changes', PENDING, {
    find: 'startSmaller(tx, name, verdict)) || takePending(tx, name, verdict);',
    replace: 'startSmaller(tx, name, verdict)) || verdict;',
  }),
  bug('failover-drops-pending', 'a VM loses its pending changes with its host', PENDING, {
    find: '{ ...unsettleVolumes(rest), assignment: null, ...taken,',
    replace: '{ ...unsettleVolumes(rest), pending: undefined, assignment: null, ...taken,',
  }),
  bug('fenced-after-lease', 'a VM may fail over after the first step of its fence', PENDING, {
    find: 'else if (fenceChange.isWatched === true) turnOn(tx, vm);',
    replace: 'else if (fenceChange.index > 0) turnOn(tx, vm);',
  }),
  bug('fence-confirmed-unlisted', 'a host confirms a fence before its driver has listed the guest', PENDING, {
    find: 'found.fenceIndex === index && found.frozen !== true',
    replace: 'found.frozen !== true',
  }),
  bug('fence-never-lifted', 'the watchdog keeps a guest whose failover has ended', PENDING, {
    find: '(awaits || isFenced(before.spec));',
    replace: 'awaits;',
  }),
  bug('restore-stays-stopped', 'a VM stays stopped after the restore that has stopped it', PENDING, {
    find: "vm.deleting || vm.power === 'running' ? unchanged()",
    replace: 'vm.deleting || failure === undefined ? unchanged()',
  }),
];
