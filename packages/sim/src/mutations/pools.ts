/** Planted bugs of pools that fail or are full. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which pools fail under volumes that move, and under replicas. */
const MOVES = { workload: 'snapshot-pools', profile: 'calm', hosts: 3, durationMs: 30_000 } as const;
const REPLICAS = { workload: 'replica-pools', profile: 'calm', hosts: 5, durationMs: 40_000 } as const;

/** The planted bugs of pools. */
export const POOL_MUTATIONS: readonly Mutation[] = [
  bug(
    'unseen-counts-as-removed',
    'a host reports a volume in a failed pool as removed',
    { budget: 40, ...MOVES },
    { find: 'if (failed.some((one) => one.pool === pool)) return;', replace: '' },
  ),
  bug(
    'failed-pool-gets-volumes',
    'placement ignores that a pool has failed',
    { budget: 40, ...MOVES },
    { find: 'const failure = poolFailure(host, pool)?.message ??', replace: 'const failure =' },
  ),
  bug(
    'pool-stays-failed',
    'a host never takes the failure of a pool back',
    { budget: 40, ...MOVES },
    { find: 'this.#found === null ? known?.message :', replace: 'known !== undefined ? known.message :' },
  ),
  bug(
    'failed-pool-keeps-replicas',
    'a replica host whose pool has failed is never replaced',
    { budget: 40, ...REPLICAS },
    { find: 'poolFailure(host, pool)?.sinceMs', replace: 'undefined' },
  ),
  bug(
    'full-pool-keeps-replicas',
    'a replica host whose pool is full is never replaced',
    { budget: 40, ...REPLICAS },
    { find: '    fullSinceMs(state, vm, host.id),\n', replace: '' },
  ),
  bug(
    'stop-needs-no-confirmation',
    'a VM fails over as soon as a user asks its silent host to stop it',
    { budget: 40, workload: 'replica-stops', profile: 'calm', hosts: 5, durationMs: 30_000 },
    { find: "vm.power === 'stopped' && hasConfirmedStop(vm);", replace: "vm.power === 'stopped';" },
  ),
];
