/** Planted bugs of secrets. */
import { bug, type Mutation } from './mutation.ts';

const WHERE = { budget: 40, workload: 'secrets', profile: 'leases', hosts: 3 } as const;
const CARRIED = { ...WHERE, workload: 'carried-secrets' } as const;

export const SECRET_MUTATIONS: readonly Mutation[] = [
  bug('secret-for-every-agent', 'the secret of a VM is wrapped for all agents', WHERE, {
    find: '[...ofVms].map((id) => state.host(id))',
    replace: '(ofVms.size > 0 ? state.hosts() : [])',
  }),
  bug('secret-for-no-agent', 'an agent gets no wrap for its VM', WHERE, {
    find: '[...ofVms].map((id) => state.host(id))',
    replace: '[]',
  }),
  bug('carried-for-every-agent', 'the carried secrets of a VM are wrapped for all agents', CARRIED, {
    find: '[...standby, state.host(vm.carried?.hostId),',
    replace: '[...standby, ...state.hosts(),',
  }),
  bug('carried-outlives-option', 'the copy of carried secrets stays after their option was turned off', CARRIED, {
    find: 'vm !== undefined && carriesSecrets(vm)',
    replace: 'vm !== undefined',
  }),
  bug('carried-not-renewed', 'a host does not read its changed secrets again', CARRIED, {
    find: 'this.#carrier.changed(input.uid)',
    replace: 'this.wake()',
  }),
  bug('wrap-outlives-vm', 'an agent keeps a wrap after its VM has gone', WHERE, {
    find: 'next.wraps.filter((wrap) => kept.has(readerOf(wrap)))',
    replace: 'next.wraps',
  }),
  bug('starts-before-its-secret', 'a VM starts before its host can read its secret', WHERE, {
    find: '??\n    secretBlocker(state, vm, hostId)',
    replace: '',
  }),
  bug('old-key-dropped-early', 'a host drops its old key before its wraps are replaced', WHERE, {
    find: 'neededKeys(state, host.id, keys)',
    replace: 'keys.slice(0, 1)',
  }),
  bug('old-key-kept', 'a host never drops a replaced key', WHERE, {
    find: 'neededKeys(state, host.id, keys)',
    replace: 'keys',
  }),
  bug('new-key-not-announced', 'the cluster hears only of the first key of a host', WHERE, {
    find: 'if (!isAnnounced(host, found.keys))',
    replace: 'if (host.sealKeys === undefined)',
  }),
  bug('secret-file-on-every-reader', 'a host writes a file of each secret that it can read', WHERE, {
    find: '(secret) => isForHost(secret, host)',
    replace: '() => true',
  }),
  bug('secret-file-not-renewed', 'a file keeps its first value', WHERE, {
    find: 'files.get(name) !== valueIndex',
    replace: '!files.has(name)',
  }),
  bug('secret-file-not-removed', 'a file stays after its delivery has ended', WHERE, {
    find: '!names.has(name) && mayChange(name)',
    replace: 'false',
  }),
  bug('disk-of-starting-vm-swept', 'a VM loses its disk with secrets before it runs', WHERE, {
    find: "host.id) || vm.power !== 'running' || isHalted(vm)",
    replace: "host.id) || vm.status.phase !== 'running'",
  }),
  bug(
    'only-leader-wraps',
    'followers make no wraps, even for a leader that cannot read',
    { ...WHERE, profile: 'crashing', hosts: 2 },
    { find: 'isLeader === true || isLate', replace: 'isLeader === true' },
  ),
  bug('secret-action-tried-once', 'a failed change of keys or removal of values is not repeated', WHERE, {
    find: "'', nowMs, { failure })",
    replace: "'', nowMs, { failure, retriable: false })",
  }),
];
