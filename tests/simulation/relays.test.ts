/** Agents that follow relays, in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import { describeResult } from '@n3x/sim/commands/report';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { simulate } from '@n3x/sim/simulator';
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('the fault of one server freezes no VM of an agent', async (t) => {
  holds(t, 'relays', ['one-by-one', 'one-by-one'], { singleFaults: 4, relayedLeases: 100 }, 120_000);
});

t.test('clients of agents see one history, also on slow and lossy links', async (t) => {
  holds(t, 'relay-clients', ['hostile', 'satellite', 'adversary'], { relayChanges: 20, relayedSnapshots: 10 });
});

t.test('hosts change their roles, the cluster crosses the limit, and an agent pretends to be a relay', async (t) => {
  holds(t, 'relay-roles', ['default', 'lossy'], { roleChanges: 3, forgedFeeds: 10 });
  holds(t, 'relay-limit', ['default', 'released'], { feeds: 10 }, 30_000);
});

t.test('bursts of changes cost an agent on a thin link nothing, and take effect once under faults', async (t) => {
  holds(t, 'relay-bursts', ['calm', 'calm', 'default', 'lossy'], { burstChanges: 1_000 }, 20_000);
});

t.test('no VM fails over when the servers lose all agents for a while', async (t) => {
  holds(t, 'relay-uplink', ['calm', 'calm', 'calm', 'lossy'], { frozenByUplink: 3 }, 45_000);
});

t.test('a leader gives no vote to a host that a relay reported in an earlier term', async (t) => {
  const options = resolveRequest({
    seed: 37,
    hosts: 5,
    durationMs: 30_000,
    profile: 'slow-disks',
    workload: 'relay-roles',
  });
  const result = simulate(options);
  t.equal(result.verdict, 'passed', describeResult(options, result, 0));
});
