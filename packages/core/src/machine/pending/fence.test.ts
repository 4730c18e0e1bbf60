/** A failover that is turned on and off while the guest runs. */
import t from 'tap';
import { needsLease } from '../../lease/planned-work.ts';
import { isFenced, isWatched } from '../../model/vm/vm.ts';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { said } from '../snapshot/test-cluster.ts';
import { RunningCluster } from './test-cluster.ts';

const ON = { failover: 'restart', maxLossSeconds: 900 } as const;
const OFF = { failover: 'off', maxLossSeconds: undefined } as const;

/** Whether its host needs a lease, whether the watchdog has the guest, and whether it may fail over. */
const stage = ({ state, db }: RunningCluster) => [needsLease(state, 1), isWatched(db), isFenced(db.spec)];

function failover(lab: RunningCluster): string {
  const { name, uid, assignment } = lab.db;
  return said(lab.apply({ type: 'vmFailover', name, uid, hostId: 1, epoch: assignment?.epoch ?? 0, term: 1 }));
}

t.test('the VM may fail over only after both confirmations, and never restarts', async (t) => {
  const lab = new RunningCluster();
  lab.must(lab.update({ memoryMib: 1024, ...ON }, 'nextStart'));
  t.same(stage(lab), [true, false, false]);
  t.match(failover(lab), /cannot fail over/);
  const first = lab.db.fenceChange?.index;
  lab.confirm();
  t.same(stage(lab), [true, true, false]);
  t.match(lab.confirm(first), { changed: false }, 'a repeated confirmation is not the second one');
  t.match(failover(lab), /cannot fail over/);
  lab.confirm();
  t.same([stage(lab), lab.db.fenceChange, lab.db.spec.maxLossSeconds], [[true, true, true], undefined, 900]);
  t.same([lab.db.restarts, lab.db.revision, lab.db.pending?.fields], [0, undefined, ['memoryMib']]);
  t.equal(failover(lab), 'ok');
});

t.test('a confirmation from before a change of mind counts for nothing', async (t) => {
  const lab = new RunningCluster();
  lab.must(lab.update(ON));
  lab.confirm();
  const late = lab.db.fenceChange?.index;
  lab.must(lab.update(OFF));
  t.same(stage(lab), [true, false, false], 'a frozen guest would still need the lease');
  lab.must(lab.update(ON));
  lab.confirm();
  t.match(lab.confirm(late), { changed: false });
  t.same(stage(lab), [true, true, false]);
});

t.test('turning it off ends the failover first, and the lease last', async (t) => {
  const lab = new RunningCluster(ON);
  lab.must(lab.update(OFF));
  t.same(stage(lab), [true, false, false]);
  t.match(failover(lab), /cannot fail over/);
  lab.confirm();
  t.same([stage(lab), lab.db.restarts], [[false, false, false], 0]);
});

t.test('a migration takes the guest off the watchdog, and a confirmed stop needs no steps', async (t) => {
  const lab = new RunningCluster({ source: { kind: 'inline' }, failover: 'off' });
  lab.must(lab.update({ failover: 'restart' }));
  lab.confirm();
  const { name, uid, assignment } = lab.db;
  lab.run({ type: 'vmMove', name, uid, epoch: assignment?.epoch ?? 0, cause: 'migrate', targetId: 2 });
  t.match(lab.confirm(), { changed: false });
  t.same(stage(lab), [true, false, false]);
  lab.run({ type: 'vmMigrateCancel', name });
  lab.stop();
  t.same([isFenced(lab.db.spec), lab.db.pending, lab.db.fenceChange], [true, undefined, undefined]);
});

t.test('a watchdog that does not work refuses it, at the request and at the end', async (t) => {
  const lab = new RunningCluster({ source: { kind: 'inline' }, failover: 'off' });
  lab.must(lab.update({ failover: 'restart' }));
  lab.confirm();
  const facts = sampleFacts({ fence: { works: false, message: 'no perl' } });
  lab.run({ type: 'hostReport', hostId: 1, addresses: [], settings: sampleSettings(), facts });
  lab.confirm();
  t.same([stage(lab), lab.db.pending, lab.reasons], [[true, false, false], undefined, ['FailoverStaysOff']]);
  t.match(said(lab.update({ failover: 'restart' })), /the fencing watchdog of n1 does not work/);
});
