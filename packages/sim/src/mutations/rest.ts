/** Planted bugs of hosts at rest. */
import { bug, type Mutation } from './mutation.ts';

const IDLE = { budget: 2, workload: 'idle', profile: 'calm', hosts: 3, durationMs: 30_000 };

/** The planted bugs of ticks, heartbeats and reconciliations that are left out. */
export const REST_MUTATIONS: readonly Mutation[] = [
  bug('leader-never-rests', 'a leader without work keeps sending a heartbeat per tick', IDLE, {
    find: 'return hasFollowers ? beatTicks - silentTicks : Number.POSITIVE_INFINITY;',
    replace: 'return hasFollowers ? 1 : Number.POSITIVE_INFINITY;',
  }),
  bug('leader-oversleeps', 'a leader at rest is silent for longer than an election timeout', IDLE, {
    find: 'return hasFollowers ? beatTicks - silentTicks : Number.POSITIVE_INFINITY;',
    replace: 'return Number.POSITIVE_INFINITY;',
  }),
  bug(
    'resting-vm-never-looked-at',
    'a VM counts as resting although its driver reports something new',
    { budget: 30, workload: 'vms', profile: 'default' },
    { find: 'this.#resting.get(vm) === found && this.#resting.has(vm);', replace: 'this.#resting.has(vm);' },
  ),
  bug(
    'worker-sleeps-through-back-off',
    'a worker stops polling while a VM waits for its next attempt',
    { budget: 30, workload: 'vms', profile: 'default' },
    { find: 'this.areAllTimeless &&= mayRest;', replace: '' },
  ),
];
