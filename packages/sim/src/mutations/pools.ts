/** Planted bugs of pools that fail or are full. */
import type { Mutation } from './mutation.ts';

/** Settings in which pools fail under volumes that move, and under replicas. */
const MOVES = { workload: 'snapshot-pools', profile: 'calm', hosts: 3, durationMs: 30_000 } as const;
const REPLICAS = { workload: 'replica-pools', profile: 'calm', hosts: 5, durationMs: 40_000 } as const;

/** The planted bugs of pools. */
export const POOL_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'unseen-counts-as-removed', summary: 'a host reports a volume in a failed pool as removed' },
    ...{ budget: 40, ...MOVES },
    rewrites: [{ find: 'if (failed.some((one) => one.pool === pool)) return;', replace: '' }],
  },
  {
    ...{ name: 'failed-pool-gets-volumes', summary: 'placement ignores that a pool has failed' },
    ...{ budget: 40, ...MOVES },
    rewrites: [{ find: 'const failure = poolFailure(host, pool)?.message;', replace: 'const failure = undefined;' }],
  },
  {
    ...{ name: 'pool-stays-failed', summary: 'a host never takes the failure of a pool back' },
    ...{ budget: 40, ...MOVES },
    rewrites: [{ find: 'this.#found === null ? known?.message :', replace: 'known !== undefined ? known.message :' }],
  },
  {
    ...{ name: 'failed-pool-keeps-replicas', summary: 'a replica host whose pool has failed is never replaced' },
    ...{ budget: 40, ...REPLICAS },
    rewrites: [{ find: 'poolFailure(host, pool)?.sinceMs', replace: 'undefined' }],
  },
  {
    ...{ name: 'full-pool-keeps-replicas', summary: 'a replica host whose pool is full is never replaced' },
    ...{ budget: 40, ...REPLICAS },
    rewrites: [{ find: '    fullSinceMs(state, vm, host.id),\n', replace: '' }],
  },
  {
    ...{
      name: 'stop-needs-no-confirmation',
      summary: 'a VM fails over as soon as a user asks its silent host to stop it',
    },
    ...{ budget: 40, workload: 'replica-stops', profile: 'calm', hosts: 5, durationMs: 30_000 },
    rewrites: [{ find: "vm.power === 'stopped' && hasConfirmedStop(vm);", replace: "vm.power === 'stopped';" }],
  },
];
