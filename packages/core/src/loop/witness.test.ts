import t from 'tap';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { warningsOf } from '../machine/warning/warnings.ts';
import { inOrderOfTime } from '../model/event.ts';
import type { ObservedVm } from '../ports/driver.ts';
import { Witness } from './witness.ts';

/** The witness of a host that has had a quorum in term 0. The cluster applies entries in term 1. */
function witnessOf(lab: DataCluster, hostId: number) {
  const witness = new Witness({ hostId, bootId: 'run', electionTicks: 10, tickMs: 50 });
  const bootedAtMs = lab.wallMs - 200_000;
  const tick = (seconds: number, hasQuorum: boolean) => {
    const bootMs = seconds * 1000;
    return witness.tick({
      state: lab.state,
      bootMs,
      wallMs: bootedAtMs + bootMs,
      term: 0,
      hasQuorum,
      isCurrent: hasQuorum,
    });
  };
  for (const id of [1, 2, 3]) if (id !== hostId) witness.stream(id, true);
  tick(10, true);
  const told = () =>
    inOrderOfTime(lab.state.events())
      .filter(({ recordedAtMs }) => recordedAtMs !== undefined)
      .map(({ atMs, about, reason }) => `${(atMs - bootedAtMs) / 1000} ${about.kind} ${reason}`);
  return { witness, tick, told };
}

const db = (fields: object) => [{ name: 'db', ready: false, managed: { uid: 'uid-db' }, ...fields } as ObservedVm];

t.test('an outage and its freeze are told once, with their times', async (t) => {
  const lab = new DataCluster();
  const { witness, tick, told } = witnessOf(lab, 1);
  const other = witnessOf(lab, 3);
  witness.stream(2, false);
  for (const one of [tick, other.tick]) one(11, false);
  witness.observed(db({ frozenAtMs: 15_000 }));
  tick(118, false);
  witness.stream(2, true);
  witness.observed(db({ thawedAtMs: 119_500 }));
  for (const report of [tick(119, true), tick(120, true), other.tick(120, true)])
    if (report) lab.must(lab.apply(report));
  t.same(told(), [
    '10 host HostAway',
    '11 cluster QuorumLost',
    '15 vm Frozen',
    '118 host HostBack',
    '119 cluster QuorumBack',
    '119.5 vm Thawed',
  ]);
  t.equal(tick(121, true), undefined);
  const codes = (laterMs: number) => warningsOf(lab.state, lab.wallMs + laterMs).map(({ code }) => code);
  t.same([codes(0).sort(), codes(3_600_000)], [['QuorumWasLost', 'VmWasFrozen'], []]);
});

t.test('an election is no outage, and neither is the absence of a host that the leader has missed', async (t) => {
  const lab = new DataCluster();
  const { witness, tick } = witnessOf(lab, 2);
  tick(11, false);
  t.equal(tick(13, true), undefined);
  tick(20, false);
  lab.settle(10);
  for (const reachable of [false, true]) lab.reach(2, reachable);
  t.same([tick(90, true), witness.hasUnreported], [undefined, false]);
});

t.test('an outage is planned only if the voter that ends the quorum has announced it', async (t) => {
  for (const reachable of [true, false]) {
    const lab = new DataCluster();
    for (const host of lab.state.hosts()) if (host.id === 3) lab.state.put({ ...host, shutdownIndex: 1, reachable });
    const { tick } = witnessOf(lab, 1);
    tick(11, false);
    t.has(tick(60, true), { sightings: [{ isPlanned: reachable }] });
  }
});

t.test('each boot but the first gets an event, and a restart of n3xd does not', async (t) => {
  const lab = new DataCluster();
  const boots = ['a', 'a', 'b'].map((machineBootId, run) => {
    const witness = new Witness({ hostId: 1, bootId: `run${run}`, machineBootId, electionTicks: 10, tickMs: 50 });
    const report = witness.tick({ state: lab.state, bootMs: 9, wallMs: 9, term: 1, hasQuorum: true, isCurrent: true });
    if (report) lab.must(lab.apply(report));
    return [...lab.state.events()].filter(({ reason }) => reason === 'Booted').length;
  });
  t.same(boots, [0, 0, 1]);
});

t.test('a freeze that ends with the process has no thaw', async (t) => {
  const lab = new DataCluster();
  const { witness, tick, told } = witnessOf(lab, 1);
  witness.observed(db({ frozenAtMs: 5_000, thawedAtMs: 2_000 }));
  witness.observed([]);
  const report = tick(12, true);
  if (report) lab.must(lab.apply(report));
  t.same(told(), ['5 vm Frozen']);
});
