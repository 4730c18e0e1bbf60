import t from 'tap';
import { planMoves } from '../../control/moves.ts';
import { Backoff } from '../../host/vm/backoff.ts';
import { targetStep } from '../../host/vm/live.ts';
import { relocate } from '../../scheduler/relocation.ts';
import { isDue } from '../backup/due.ts';
import type { Command } from '../command.ts';
import { sampleSpec } from '../sample.ts';
import { said } from '../snapshot/test-cluster.ts';
import { bootStateOn } from './boot-state.ts';
import { liveObstacle } from './obstacles.ts';
import { moveMode } from './stream.ts';
import { LARGE, LiveCluster, RUNNER, SMALL } from './test-live.ts';

t.test('one entry hands over the VM and its volumes, even disposable ones', async (t) => {
  const lab = new LiveCluster({ disposable: true });
  const uid = lab.uid();
  const of = lab.stream();
  lab.apply({ type: 'vmHandedOver', ...of, hostId: 3, pid: 9 });
  lab.apply({ type: 'vmMoveStreaming', ...of, hostId: 3, failure: 'no' });
  t.equal(lab.move?.step, 'stream', 'a third host has no say');
  lab.apply({ type: 'vmHandedOver', ...of, pid: 9 });
  lab.apply({ type: 'vmMoveStreaming', ...of, hostId: 1, failure: 'too late' });
  t.has(lab.db, {
    assignment: { hostId: 2, epoch: of.index },
    moveFailure: undefined,
    status: { phase: 'running', pid: 9 },
  });
  t.has(lab.db.volumes, [{ uid, writer: of.index, place: { hostId: 2 }, former: { hostId: 1 } }]);
  lab.apply({ type: 'vmArrived', ...of, pauseMs: 80 });
  t.same(lab.db.arrival, { epoch: of.index, state: 'resumed', pauseMs: 80 });
});

t.test('whatever ends the move first makes the hand-over void', async (t) => {
  const others = (['vmMigrateCancel', 'vmRestart', 'vmDelete'] as const).map((type): Command => ({ type, name: 'db' }));
  for (const command of [...others, { type: 'vmSetPower', name: 'db', power: 'stopped' } as const]) {
    const lab = new LiveCluster();
    const of = lab.stream();
    lab.must(lab.apply(command));
    lab.apply({ type: 'vmHandedOver', ...of, pid: 9 });
    t.same([lab.move, lab.db.assignment?.hostId], [undefined, 1], command.type);
  }
});

t.test('a rename waits for the live migration of a VM that starts after the renamed one', async (t) => {
  const lab = new LiveCluster();
  lab.create('dns');
  lab.must(
    lab.apply({ type: 'vmUpdate', name: 'db', spec: sampleSpec({ ...lab.db.spec, after: ['dns'] }), rebuild: false }),
  );
  lab.status({ observedGeneration: lab.db.generation });
  lab.stream();
  t.match(said(lab.apply({ type: 'vmRename', name: 'dns', to: 'names' })), /db starts after it, and is on its way/);
  t.equal(lab.move?.step, 'stream');
});

t.test('a lost target leaves its reason, and a drain still migrates live', async (t) => {
  const lab = new LiveCluster();
  const { name, uid, index } = lab.stream();
  lab.apply({ type: 'vmMoveCancel', name, uid, index, reason: 'n2 is not reachable' });
  t.match(lab.db.moveFailure?.message, 'n2 is not reachable');
  const source = lab.state.host(1);
  t.same(source && moveMode(lab.state, lab.db, [source, lab.state.host(3)], { cause: 'drain' }), { live: {} });
});

t.test('a stream and a snapshot exclude each other', async (t) => {
  const lab = new LiveCluster();
  lab.must(lab.apply({ type: 'vmSnapshot', name: 'db' }));
  const of = lab.stream();
  t.equal(lab.move?.step, 'prepare');
  lab.settle();
  lab.apply({ type: 'vmMoveBuilt', ...of, runner: RUNNER });
  t.match(said(lab.apply({ type: 'vmSnapshot', name: 'db' })), 'is migrating to n2');
});

t.test('an obstacle makes a migration offline, and --live refuses it', async (t) => {
  const lab = new LiveCluster();
  lab.processor(2, SMALL);
  t.match(
    said(lab.migrate({ way: 'live' })),
    'cannot migrate live, because it has booted on the CPU GenuineIntel-6-143, which n2 lacks',
  );
  t.has(relocate(lab.state, lab.db, 'drain'), { host: { name: 'n3' } });
  lab.stream({ way: 'live', targetId: 3 }, '/nix/store/other');
  t.match([lab.move === undefined, lab.db.moveFailure?.message], [true, 'n3 could not get the build']);
  lab.stream({ targetId: 3 }, '/nix/store/other');
  t.match(lab.move, { step: 'prepare', whyCold: 'n3 could not get the build' });
  t.match(said(lab.migrate({ way: 'live', targetId: 3 })), 'moves to n3 already');
});

t.test('what is under way on the source is an obstacle', async (t) => {
  const lab = new LiveCluster();
  const { db } = lab;
  t.equal(liveObstacle(lab.state, db), undefined);
  t.match(liveObstacle(lab.state, { ...db, status: { ...db.status, reason: 'ChangingCdrom' } }), 'CD-ROM');
  t.match(liveObstacle(lab.state, { ...db, status: { ...db.status, currentRunner: 'next' } }), 'a disk was added');
  t.match(
    liveObstacle(lab.state, { ...db, volumes: db.volumes?.map((one) => ({ ...one, growing: true })) }),
    'is growing',
  );
  t.match(liveObstacle(lab.state, { ...db, restarts: 1 }), 'restarted');
});

t.test('a drain tries live once, and then cold', async (t) => {
  const lab = new LiveCluster();
  lab.apply({ type: 'hostDrain', name: 'n1', mode: 'drain', parallel: 1 });
  lab.apply({ type: 'vmMoveStreaming', ...lab.stream({ cause: 'drain' }), failure: 'it broke' });
  for (const one of planMoves(lab.state, { selfId: 1, wallMs: lab.wallMs, inFlight: new Set() })) {
    if (one.type === 'command') lab.apply(one.command);
  }
  t.match(lab.move, { step: 'prepare', whyCold: 'it broke' });
});

t.test('a guest boots on what its possible hosts share', async (t) => {
  const lab = new LiveCluster();
  lab.processor(2, { id: 'AuthenticAMD-25-1', models: ['EPYC-v1'] });
  lab.processor(3, { id: 'GenuineIntel-6-122', models: ['Nehalem-v1'] });
  t.same(bootStateOn(lab.state, lab.db, LARGE), { processor: LARGE.id });
  lab.processor(3, SMALL);
  t.same(bootStateOn(lab.state, lab.db, LARGE), { processor: LARGE.id, cpu: 'Haswell-v4', flags: ['ssbd'] });
  const pinned = { ...lab.db, spec: { ...lab.db.spec, placement: { requireLabels: {}, host: 'n1' } } };
  t.same(bootStateOn(lab.state, pinned, LARGE), { processor: LARGE.id });
});

t.test('a target starts one receiver, when its volumes are at rest', async (t) => {
  const lab = new LiveCluster();
  const { index, uid } = lab.stream();
  const found = { name: 'db', ready: false, managed: { uid, epoch: index, builtGeneration: 1, restarts: 0 } };
  const step = (isBusy: boolean, more = {}) => {
    const volumes = { observed: null, copies: new Map(), failure: () => undefined, isBusy: () => isBusy };
    const clocks = { nowMs: 0, bootMs: 0, wallMs: 0, lease: { nowMs: 0, untilMs: 0, problem: null } };
    const turn = { ...clocks, state: lab.state, hostId: 2, backoff: new Backoff(), networks: new Map(), volumes };
    return lab.move && targetStep(turn, lab.db, lab.move, { ...found, ...more });
  };
  t.same(step(true), {});
  t.has(step(false), { action: { type: 'start', vm: { epoch: index }, incoming: { sourceId: 1 } } });
  const afterPowerCut = step(false, { transfer: { move: index, side: 'receiver', phase: 'broken' } });
  t.has(afterPowerCut, { action: undefined, report: { type: 'vmMoveStreaming' } });
});

t.test('a drain waits a minute for a VM that can soon migrate live', async (t) => {
  const lab = new LiveCluster();
  lab.status({ reason: 'ChangingCdrom' });
  lab.apply({ type: 'hostDrain', name: 'n1', mode: 'drain', parallel: 1 });
  const after = (ms: number) => planMoves(lab.state, { selfId: 1, wallMs: lab.wallMs + ms, inFlight: new Set() });
  t.same(after(0), []);
  t.has(after(60_000), [{ command: { type: 'vmMove' } }]);
});

t.test('a slow move gives way to an evacuation, and not to another bandwidth', async (t) => {
  const lab = new LiveCluster();
  lab.stream({ mibPerSecond: 1 });
  t.match(said(lab.migrate({ mibPerSecond: 500 })), 'with another bandwidth');
  lab.apply({ type: 'hostDrain', name: 'n1', mode: 'evacuate', parallel: 1 });
  t.equal(lab.move, undefined);
});

t.test('a scheduled backup waits for the arrival', async (t) => {
  const lab = new LiveCluster();
  const settings = { target: 'vault', select: {}, at: ['02:00'], timeZone: 'UTC', keep: { last: 1 } };
  const schedule = { kind: 'backupschedule', name: 'nightly', settings, createdAtMs: 0, modifiedIndex: 1 } as const;
  const due = () => isDue(lab.state, schedule, lab.db, lab.wallMs + 1e6, lab.wallMs + 1e6);
  const of = lab.stream();
  t.equal(due(), false);
  lab.apply({ type: 'vmHandedOver', ...of, pid: 9 });
  t.equal(due(), false);
  lab.apply({ type: 'vmArrived', ...of });
  t.equal(due(), true);
});

t.test('nothing changes the name or the build of a guest that has not gone on yet', async (t) => {
  const lab = new LiveCluster();
  lab.apply({ type: 'vmHandedOver', ...lab.stream(), pid: 9 });
  t.match(said(lab.apply({ type: 'vmRename', name: 'db', to: 'other' })), 'is arriving');
  t.notOk(lab.apply({ type: 'vmUpdate', name: 'db', spec: lab.db.spec, rebuild: true }).ok);
});
