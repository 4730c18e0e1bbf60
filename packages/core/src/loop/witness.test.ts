import t from 'tap';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { warningsOf } from '../machine/warning/warnings.ts';
import { inOrderOfTime } from '../model/event.ts';
import type { ObservedVm } from '../ports/driver.ts';
import { situationOfVm } from '../situation/situations.ts';
import { Witness } from './witness.ts';

/** The witness of a host that has had a quorum in term 0. The cluster applies entries in term 1. */
function witnessOf(lab: DataCluster, hostId: number, term = 0) {
  const witness = new Witness({ hostId, bootId: 'run', electionTicks: 10, tickMs: 50 });
  const bootedAtMs = lab.wallMs - 200_000;
  const tick = (seconds: number, hasQuorum: boolean) => {
    const bootMs = seconds * 1000;
    return witness.tick({
      state: lab.state,
      bootMs,
      wallMs: bootedAtMs + bootMs,
      term,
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

t.test('a leader that hangs and keeps its term is an outage, if the quorum needs the witness', async (t) => {
  for (const isThirdAway of [true, false]) {
    const lab = new DataCluster();
    const { witness, tick, told } = witnessOf(lab, 2, 1);
    witness.stream(3, !isThirdAway);
    for (const from of [11, 100]) {
      tick(from, false);
      const report = tick(from + 30, true);
      if (report) lab.must(lab.apply(report));
    }
    const lost = told().filter((line) => line.endsWith('QuorumLost'));
    t.same(lost, isThirdAway ? ['11 cluster QuorumLost', '100 cluster QuorumLost'] : []);
  }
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

/** n1 dies with `db`, and the quorum is gone for ten minutes. Returns the times that n2 tells, in s after n1's death. */
function lostWithQuorum(before?: (lab: DataCluster) => void, after?: (lab: DataCluster) => void) {
  const lab = new DataCluster({ failover: 'restart', maxLossSeconds: 60 });
  const { witness, tick } = witnessOf(lab, 2);
  const diedMs = lab.wallMs;
  before?.(lab);
  tick(200, true);
  witness.stream(1, false);
  tick(200, false);
  lab.wallMs += 600_000;
  const report = tick(800, true);
  if (report) lab.must(lab.apply(report));
  after?.(lab);
  const { restarting } = lab.state.host(1) ?? {};
  if (restarting)
    lab.must(lab.apply({ type: 'hostRestartOver', hostId: 1, index: restarting.index, cause: 'overdue' }));
  lab.wallMs += 4_000;
  lab.lose();
  const { sinceMs = 0 } = situationOfVm(lab.state, lab.db, { name: 'n2', leaderId: 2, wallMs: lab.wallMs }) ?? {};
  const failover = { type: 'vmUseReplica', name: 'db', snapshot: lab.all('replica').at(-1)?.id ?? '' } as const;
  const needsConsent = !lab.apply(failover).ok;
  lab.must(lab.apply({ ...failover, acceptLoss: true }));
  const secondsOf = (atMs = 0) => Math.round((atMs - diedMs) / 1000);
  const warned = (wanted: string) =>
    secondsOf(warningsOf(lab.state, lab.wallMs).find(({ code }) => code === wanted)?.sinceMs);
  return {
    began: secondsOf(sinceMs),
    warned: warned('HostUnreachable'),
    lostUntil: warned('WritesLost'),
    needsConsent,
  };
}

t.test('a host that was lost with the quorum is down since then, and so are its writes', async (t) => {
  t.same(lostWithQuorum(), { began: 0, warned: 0, lostUntil: 6, needsConsent: true });
  const longLease = (lab: DataCluster) =>
    lab.must(lab.apply({ type: 'hostRestarting', hostId: 1, bootId: 'b', cause: 'quorum' }));
  t.has(lostWithQuorum(longLease), { began: 0, lostUntil: 604 }, 'its guest may have run on a longer lease');
  const later = (lab: DataCluster) => {
    lab.wallMs += 20_000;
  };
  t.has(lostWithQuorum(undefined, later), { began: 624, lostUntil: 624 }, 'it came back just after the quorum');
});

t.test('a freeze that a reboot has ended is told once, although its note stays', async (t) => {
  const lab = new DataCluster();
  const fromMs = lab.wallMs + 5_000;
  const formerFreezes = [
    { name: 'db', fromMs },
    { name: 'db', fromMs: lab.db.createdAtMs - 1 },
    { name: 'No VM', fromMs },
  ];
  lab.wallMs += 60_000;
  const told = ['a', 'b', 'c'].map((id) => {
    const witness = new Witness({
      hostId: 1,
      bootId: id,
      machineBootId: id,
      formerFreezes,
      electionTicks: 10,
      tickMs: 50,
    });
    const report = witness.tick({
      state: lab.state,
      bootMs: 9,
      wallMs: lab.wallMs,
      term: 1,
      hasQuorum: true,
      isCurrent: true,
    });
    if (report) lab.must(lab.apply(report));
    return [...lab.state.events()].flatMap(({ reason, atMs }) => (reason === 'Frozen' ? atMs : []));
  });
  t.same(told, [[], [fromMs], [fromMs]]);
});
