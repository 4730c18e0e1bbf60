/** Users get, use and lose rights while links fail and clocks differ. No change takes effect after its revocation. */
import { describeResult } from '@n3x/sim/commands/report';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { parseSchedule } from '@n3x/sim/faults/fault';
import { simulate } from '@n3x/sim/simulator';
import t from 'tap';
import { holds } from './holds.ts';

t.test('rights hold at the index of each change, and the races really happen', async (t) => {
  holds(t, 'access', ['flaky', 'clocks', 'lossy', 'default', 'constrained', 'disk', 'adversary', 'slow-disks'], {
    ...{ permittedChanges: 200, outdatedPermits: 100, revokedInFlight: 50, checkedAgain: 50, refusedByHosts: 100 },
    ...{ logins: 20, secondLogins: 20, escalationsRefused: 20, lastAdminsKept: 1 },
  });
});

t.test('no forbidden proposal of an agent reaches the log, and the cluster settles while roles change', async (t) => {
  const least = { forbiddenProposals: 100, ownProposalsTaken: 5, roleChanges: 5 };
  holds(t, 'agents', ['default', 'flaky', 'restarting', 'lossy'], least);
});

t.test('agents read only the secrets of their VMs', async (t) => {
  holds(t, 'secrets', ['default', 'flaky', 'lossy'], { wrapsForAgents: 3 });
});

t.test('a VM with a secret fails over to an agent, and runs there', async (t) => {
  const options = resolveRequest({ seed: 1, hosts: 3, durationMs: 50_000, profile: 'calm', workload: 'secrets' });
  const result = simulate({ ...options, faults: parseSchedule('at 10s power n2 for 40s\nat 10s power n4 for 40s') });
  t.equal(result.verdict, 'passed', describeResult(options, result, 0));
  t.ok(result.counts['failoversToAgents'], `failoversToAgents: ${result.counts['failoversToAgents']}`);
});
