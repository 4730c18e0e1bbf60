/** Snapshots and replicas in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { simulate } from '@n3x/sim/simulator';
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('snapshots are taken, restored and expired, and follow their volumes', async (t) => {
  const least = { snapshotsTaken: 20, snapshotsFetched: 5, snapshotsExpired: 1, restores: 1, copiesByBase: 1 };
  holds(t, 'snapshots', ['default', 'calm', 'calm'], { ...least, liveCopies: 1 }, 30_000);
});

t.test('VMs continue from their replicas', async (t) => {
  const least = { fetchesByBase: 20, failoversByThemselves: 1, failoversByHand: 1, refusedWhileRunning: 1 };
  holds(t, 'replicas', ['calm', 'calm', 'default', 'slow-disks'], least, 30_000);
  holds(t, 'replica-returns', ['calm'], { reinstalled: 1 }, 30_000);
});

t.test('so they do from views, which end with their guests', async (t) => {
  holds(t, 'aged-replicas', ['calm', 'calm', 'default'], { fetchesByBase: 20, failoversByThemselves: 1 }, 30_000);
  holds(t, 'aged-backups', ['calm', 'default'], { snapshotsTaken: 10 }, 30_000);
});

t.test('a VM fails visibly when the last host with its replica is removed during a failover', async (t) => {
  const request = { seed: 700_512, hosts: 3, durationMs: 30_000, profile: 'default', workload: 'replica-returns' };
  t.equal(simulate(resolveRequest(request)).violation, undefined);
});
