/** Planted bugs of the sources that guests share. */
import type { Mutation } from './mutation.ts';

const SOURCES = { workload: 'sources', hosts: 3, durationMs: 30_000, profile: 'calm', budget: 20 } as const;
const VOUCHING = { ...SOURCES, workload: 'vouching', profile: 'default', durationMs: 45_000, budget: 60 } as const;

/** The planted bugs of sources. */
export const SOURCE_MUTATIONS: readonly Mutation[] = [
  {
    ...{
      name: 'sources-not-agreed',
      summary: 'a host builds without waiting for the log to name the sources',
      ...SOURCES,
    },
    rewrites: [{ find: 'if (isAgreed) return build;', replace: 'if (isAgreed || mayShare) return build;' }],
  },
  {
    ...{ name: 'sources-follow-the-cluster', summary: "every update moves a VM to the cluster's sources", ...SOURCES },
    rewrites: [
      { find: '[...ofSet, ...own, ...shared.filter(', replace: '[...ofSet, ...shared, ...own, ...shared.filter(' },
    ],
  },
  {
    ...{ name: 'agent-build-believed', summary: 'the next host runs the runner that an agent has reported' },
    ...VOUCHING,
    rewrites: [{ find: 'return { ...built, pins, agentId };', replace: 'return { ...built, pins };' }],
  },
  {
    ...{ name: 'agent-pin-believed', summary: 'the next host builds from the sources that an agent has reported' },
    ...VOUCHING,
    rewrites: [{ find: '?? { ...pin, agentId });', replace: '?? pin);' }],
  },
  {
    ...{ name: 'agent-pin-repeated', summary: 'a source counts as vouched once an agent has reported it twice' },
    ...VOUCHING,
    rewrites: [
      {
        find: '.filter((pin) => pin.agentId === undefined);',
        replace: '.map((pin) => ({ ...pin, agentId: undefined }));',
      },
    ],
  },
  {
    ...{ name: 'agent-build-repeated', summary: "an agent that repeats another one's build takes it for its own" },
    ...VOUCHING,
    rewrites: [{ find: 'if (built.agentId !== undefined) return vm.status.built;', replace: '' }],
  },
  {
    ...{
      name: 'agent-rollback-believed',
      summary: 'a rollback returns to the runner that an agent claims to have booted',
    },
    ...VOUCHING,
    rewrites: [{ find: '...(hasRunner && { agentId: hostId }),', replace: '' }],
  },
  {
    ...{ name: 'agent-chooses-sources', summary: "an agent builds without waiting for the leader's lookup" },
    ...VOUCHING,
    rewrites: [
      {
        find: 'if (lookup.pins === undefined) return undefined;',
        replace: 'if (lookup.pins === undefined) return action;',
      },
    ],
  },
  {
    ...{ name: 'agent-sources-kept', summary: 'hosts copy and keep the sources that an agent has named' },
    ...VOUCHING,
    rewrites: [{ find: 'if (isVouched(state, hostId, pin)) yield pin;', replace: 'yield pin;' }],
  },
  {
    ...{ name: 'agent-runner-copied', summary: 'a standby host copies the runner of an agent' },
    ...{ ...VOUCHING, workload: 'standby-agents' },
    rewrites: [{ find: '...(mayBuild && { vm: own })', replace: '' }],
  },
];
