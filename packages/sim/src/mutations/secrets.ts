/** Planted bugs of secrets. */
import type { Mutation } from './mutation.ts';

const WHERE = { budget: 40, workload: 'secrets', profile: 'leases', hosts: 3 } as const;

/** The planted bugs. */
export const SECRET_MUTATIONS: readonly Mutation[] = [
  {
    ...WHERE,
    name: 'secret-for-every-agent',
    summary: 'the secret of a VM is wrapped for all agents',
    rewrites: [{ find: 'ofVms.has(host.id)', replace: 'ofVms.size > 0' }],
  },
  {
    ...WHERE,
    name: 'secret-for-no-agent',
    summary: 'an agent gets no wrap for its VM',
    rewrites: [{ find: 'ofVms.has(host.id)', replace: 'false' }],
  },
  {
    ...WHERE,
    name: 'wrap-outlives-vm',
    summary: 'an agent keeps a wrap after its VM has gone',
    rewrites: [{ find: 'next.wraps.filter(({ hostId }) => kept.has(hostId))', replace: 'next.wraps' }],
  },
  {
    ...WHERE,
    name: 'starts-before-its-secret',
    summary: 'a VM starts before its host can read its secret',
    rewrites: [{ find: 'secretHold(state, vm, hostId)', replace: 'undefined' }],
  },
];
