/** Planted bugs of secrets. */
import type { Mutation } from './mutation.ts';

const WHERE = { budget: 40, workload: 'secrets', profile: 'leases', hosts: 3 } as const;

/** The planted bugs. */
export const SECRET_MUTATIONS: readonly Mutation[] = [
  {
    ...WHERE,
    name: 'secret-for-every-agent',
    summary: 'the secret of a VM is wrapped for all agents',
    rewrites: [
      { find: '[...ofVms].map((id) => state.host(id ?? 0))', replace: '(ofVms.size > 0 ? state.hosts() : [])' },
    ],
  },
  {
    ...WHERE,
    name: 'secret-for-no-agent',
    summary: 'an agent gets no wrap for its VM',
    rewrites: [{ find: '[...ofVms].map((id) => state.host(id ?? 0))', replace: '[]' }],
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
    rewrites: [{ find: '??\n    secretHold(state, vm, hostId)', replace: '' }],
  },
  {
    ...WHERE,
    name: 'old-key-dropped-early',
    summary: 'a host drops its old key before its wraps are replaced',
    rewrites: [{ find: 'neededKeys(state, host.id, keys)', replace: 'keys.slice(0, 1)' }],
  },
  {
    ...WHERE,
    name: 'old-key-kept',
    summary: 'a host never drops a replaced key',
    rewrites: [{ find: 'neededKeys(state, host.id, keys)', replace: 'keys' }],
  },
  {
    ...WHERE,
    name: 'new-key-not-announced',
    summary: 'the cluster hears only of the first key of a host',
    rewrites: [{ find: '!isAnnounced(host, found.keys)', replace: 'host.sealKeys === undefined' }],
  },
  {
    ...WHERE,
    name: 'secret-file-on-every-reader',
    summary: 'a host writes a file of each secret that it can read',
    rewrites: [{ find: '(secret) => isForHost(secret, host.name)', replace: '() => true' }],
  },
  {
    ...WHERE,
    name: 'secret-file-not-renewed',
    summary: 'a file keeps its first value',
    rewrites: [{ find: 'files.get(name) !== valueIndex', replace: '!files.has(name)' }],
  },
  {
    ...WHERE,
    name: 'secret-file-not-removed',
    summary: 'a file stays after its delivery has ended',
    rewrites: [{ find: '!names.has(name) && mayChange(name)', replace: 'false' }],
  },
  {
    ...WHERE,
    name: 'disk-of-starting-vm-swept',
    summary: 'a VM loses its disk with secrets before it runs',
    rewrites: [
      {
        find: "!== host.id || vm.power !== 'running' || isHalted(vm)",
        replace: "!== host.id || vm.status.phase !== 'running'",
      },
    ],
  },
  {
    ...WHERE,
    profile: 'crashing',
    hosts: 2,
    name: 'only-leader-wraps',
    summary: 'followers make no wraps, even for a leader that cannot read',
    rewrites: [{ find: 'isLeader === true || isLate', replace: 'isLeader === true' }],
  },
  {
    ...WHERE,
    name: 'secret-action-tried-once',
    summary: 'a failed change of keys or removal of values is not repeated',
    rewrites: [{ find: "'', nowMs, { failure })", replace: "'', nowMs, { failure, retriable: false })" }],
  },
];
