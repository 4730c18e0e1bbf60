/** Planted bugs of the sources that guests share. */
import { bug, type Mutation } from './mutation.ts';

const SOURCES = { workload: 'sources', hosts: 3, durationMs: 30_000, profile: 'calm', budget: 20 } as const;
const VOUCHING = { ...SOURCES, workload: 'vouching', profile: 'default', durationMs: 45_000, budget: 60 } as const;

/** The planted bugs of sources. */
export const SOURCE_MUTATIONS: readonly Mutation[] = [
  bug('sources-not-agreed', 'a host builds without waiting for the log to name the sources', SOURCES, {
    find: 'if (isAgreed) return build;',
    replace: 'if (isAgreed || mayShare) return build;',
  }),
  bug('sources-follow-the-cluster', "every update moves a VM to the cluster's sources", SOURCES, {
    find: '[...ofSet, ...own, ...shared.filter(',
    replace: '[...ofSet, ...shared, ...own, ...shared.filter(',
  }),
  bug('agent-build-believed', 'the next host runs the runner that an agent has reported', VOUCHING, {
    find: 'return { ...built, pins, agentId };',
    replace: 'return { ...built, pins };',
  }),
  bug('agent-pin-believed', 'the next host builds from the sources that an agent has reported', VOUCHING, {
    find: '?? { ...pin, agentId });',
    replace: '?? pin);',
  }),
  bug('agent-pin-repeated', 'a source counts as vouched once an agent has reported it twice', VOUCHING, {
    find: '.filter((pin) => pin.agentId === undefined);',
    replace: '.map((pin) => ({ ...pin, agentId: undefined }));',
  }),
  bug(
    'agent-build-repeated',
    "an agent that repeats another one's build takes it for its own",
    { ...VOUCHING, hosts: 1 },
    {
      find: 'if (built.agentId !== undefined) return vm.status.built;',
      replace: '',
    },
  ),
  bug('agent-rollback-believed', 'a rollback returns to the runner that an agent claims to have booted', VOUCHING, {
    find: '...(hasRunner && { agentId: hostId }),',
    replace: '',
  }),
  bug('agent-chooses-sources', "an agent builds without waiting for the leader's lookup", VOUCHING, {
    find: 'if (lookup.pins === undefined) return undefined;',
    replace: 'if (lookup.pins === undefined) return action;',
  }),
  bug('agent-sources-kept', 'hosts copy and keep the sources that an agent has named', VOUCHING, {
    find: 'if (isVouched(state, hostId, pin)) yield pin;',
    replace: 'yield pin;',
  }),
  bug(
    'agent-runner-copied',
    'a standby host copies the runner of an agent',
    { ...VOUCHING, workload: 'standby-agents' },
    { find: '...(mayBuild && { vm: own })', replace: '' },
  ),
];
