/** The first content of mirrors, and their snapshots. */
import t from 'tap';
import { openingToRead } from '../../host/mirrors/content-step.ts';
import { mirrorBlocker } from '../../host/mirrors/start-blocker.ts';
import { canTakeOver, type MirrorEngine } from '../../model/mirror/mirror.ts';
import { inPlaceProblem } from '../backup/in-place.ts';
import { sampleFacts } from '../sample.ts';
import { canBeTaken } from '../snapshot/keeping.ts';
import { said } from '../snapshot/test-cluster.ts';
import { MirrorLab, there } from './test-cluster.ts';

const CLIENT = '192.0.2.1:0/1';
const SAVED = { name: 'data', sizeMib: 300, fsType: 'ext4' } as const;

function factsOf(backend: MirrorEngine) {
  return { name: 'default', sizeMib: 1000, can: { backend, snapshots: 'copy', changes: false } as const };
}

/** The VM `db` on n1, with a mirror that it has opened. */
function running(engine: MirrorEngine): MirrorLab {
  const lab = new MirrorLab([2000, 2000, 1900], engine);
  for (const { id: hostId, addresses, settings } of [...lab.state.hosts()])
    lab.apply({ type: 'hostReport', hostId, addresses, settings, facts: sampleFacts({ pools: [factsOf(engine)] }) });
  lab.running({ failover: 'restart' });
  lab.apply({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  return lab;
}

function restoreInPlace(lab: MirrorLab, volumes: { name: string; sizeMib: number; fsType: 'ext4' }[]) {
  const of = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
  return said(lab.apply({ type: 'backupRestoreInPlace', name: 'db', on: 1, of, atMs: 5, volumes, start: true }));
}

/** Applies the commands of a host that finds a mirror in Ceph so. Returns its other steps. */
function turn(lab: MirrorLab, name: string, found?: { epoch: number; isFormatted: boolean }) {
  const { actions, commands } = lab.steps(1, found ? [{ name, isOpen: true, client: CLIENT, ...found }] : []);
  for (const command of commands) lab.apply(command);
  return actions.filter(({ mirror }) => mirror.name === name);
}

await t.test(
  'a restore in place fills a new mirror, which no other host may take over until it is whole',
  async (t) => {
    const lab = running('rbd');
    t.equal(restoreInPlace(lab, [SAVED]), 'ok');
    const fresh = () => there([...lab.state.table('volume').all()][0]);
    turn(lab, '');
    const { name } = there(fresh().mirror);
    t.match(turn(lab, name), [{ type: 'open', epoch: 0, isNew: true }]);
    for (let round = 0; round < 2; round++) t.same(turn(lab, name, { epoch: 0, isFormatted: false }), []);
    t.notOk(canTakeOver(fresh(), there(lab.state.host(2))));
    t.match(said(lab.apply({ type: 'volumeMove', uid: fresh().uid, host: 'n2' })), /is being restored/);
    turn(lab, name, { epoch: 0, isFormatted: true });
    t.ok(canTakeOver(fresh(), there(lab.state.host(2))));
    t.match(turn(lab, name, { epoch: 0, isFormatted: true }), [{ type: 'close' }]);
  },
);

await t.test('a host that has lost an unfinished mirror begins another, so its late report is void', async (t) => {
  const lab = new MirrorLab(undefined, 'rbd');
  lab.paired();
  const { name } = lab.mirror();
  const found = { epoch: lab.which().epoch, isFormatted: false };
  t.same(turn(lab, name, found), [], 'nothing is written before the log knows');
  t.match(turn(lab, name, found), [{ type: 'format' }]);
  t.same(turn(lab, name), [], 'the lost one is not opened again');
  turn(lab, name);
  lab.apply({ type: 'mirrorContent', hostId: 1, name, stage: 'whole' });
  t.not(lab.mirror().name, name);
  t.equal(lab.volumes()[0]?.created, false);
});

await t.test('new volumes get the peer of those that stay, and a restore without a peer is refused', async (t) => {
  const lab = running('drbd');
  const problem = (...volumes: (typeof SAVED)[]) =>
    inPlaceProblem(lab.state, there(lab.state.vm('db')), volumes, there(lab.state.host(1)));
  lab.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.equal(problem(SAVED), undefined, 'the peer of a replaced volume is not needed');
  lab.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  t.match(problem(SAVED), /a second host must be up/);
  lab.apply({ type: 'hostReachable', hostId: 3, reachable: true });
  t.equal(restoreInPlace(lab, [SAVED, { name: 'log', sizeMib: 10, fsType: 'ext4' }]), 'ok');
  const fresh = () => [...lab.state.table('volume').all()];
  for (const { uid } of fresh()) {
    lab.apply({ type: 'mirrorPair', hostId: 1, volume: uid });
    lab.apply({ type: 'hostReachable', hostId: 2, reachable: true });
  }
  t.same(
    fresh().map(({ mirror }) => mirror?.peer?.host),
    ['n3', 'n3'],
  );
});

await t.test('a restore in place keeps the size of a volume whose backup has the whole DRBD device', async (t) => {
  for (const [engine, savedMib, sizeMib] of [
    ['drbd', 302, 300],
    ['drbd', 303, 303],
    ['rbd', 302, 302],
  ] as const) {
    const lab = running(engine);
    t.equal(restoreInPlace(lab, [{ ...SAVED, sizeMib: savedMib }]), 'ok');
    t.equal([...lab.state.table('volume').all()][0]?.sizeMib, sizeMib, `${savedMib} MiB on ${engine}`);
  }
});

await t.test('a snapshot has the whole DRBD device, and a clone waits for it on a mirror of its own', async (t) => {
  const lab = running('drbd');
  t.equal(said(lab.apply({ type: 'vmClone', name: 'db', to: 'twin', uid: 'twin', power: 'running' })), 'ok');
  t.equal([...lab.state.table('snapshot').all()][0]?.parts[0]?.sizeMib, 302);
  turn(lab, '');
  t.not(lab.mirror('twin').name, lab.mirror().name);
  t.equal(mirrorBlocker(lab.state, there(lab.state.vm('twin')), 1, new Map())?.reason, 'RestoringVolumes');
  const changes = { snapshotSeconds: 60 };
  t.match(said(lab.apply({ type: 'volumeSet', uid: there(lab.volumes()[0]).uid, changes })), /schedule backups/);
});

await t.test('a snapshot is read only from a recorded opening, and fails if its mirror was away', async (t) => {
  const lab = running('rbd');
  lab.apply({ type: 'vmSnapshot', name: 'db' });
  const snapshot = there([...lab.state.table('snapshot').all()][0]);
  const { name } = lab.mirror();
  const found = { epoch: lab.which().epoch, isFormatted: true };
  const observed = new Map([[name, { name, pool: 'default', isOpen: true, client: CLIENT, ...found }]]);
  t.equal(openingToRead(lab.state, name, 1, observed), undefined);
  turn(lab, name, found);
  t.same(openingToRead(lab.state, name, 1, observed), { name, epoch: found.epoch });
  for (const hostId of [2, 1]) {
    lab.apply({ type: 'vmFailover', ...lab.which(), term: 1 });
    lab.assign('db', hostId);
  }
  t.equal(lab.volumes()[0]?.place?.hostId, 1);
  t.notOk(canBeTaken(lab.state, snapshot));
});

await t.test('a volume without an assignment is opened for the time of its snapshot', async (t) => {
  const lab = running('rbd');
  const { name } = lab.mirror();
  const found = { epoch: lab.which().epoch, isFormatted: true };
  turn(lab, name, found);
  lab.apply({ type: 'vmSetPower', name: 'db', power: 'stopped' });
  lab.apply({ type: 'vmFailover', ...lab.which(), term: 1 });
  t.match(turn(lab, name, found), [{ type: 'close' }]);
  t.equal(said(lab.apply({ type: 'vmSnapshot', name: 'db' })), 'ok');
  t.match(turn(lab, name), [{ type: 'open', epoch: found.epoch, isNew: false, formerClients: [CLIENT] }]);
  t.same(turn(lab, name, found), []);
  const { id } = there([...lab.state.table('snapshot').all()][0]);
  lab.apply({ type: 'snapshotTaken', hostId: 1, id, moment: { atMs: 1, consistency: 'stopped' } });
  t.match(turn(lab, name, found), [{ type: 'close' }]);
});
