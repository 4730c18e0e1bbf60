/** Users get, use and lose rights while links fail and clocks differ. No change takes effect after its revocation. */
import t from 'tap';
import { holds } from './holds.ts';

t.test('rights hold at the index of each change, and the races really happen', async (t) => {
  holds(t, 'access', ['flaky', 'clocks', 'lossy', 'default', 'constrained', 'disk', 'adversary', 'slow-disks'], {
    permittedChanges: 200,
    outdatedPermits: 100,
    revokedInFlight: 50,
    checkedAgain: 50,
    refusedByHosts: 100,
    logins: 20,
    secondLogins: 20,
    escalationsRefused: 20,
    lastAdminsKept: 1,
  });
});

t.test('no forbidden proposal of an agent reaches the log, and the cluster settles while roles change', async (t) => {
  const least = { forbiddenProposals: 100, ownProposalsTaken: 5, roleChanges: 5 };
  holds(t, 'agents', ['default', 'flaky', 'restarting', 'lossy'], least);
});
