/** `vm migrate` off a host with a build from before command format 9. */
import { there } from '@n3x/core/machine/mirror/test-cluster';
import { LARGE, RUNNER } from '@n3x/core/machine/move/test-live';
import { Transaction } from '@n3x/core/machine/state/transaction';
import { moveOf } from '@n3x/core/model/move/move';
import t from 'tap';
import { guarded } from '../access/test-access.ts';

t.test('a live migration that could lose writes is refused, and an offline one is not', async (t) => {
  const { cluster, must, root, vm } = await guarded(t);
  const state = there(cluster.state);
  const db = () => there(state.vm('db'));
  const pools = [{ name: 'default', path: '/pool', reserveMib: 0 }];
  const found = [
    { name: 'default', sizeMib: 1_000, can: { backend: 'zfs', snapshots: 'instant' as const, changes: true } },
  ];
  for (const { id: hostId, addresses, settings, facts } of [...state.hosts()]) {
    const reported = { ...there(facts), processor: LARGE, pools: found };
    must({ type: 'hostReport', hostId, addresses, settings: { ...settings, pools }, facts: reported });
  }
  vm('db', { source: { kind: 'inline', interfaces: [], volumes: [{ name: 'data', sizeMib: 64 }] } }, 1);
  const source = there(state.host(1));
  const process = { pid: 7, currentRunner: RUNNER, bootedRunner: RUNNER, bootState: { processor: LARGE.id } };
  const volumes = there(db().volumes).map((one) => ({ ...one, created: true }));
  const tx = new Transaction(state, state.index, 0);
  tx.put({ ...source, facts: { ...there(source.facts), commandFormats: [2, 8] } });
  tx.put({ ...db(), volumes, status: { ...db().status, ...process, phase: 'running' } });
  tx.finish();
  const text = /n1 can lose writes to the volume data on the way to n2: upgrade that host first, or use --cold/;
  for (const body of [{}, { host: 'n2', way: 'live' }])
    t.match(await root('POST', '/v1/vms/db/migrate', body), { status: 422, text });
  t.equal((await root('POST', '/v1/vms/db/migrate', { way: 'cold' })).status, 200);
  t.has(moveOf(db()), { targetId: 2, live: undefined });
});
