/** Planted bugs of the longer lease for an orderly restart of n3xd. */
import { bug, type Mutation } from './mutation.ts';
import type { Rewrite } from './rewrite.ts';

/** Settings with orderly stops of daemons, shorter and longer than that lease. */
const COMMON = { workload: 'failover', profile: 'restarting', durationMs: 45_000 } as const;

/** A daemon requests its first lease only after a while, as if no host had answered. */
const SLOW_TO_RENEW: Rewrite = {
  find: '    this.#lastSentMs = nowMs;\n',
  replace:
    '    this.#lastSentMs = nowMs + (this.#sequence === 0 ? 6_000 : 0);\n    if (this.#sequence++ === 0) return undefined;\n',
};

/** Reduces the default time limit for a restart, so that some restarts take longer. */
const AS_BY_DEFAULT: Rewrite = {
  find: 'ttlMs: seconds * 1000 }',
  replace: 'ttlMs: 60_000 }',
};

/** The planted bugs of restart leases. */
export const RESTART_LEASE_MUTATIONS: readonly Mutation[] = [
  bug(
    'restart-lease-not-waited-for',
    'VMs of a host that restarts fail over at once',
    { ...COMMON, budget: 40 },
    {
      find: '|| this.#nowMs < endsMs || restarting !== undefined) continue;',
      replace: '|| this.#nowMs < endsMs) continue;',
    },
    { find: 'if (host?.restarting !== undefined) {', replace: 'if (term < 0) {' },
  ),
  bug(
    'restart-lease-counted-short',
    'a leader counts a restart like other leases',
    { ...COMMON, budget: 40 },
    { find: 'this.#nowMs < sinceMs + waitMs', replace: 'this.#nowMs < sinceMs + 3_000' },
  ),
  bug(
    'restart-over-before-armed',
    'a daemon that is back says so before its fencing watchdog is armed again',
    { ...COMMON, budget: 150 },
    SLOW_TO_RENEW,
    AS_BY_DEFAULT,
    { find: 'if (lease.isInherited || (isNeeded && lease.untilMs === Number.NEGATIVE_INFINITY)) return;', replace: '' },
  ),
  bug(
    'restart-lease-not-armed',
    'a daemon goes without arming its fencing watchdog for the longer lease',
    { ...COMMON, budget: 40 },
    { find: 'lease.promised(restarting.index, request.deadlineMs);', replace: "this.#state = 'held';" },
  ),
];
