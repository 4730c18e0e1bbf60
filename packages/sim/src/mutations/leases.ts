/** Planted bugs of leases and of the fencing watchdog: on the host, on the leader, and in the log. */
import { TIGHT_LEASES } from './circumstances.ts';
import { bug, type Mutation } from './mutation.ts';

/** Settings in which a VM runs twice soonest. */
const CONGESTED = { budget: 30, workload: 'congestion', profile: 'calm', hosts: 3, durationMs: 50_000 } as const;
const COMMON = { budget: 40, workload: 'failover', profile: 'leases', durationMs: 45_000 } as const;

/** The planted bugs of leases. */
export const LEASE_MUTATIONS: readonly Mutation[] = [
  bug(
    'lease-counted-from-reply',
    'a host counts its lease from the answer',
    { ...COMMON, budget: 300 },
    TIGHT_LEASES,
    { find: '  #sequence = 0;', replace: '  #sequence = 0;\n  clockMs = 0;' },
    { find: 'sentAtMs + durationMs', replace: 'this.clockMs + durationMs' },
    { find: 'this.#keeper.clock(nowMs);', replace: 'this.#keeper.clock(nowMs);\n    this.#own.clockMs = nowMs;' },
  ),
  bug(
    'lease-granted-without-proof',
    'a deposed leader goes on granting leases',
    { ...COMMON, budget: 240 },
    TIGHT_LEASES,
    {
      find: 'this.#keeper.wantsProof(leadership.node.term)) proveLeadership();',
      replace: 'this.#keeper.wantsProof(leadership.node.term)) this.proved(state, new Set());',
    },
  ),
  bug('lease-new-leader-does-not-wait', 'a new leader takes all leases for ended', COMMON, {
    find: 'this.#officeSinceMs ??= nowMs;',
    replace: 'this.#officeSinceMs ??= nowMs - 60_000;',
  }),
  bug(
    'lease-of-the-silent-forgotten',
    'a host that is not heard from is taken for dead',
    COMMON,
    TIGHT_LEASES,
    {
      find: 'if (endsMs === null || this.#nowMs < endsMs || restarting !== undefined) continue;',
      replace: 'if (endsMs === null || (this.#nowMs < endsMs && state.host(id)?.reachable !== false)) continue;',
    },
    {
      find: 'if (this.#nowMs < fencedMs + graceSeconds * 1000) continue;',
      replace: '',
    },
  ),
  bug('lease-renewals-not-counted', 'a leader counts leases from its election only', COMMON, {
    find: 'Math.max(this.#renewedMs.get(hostId) ?? 0, this.#officeSinceMs)',
    replace: 'this.#officeSinceMs',
  }),
  bug(
    'lease-clock-error-reversed',
    'the host counts long and the leader short',
    COMMON,
    { find: 'Math.floor(ttlMs * (1 - clockError)) - fenceMarginMs', replace: 'ttlMs * (1 + clockError)' },
    { find: 'Math.ceil(ttlMs * (1 + clockError))', replace: 'ttlMs * (1 - clockError)' },
  ),
  bug(
    'fence-armed-too-late',
    'the fencing watchdog is armed for later than the lease ends',
    COMMON,
    { find: 'this.#single.order(state, deadlineMs)', replace: 'deadlineMs + 4_000' },
    { find: 'this.#single.answered(deadlineMs, outcome.ok)', replace: 'deadlineMs - 4_000' },
  ),
  bug(
    'failover-of-what-stays',
    'a VM that runs on without a lease is started elsewhere',
    COMMON,
    { file: 'lease/lease-keeper', find: '|| !isFenced(spec) ||', replace: '||' },
    { find: 'if (!isFenced(vm.spec)) {', replace: 'if (term < 0) {' },
  ),
  bug('slow-leader-stays', 'voters keep a leader whose grants come too late', CONGESTED, {
    find: 'return this.#lateGrants >= 2;',
    replace: 'return false;',
  }),
  bug('slow-voter-campaigns', 'a voter with late grants asks nobody before it campaigns', CONGESTED, {
    find: 'this.#agreed.has(id)).length * 2',
    replace: 'true).length * 2',
  }),
  bug('slow-voters-agree', 'voters depose a leader although their own links are as slow', CONGESTED, {
    find: 'Math.ceil(electionTicks * 0.4) * tickMs',
    replace: '3_000',
  }),
];
