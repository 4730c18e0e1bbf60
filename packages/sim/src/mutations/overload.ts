/** Planted bugs of the rules that keep leases going under overload. */
import { bug, type Mutation } from './mutation.ts';

/** So many hosts on two cores just bear their own start. */
const CROWDED = { budget: 3, hosts: 600, fleet: { oneMachine: true }, workload: 'restart' } as const;
const THIN = { budget: 3, hosts: 50, fleet: {}, workload: 'thin-burst' };

/** The planted bugs of overload. */
export const OVERLOAD_MUTATIONS: readonly Mutation[] = [
  bug('handshakes-unpaced', 'a server begins every handshake immediately', CROWDED, {
    find: 'if (isFromServer) this.#parts.begin',
    replace: 'if (true) this.#parts.begin',
  }),
  bug('slow-peers-flooded', 'a server begins further handshakes while its peers cannot finish theirs', CROWDED, {
    find: ' || this.#begun.size >= AT_ONCE.count',
    replace: '',
  }),
  bug('grants-need-whole-log', 'an agent can use a grant only when it has every entry', THIN, {
    find: 'if (first !== undefined && first.bootId === bootId) return first.index;',
    replace: '',
  }),
  bug('lagging-agents-given-up', 'the leader gives up an agent that advances, because it lags by 4 s', THIN, {
    find: 'patience.isRelayed === true &&',
    replace: 'false &&',
  }),
  bug('feeds-clog-thin-links', 'a relay sends its largest feeds over any link', THIN, {
    find: 'appliedAfter(after, feed.limitBytes)',
    replace: 'appliedAfter(after, FEED_BYTES.most)',
  }),
  bug(
    'backlog-always-replayed',
    'a relay sends an agent on a thin link all entries that it has missed, although the state is much smaller',
    { ...THIN, workload: 'missed-burst' },
    { find: 'const skipped = isOverdue ?', replace: 'const skipped = false ?' },
  ),
  bug(
    'congestion-ignored',
    'the leader takes the changes of users at its least rate, although most agents lag',
    { ...THIN, hosts: 75, workload: 'narrow-burst' },
    { find: 'return this.appliedByMost < this.#overdue;', replace: 'return false;' },
  ),
  bug(
    'decisions-outrun-agents',
    'the leader decides as fast as its relays can send, although most agents lack its last decisions',
    { ...THIN, hosts: 1_000, workload: 'narrow-pause' },
    { find: 'let ahead = LEAST_AHEAD;', replace: 'let ahead = Infinity;' },
  ),
  bug(
    'feed-limit-never-expires',
    'a relay fits its feeds to the speed that a link had minutes ago',
    { ...THIN, hosts: 300, workload: 'narrow-burst' },
    { find: 'this.#nowMs - feed.largeMs > STALE_MS', replace: 'false' },
  ),
  bug(
    'grant-hides-failover',
    'an agent whose lease had ended can use the next grant without the entries since',
    { ...THIN, hosts: 130, workload: 'pause' },
    { find: 'this.#noteBreak(host, endsMs);', replace: '' },
  ),
];
