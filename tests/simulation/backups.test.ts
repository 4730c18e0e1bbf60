/** Backups in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('backups are made, restored and expired, while hosts, targets and clocks fail', async (t) => {
  const least = {
    backupsMade: 40,
    backupsFailed: 5,
    backupsExpired: 10,
    backupsRestored: 1,
    restoredInPlace: 1,
    prunesFailed: 1,
    backupsCopied: 10,
    copiesExpired: 1,
    targetsVerified: 1,
    scheduledTests: 1,
    jobsResumed: 1,
    snapshotsRenewed: 1,
    slicesRead: 1,
    stepsKept: 1,
    volumesExcluded: 1,
    restoresBesideOthers: 1,
  };
  holds(t, 'backups', ['default', 'calm', 'crashing'], least, 30_000);
});
