/** Planted bugs of the comparison of states, and of the resync. */
import { bug, type Mutation } from './mutation.ts';

const DIRECT = { workload: 'divergence', profile: 'calm', hosts: 3, durationMs: 45_000, budget: 20 } as const;
const RELAYED = { ...DIRECT, workload: 'relay-divergence' } as const;

/** The planted bugs of divergence. */
export const DIVERGENCE_MUTATIONS: readonly Mutation[] = [
  bug('first-server-is-right', 'the state of one server counts as right, whatever the others have', DIRECT, {
    find: 'const hash = majorityOf(servers, hashes);',
    replace: 'const hash = hashes.get(servers[0].id);',
  }),
  bug('agents-outvote-servers', 'the hashes of agents count for the majority', RELAYED, {
    find: 'const hash = majorityOf(servers, hashes);',
    replace: 'const hash = majorityOf(answered, hashes);',
  }),
  bug(
    'later-state-is-hashed',
    'a host that has passed the named index reports the hash of a later state',
    DIRECT,
    { find: 'if (index > this.#index) return;', replace: '' },
    { find: '{ index: captured.index, hash }', replace: '{ index: this.#index, hash }' },
  ),
  bug('relay-names-no-index', 'agents behind relays are never compared', RELAYED, {
    find: " && message.type !== 'feed' && message.type !== 'confirm') return message;",
    replace: ') return message;',
  }),
  bug('resync-only-in-memory', 'a host does not store its fresh state', DIRECT, {
    find: 'consensus.replaceRecords(fresh.changes);',
    replace: '',
  }),
  bug('resync-reported-early', 'a host reports a fresh state before it is durable', DIRECT, {
    find: 'else if (!consensus.isReplacingState) this.#parts.offer(',
    replace: 'else this.#parts.offer(',
  }),
  bug(
    'resync-skips-entries',
    'a fresh state lacks the entries that came during its transfer',
    { ...DIRECT, budget: 40 },
    {
      find: 'writes.add(copy.apply(entry, null), 0);',
      replace: 'copy.state.advance(entry.index);',
    },
  ),
];
