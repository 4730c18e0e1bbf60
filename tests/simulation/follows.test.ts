/** Follows in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import { chooseMutants } from '@n3x/sim/commands/mutants';
import { WEEK_MS } from '@n3x/sim/workloads/unattended';
import t from 'tap';
import { finds } from './finds.ts';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test(
  'commits are deployed, refused or taken back, through lost leaders, partitions and jumps of the clock',
  async (t) => {
    holds(
      t,
      'follows',
      ['clocks', 'sleepers', 'flaky', 'default'],
      {
        commitsDeployed: 4,
        commitsReturned: 1,
        commitsRefused: 1,
        followedReboots: 1,
        followedRestarts: 3,
        followedDeletions: 1,
        lateRequests: 1,
      },
      120_000,
    );
  },
);

t.test(
  'a follow is left alone for 26 weeks, with a sick guest, a host that is often off, and outages of Git',
  async (t) => {
    const least = { weeksWithSickGuest: 10, weeksWithoutHost: 10, gitOutages: 10, guestsSpared: 20, catchUps: 2 };
    const commits = { weeks: 52, commitsDeployed: 30, commitsReturned: 2, commitsRefused: 2, followedReboots: 10 };
    holds(t, 'unattended', ['calm', 'calm'], { ...least, ...commits }, 26 * WEEK_MS);
  },
);

// The nightly suite searches for the others too.
for (const mutation of chooseMutants([
  'failed-commit-tried-again',
  'window-never-closes',
  'approval-taken-for-granted',
  'sick-guest-blamed',
])) {
  t.test(mutation.name, (t) => finds(t, mutation));
}
