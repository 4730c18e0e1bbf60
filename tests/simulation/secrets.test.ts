/** Secrets reach their readers and nobody else, while keys change and hosts fail. */
import { describeResult } from '@n3x/sim/commands/report';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { parseSchedule } from '@n3x/sim/faults/fault';
import { simulate } from '@n3x/sim/simulator';
import t from 'tap';
import { holds } from './holds.ts';

t.test('hosts have only the secrets that they need, and lose none when keys change', async (t) => {
  holds(t, 'secrets', ['default', 'flaky', 'lossy'], { wrapsForAgents: 3, keysDropped: 10, filesWritten: 10 });
});

t.test('secrets outlive hosts that leave or lose their data', async (t) => {
  holds(t, 'secret-hosts', ['crashing', 'bitrot'], { membershipChanges: 2, keysDropped: 5 });
});

t.test('a VM with a secret fails over to an agent, and runs there', async (t) => {
  const options = resolveRequest({ seed: 1, hosts: 3, durationMs: 50_000, profile: 'calm', workload: 'secrets' });
  const result = simulate({ ...options, faults: parseSchedule('at 10s power n2 for 40s\nat 10s power n4 for 40s') });
  t.equal(result.verdict, 'passed', describeResult(options, result, 0));
  t.ok(result.counts['failoversToAgents'], `failoversToAgents: ${result.counts['failoversToAgents']}`);
});

t.test("a host's files reach only the hosts of their VM, and only while it asks for that", async (t) => {
  holds(t, 'carried-secrets', ['default', 'flaky', 'crashing'], { wrapsForAgents: 3, copiesWritten: 5 });
});
