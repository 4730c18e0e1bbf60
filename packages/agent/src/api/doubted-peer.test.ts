/** The requests that would give a VM to a DRBD peer that was never compared. */
import { there } from '@n3x/core/machine/mirror/test-cluster';
import { Transaction } from '@n3x/core/machine/state/transaction';
import { refusedConsequences } from '@n3x/core/model/consent';
import t, { type Test } from 'tap';
import { guarded } from '../access/test-access.ts';

/** `db` is on n1, with a mirror on n2 that an earlier build has made. */
async function upgraded(t: Test) {
  const lab = await guarded(t);
  const state = there(lab.cluster.state);
  const pools = [{ name: 'default', path: '/pool', reserveMib: 0, capacityMib: 1_000, mirror: 'drbd' as const }];
  for (const { id: hostId, addresses, settings, facts } of [...state.hosts()])
    lab.must({ type: 'hostReport', hostId, addresses, settings: { ...settings, pools }, facts: there(facts) });
  lab.vm('db', { failover: 'restart', source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64 }] } }, 1);
  const db = () => there(state.vm('db'));
  lab.must({ type: 'mirrorPair', hostId: 1, volume: there(db().volumes?.[0]).uid });
  const mirror = () => there([...state.table('mirror').all()][0]);
  const { name } = mirror();
  for (const stage of ['begun', 'whole'] as const) lab.must({ type: 'mirrorContent', hostId: 1, name, stage });
  lab.must({ type: 'mirrorInSync', hostId: 1, name, revision: mirror().revision });
  const { isPeerFresh: _, ...older } = mirror();
  const tx = new Transaction(state, state.index, 0);
  tx.put(older);
  tx.finish();
  return { ...lab, db };
}

t.test('a migration is refused', async (t) => {
  const { root } = await upgraded(t);
  for (const body of [{}, { host: 'n2' }])
    t.match(await root('POST', '/v1/vms/db/migrate', body), { status: 422, text: /n2 may have old data/ });
});

t.test('a failover or a placement needs consent', async (t) => {
  const { root, must, db } = await upgraded(t);
  must({ type: 'hostReachable', hostId: 1, reachable: false });
  must({ type: 'vmFailover', name: 'db', uid: db().uid, ...there(db().assignment), term: 1 });
  const placed = await root('POST', '/v1/vms/db/place', { host: 'n2' });
  t.match(refusedConsequences(Object(placed.json).error), [{ code: 'PeerNotCompared' }]);
  t.match(await root('POST', '/v1/vms/db/failover', {}), { status: 422, text: /may have old data.*--accept-loss/ });
  t.equal(db().assignment, null);
  t.equal((await root('POST', '/v1/vms/db/failover', { acceptLoss: true })).status, 200);
  t.equal(db().assignment?.hostId, 2);
});
