/** Planted bugs in what stopped VMs and replaced volumes hold. */
import { bug, type Mutation } from './mutation.ts';

const CALM = { budget: 20, workload: 'reservations', profile: 'calm', hosts: 3, durationMs: 60_000 } as const;

export const RESERVATION_MUTATIONS: readonly Mutation[] = [
  bug('starts-without-room', 'a host starts a VM that has not got its memory back', CALM, {
    find: 'roomBlocker(state, vm, hostId) ??',
    replace: '',
  }),
  bug('room-granted-unseen', 'a stopped VM gets its memory back on a full host', CALM, {
    find: 'return fits && !isPromised(state, vm, host.id);',
    replace: 'return true;',
  }),
  bug('reserve-ignored', 'a stopped VM with --reserve releases its memory', CALM, {
    find: "spec.reserve === true || room === 'kept'",
    replace: "room === 'kept'",
  }),
  bug(
    'waits-for-room-forever',
    'a VM that waits for room misses that another VM has stopped',
    { ...CALM, budget: 60 },
    {
      find: 'if (findsRoom(state, vm)) tx.put',
      replace: "if (vm.status.reason !== 'NoRoom' && findsRoom(state, vm)) tx.put",
    },
  ),
  bug('shrunk-keeps-size', 'a VM that is shrunk while it is stopped counts with its old size', CALM, {
    find: "revision?.state === 'pending' && revision.isCold ? revision : status",
    replace: 'status',
  }),
  bug(
    'replaced-keeps-size',
    'a replaced volume counts with its whole size',
    { budget: 20, workload: 'snapshots', profile: 'calm', hosts: 3, durationMs: 30_000 },
    { find: 'this.#countsData = format >= 8;', replace: 'this.#countsData = false;' },
  ),
];
