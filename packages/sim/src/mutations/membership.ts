/** Planted bugs in the rules for gaining and losing a vote. */
import { bug, type Mutation } from './mutation.ts';

/** Replacing a dead voter needs machines that fail permanently, and time. */
const HEALING = { budget: 20, workload: 'healing', profile: 'default', durationMs: 60_000 } as const;
const REMOVALS = { budget: 80, workload: 'removals', profile: 'calm', hosts: 3, durationMs: 50_000 } as const;

/** The planted bugs of membership. */
export const MEMBERSHIP_MUTATIONS: readonly Mutation[] = [
  // A third machine is needed as soon as it exists, and takes a while to get the log over a slow link.
  bug(
    'lagging-learner-promoted',
    'a host is given a vote before it has caught up',
    { ...HEALING, hosts: 2, profile: 'constrained' },
    // Not a defect itself: a log of hundreds of entries is long in such a short run.
    { find: 'caughtUpEntries: 256', replace: 'caughtUpEntries: 8' },
    {
      find: 'return isHeard(situation, id) && match + options.caughtUpEntries >= view.committed;',
      replace: 'return isHeard(situation, id) && match >= 0 * (options.caughtUpEntries + view.committed);',
    },
  ),
  bug(
    'silent-host-promoted',
    'a host is given a vote although nobody hears from it',
    HEALING,
    {
      find: 'return isHeard(situation, id) && match + options.caughtUpEntries >= view.committed;',
      replace: 'return match + options.caughtUpEntries + 100_000 >= view.committed;',
    },
    {
      find: 'return !wasLost(host) || (host.reachable && isSteady(situation, host.id, situation.graceMs));',
      replace: 'return wasLost(host) || !isSteady(situation, host.id, situation.graceMs) || true;',
    },
    { find: 'return safe ? [', replace: 'return safe || changes.length > 0 ? [' },
  ),
  bug('dead-voter-kept', 'a voter that died is never given up', HEALING, {
    find: 'if (silentMs > graceMs) return true;',
    replace: 'if (silentMs > 0) return false;',
  }),
  bug('voter-replaced-at-once', 'a voter is given up as soon as it is silent', HEALING, {
    find: 'if (silentMs > graceMs) return true;',
    replace: 'if (silentMs > graceMs / 20) return true;',
  }),
  bug(
    'silence-without-a-beginning',
    'a host that was given up counts as silent for ever',
    { ...HEALING, profile: 'disk', budget: 60 },
    { find: 'this.#sinceMs.set(id, nowMs)', replace: 'this.#sinceMs.set(id, 0 * nowMs)' },
  ),
  bug('voters-without-number', 'every host that could vote does', HEALING, {
    find: 'size <= Math.min(wanted, alive + dead)',
    replace: 'size <= Math.max(wanted, alive + dead)',
  }),
  bug(
    'new-leader-does-not-wait',
    'a new leader takes the silence before its time for death',
    { ...HEALING, budget: 60 },
    { find: 'Math.max(lastHeardMs ?? view.leaderSinceMs, view.leaderSinceMs)', replace: '(lastHeardMs ?? 0)' },
  ),
  bug(
    'replaced-host-promoted-again',
    'voters are exchanged for other hosts all the time',
    HEALING,
    { find: 'if (compareSets(set, bestSet) <= 0) continue;', replace: 'if (compareSets(set, bestSet) < 0) continue;' },
    {
      find: 'const forMs = graceMs * options.rebalancePatience;',
      replace: 'const forMs = graceMs * options.rebalancePatience * 0;',
    },
  ),
  bug('one-refusal-ignored', 'a removed host starts VMs until it is certain of its removal', REMOVALS, {
    find: ' && !this.exclusion.isSuspected',
    replace: '',
  }),
  bug('removed-hosts-agree', 'a removed host trusts another one more than a server', REMOVALS, {
    find: 'this.#trusted.size > 0 || ',
    replace: '',
  }),
  bug('new-host-called-removed', 'a host that has missed a join calls the new host removed', REMOVALS, {
    find: 'return id >= nextHostId;',
    replace: 'return false;',
  }),
];
