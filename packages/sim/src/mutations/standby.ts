/** Planted bugs of standby hosts. */
import { bug, type Mutation } from './mutation.ts';

const STANDBY = { workload: 'standby', profile: 'default', budget: 20, durationMs: 45_000 } as const;

/** The planted bugs of standby hosts. */
export const STANDBY_MUTATIONS: readonly Mutation[] = [
  bug('ready-host-ignored', 'a failover goes to the emptiest host, although another one is ready', STANDBY, {
    find: 'if (best === undefined || vm.standbyHosts === undefined) return best;',
    replace: 'return best;',
  }),
  bug('runner-released-on-arrival', 'a host releases the runner of a VM that has just come to it', STANDBY, {
    find: ' || isArriving(state.vm(name), hostId)',
    replace: '',
  }),
  bug('runner-held-for-ever', 'a host keeps the runners of VMs that it no longer stands by for', STANDBY, {
    find: 'if (running.size + actions.length >= RELEASES_MAX) break;',
    replace: 'break;',
  }),
  bug('ready-before-the-copy', 'a host reports a runner before it holds it', STANDBY, {
    find: '{ name, uid } : { name, uid, runner: has }',
    replace: '{ name, uid } : { name, uid, runner: wanted }',
  }),
  bug('old-runner-kept', 'after an update, a standby host does not get the new runner', STANDBY, {
    find: 'runner === held.get(vm.name) ||',
    replace: 'held.has(vm.name) ||',
  }),
  bug(
    'full-standby-counts',
    'a VM gets no further standby host when its own are full',
    { ...STANDBY, budget: 40 },
    { find: "isGood: when === 'now' && !refuses", replace: 'isGood: true' },
  ),
  bug('refusal-repeated', 'a full standby host writes to the log after every attempt', STANDBY, {
    find: 'return isKnown ? undefined :',
    replace: 'return',
  }),
];
