/** Planted bugs of standby hosts. */
import type { Mutation } from './mutation.ts';

const STANDBY = { workload: 'standby', profile: 'default', budget: 20, durationMs: 45_000 } as const;

/** The planted bugs of standby hosts. */
export const STANDBY_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'ready-host-ignored', summary: 'a failover goes to the emptiest host, although another one is ready' },
    ...STANDBY,
    rewrites: [
      { find: 'if (best === undefined || vm.standbyHosts === undefined) return best;', replace: 'return best;' },
    ],
  },
  {
    ...{ name: 'runner-released-on-arrival', summary: 'a host releases the runner of a VM that has just come to it' },
    ...STANDBY,
    rewrites: [{ find: ' || isArriving(state.vm(name), hostId)', replace: '' }],
  },
  {
    ...{ name: 'runner-held-for-ever', summary: 'a host keeps the runners of VMs that it no longer stands by for' },
    ...STANDBY,
    rewrites: [{ find: 'if (running.size + actions.length >= RELEASES_MAX) break;', replace: 'break;' }],
  },
  {
    ...{ name: 'ready-before-the-copy', summary: 'a host reports a runner before it holds it' },
    ...STANDBY,
    rewrites: [
      { find: '{ name, uid } : { name, uid, runner: has }', replace: '{ name, uid } : { name, uid, runner: wanted }' },
    ],
  },
  {
    ...{ name: 'old-runner-kept', summary: 'after an update, a standby host does not get the new runner' },
    ...STANDBY,
    rewrites: [{ find: 'runner === held.get(name) ||', replace: 'held.has(name) ||' }],
  },
  {
    ...{ name: 'full-standby-counts', summary: 'a VM gets no further standby host when its own are full' },
    ...{ ...STANDBY, budget: 40 },
    rewrites: [{ find: "isGood: when === 'now' && !refuses", replace: 'isGood: true' }],
  },
  {
    ...{ name: 'refusal-repeated', summary: 'a full standby host writes to the log after every attempt' },
    ...STANDBY,
    rewrites: [{ find: 'return isKnown ? undefined :', replace: 'return' }],
  },
];
