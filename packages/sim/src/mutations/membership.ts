/** Planted bugs in the rules for gaining and losing a vote. */
import type { Mutation } from './mutation.ts';

/** Replacing a dead voter needs machines that fail permanently, and time. */
const HEALING = { budget: 20, workload: 'healing', profile: 'default', durationMs: 60_000 } as const;
const REMOVALS = { budget: 80, workload: 'removals', profile: 'calm', hosts: 3, durationMs: 50_000 } as const;

/** The planted bugs of membership. */
export const MEMBERSHIP_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'lagging-learner-promoted', summary: 'a host is given a vote before it has caught up' },
    // A third machine is needed as soon as it exists, and takes a while to get the log over a slow link.
    ...{ ...HEALING, hosts: 2, profile: 'constrained' },
    rewrites: [
      // Not a defect itself: a log of hundreds of entries is long in such a short run.
      { find: 'caughtUpEntries: 256', replace: 'caughtUpEntries: 8' },
      {
        find: 'return isHeard(look, id) && match + options.caughtUpEntries >= view.committed;',
        replace: 'return isHeard(look, id) && match >= 0 * (options.caughtUpEntries + view.committed);',
      },
    ],
  },
  {
    ...{ name: 'silent-host-promoted', summary: 'a host is given a vote although nobody hears from it', ...HEALING },
    rewrites: [
      {
        find: 'return isHeard(look, id) && match + options.caughtUpEntries >= view.committed;',
        replace: 'return match + options.caughtUpEntries + 100_000 >= view.committed;',
      },
      {
        find: 'return !wasLost(host) || (host.reachable && isSteady(look, host.id, look.graceMs));',
        replace: 'return wasLost(host) || !isSteady(look, host.id, look.graceMs) || true;',
      },
      { find: 'return safe ? [', replace: 'return safe || changes.length > 0 ? [' },
    ],
  },
  {
    ...{ name: 'dead-voter-kept', summary: 'a voter that died is never given up', ...HEALING },
    rewrites: [
      {
        find: 'if (silentMs > graceMs) return true;',
        replace: 'if (silentMs > 0) return false;',
      },
    ],
  },
  {
    ...{ name: 'voter-replaced-at-once', summary: 'a voter is given up as soon as it is silent', ...HEALING },
    rewrites: [
      {
        find: 'if (silentMs > graceMs) return true;',
        replace: 'if (silentMs > graceMs / 20) return true;',
      },
    ],
  },
  {
    ...{
      name: 'silence-without-a-beginning',
      summary: 'a host that was given up counts as silent for ever',
      ...HEALING,
    },
    profile: 'disk',
    budget: 60,
    rewrites: [
      {
        find: 'this.#sinceMs.set(id, nowMs)',
        replace: 'this.#sinceMs.set(id, 0 * nowMs)',
      },
    ],
  },
  {
    ...{ name: 'voters-without-number', summary: 'every host that could vote does', ...HEALING },
    rewrites: [
      {
        find: 'size <= Math.min(wanted, alive + dead)',
        replace: 'size <= Math.max(wanted, alive + dead)',
      },
    ],
  },
  {
    ...{
      name: 'new-leader-does-not-wait',
      summary: 'a new leader takes the silence before its time for death',
      ...{ ...HEALING, budget: 60 },
    },
    rewrites: [
      {
        find: 'Math.max(lastHeardMs ?? view.leaderSinceMs, view.leaderSinceMs)',
        replace: '(lastHeardMs ?? 0)',
      },
    ],
  },
  {
    ...{
      name: 'replaced-host-promoted-again',
      summary: 'voters are exchanged for other hosts all the time',
      ...HEALING,
    },
    rewrites: [
      {
        find: 'if (compareSets(set, bestSet) <= 0) continue;',
        replace: 'if (compareSets(set, bestSet) < 0) continue;',
      },
      {
        find: 'const forMs = graceMs * options.rebalancePatience;',
        replace: 'const forMs = graceMs * options.rebalancePatience * 0;',
      },
    ],
  },
  {
    ...{
      name: 'one-refusal-ignored',
      summary: 'a removed host starts VMs until it is certain of its removal',
      ...REMOVALS,
    },
    rewrites: [{ find: ' && !this.exclusion.isSuspected', replace: '' }],
  },
  {
    ...{ name: 'removed-hosts-agree', summary: 'a removed host trusts another one more than a server', ...REMOVALS },
    rewrites: [{ find: 'this.#trusted.size > 0 || ', replace: '' }],
  },
  {
    ...{
      name: 'new-host-called-removed',
      summary: 'a host that has missed a join calls the new host removed',
      ...REMOVALS,
    },
    rewrites: [{ find: 'return id >= nextHostId;', replace: 'return false;' }],
  },
];
