/** A live migration of a VM on a mirror, in the log and on both hosts. */
import t from 'tap';
import { clientOf, MirrorLab, there } from '../../machine/mirror/test-cluster.ts';
import { RUNNER } from '../../machine/move/test-live.ts';
import type { MirrorEngine } from '../../model/mirror/mirror.ts';
import { moveOf } from '../../model/move/move.ts';
import type { ObservedDrbd } from '../../ports/mirrors.ts';

/** `db` streams from n1 to n2. */
function streaming(engine: MirrorEngine) {
  const lab = new MirrorLab(undefined, engine);
  lab.movable();
  const { name, uid, epoch } = lab.which();
  const db = () => there(lab.state.vm(name));
  const opens = (hostId: number, epoch: number) => lab.opened(hostId, epoch);
  lab.apply({ type: 'vmMove', name, uid, epoch, cause: 'migrate', targetId: 2, way: 'live' });
  const ofMove = { name, uid, hostId: 2, index: there(moveOf(db())).index };
  lab.apply({ type: 'vmMoveBuilt', ...ofMove, runner: RUNNER });
  const found = (hostId: number, epoch: number, isOpen: boolean, more: Partial<ObservedDrbd> = {}) => {
    const down = { name: lab.mirror().name, epoch, isOpen, isFormatted: true };
    if (engine === 'rbd') return [{ ...down, client: clientOf(hostId) }];
    const { setup } = there(lab.steps(hostId, [down]).actions.find((action) => action.type === 'setUp'));
    return [{ ...down, drbd: { setup, disk: 'good', link: 'equal', ...more } as const }];
  };
  const handOver = () => lab.apply({ type: 'vmHandedOver', ...ofMove, pid: 9 });
  return { lab, db, epoch, move: ofMove.index, opens, found, handOver };
}

const TWO = { allowsSecond: true, isPeerOpen: true } as const;

await t.test('one entry changes the host, the place and the opening that may write', async (t) => {
  const { lab, db, epoch, move, opens, found, handOver } = streaming('drbd');
  t.match(lab.steps(2, found(2, 0, false)).actions, [{ type: 'open', epoch: move, isSecond: true }]);
  t.same(lab.steps(2, found(2, 0, false, { link: 'searching' })).actions, [], 'not without a link');
  t.notOk(opens(3, move).ok, 'and no other host');
  opens(2, move);
  t.same(lab.mirror().opened, { epoch });
  t.same(lab.steps(1, found(1, epoch, true, TWO)).actions, []);
  handOver();
  t.same([db().assignment, lab.mirror().opened], [{ hostId: 2, epoch: move }, { epoch: move }]);
  t.has(lab.volumes()[0], { place: { hostId: 2 }, writer: move, mirror: { peer: { hostId: 1, inSync: true } } });
  t.equal(lab.volumes()[0]?.former, undefined, 'the source deletes nothing');
  t.match(lab.steps(1, found(1, epoch, true, TWO)).actions, [{ type: 'close' }]);
  t.same(lab.steps(2, found(2, move, true, TWO)).actions, []);
  t.match(lab.steps(2, found(2, move, true, { allowsSecond: true })).actions, [{ type: 'forbidSecond' }]);
});

await t.test('nothing is handed over to a host without an opening, or to one that has fallen behind', async (t) => {
  const closed = streaming('drbd');
  closed.handOver();
  t.match(closed.db().moveFailure?.message, 'n2 has not opened its volume data');
  const { lab, db, move, opens, found } = streaming('drbd');
  opens(2, move);
  lab.apply({ type: 'mirrorBehind', hostId: 1, name: lab.mirror().name, ask: 'a' });
  t.match(db().moveFailure?.message, 'its volume data on n2 is out of date');
  t.match(lab.steps(2, found(2, move, true, TWO)).actions, [{ type: 'close' }]);
});

await t.test('a target that cannot open the mirror gives the move up', async (t) => {
  const { lab, found } = streaming('drbd');
  t.match(lab.steps(2, found(2, 0, false), undefined, 3).commands[0], {
    type: 'vmMoveStreaming',
    failure: /cannot open/,
  });
});

await t.test('an owner without a good image says so, and its guest does not wait to migrate live', async (t) => {
  const { lab, db, epoch, found } = streaming('drbd');
  const reports = (more: Partial<ObservedDrbd>) => lab.steps(1, found(1, epoch, true, more)).commands;
  t.match(reports({ disk: 'partial', link: 'unequal' })[0], { type: 'mirrorReport', problem: /being filled from n2/ });
  t.same(reports({}), []);
  for (const command of lab.steps(2, found(2, 0, false, { link: 'unequal' })).commands) lab.apply(command);
  t.equal(moveOf(db()), undefined);
  t.match(db().moveFailure?.message, 'its volume data on n1 is not up to date');
});

await t.test('an owner does not stay connected to a second primary that nobody demotes', async (t) => {
  const lost = streaming('drbd');
  lost.opens(2, lost.move);
  lost.handOver();
  lost.lab.apply({ type: 'hostReachable', hostId: 1, reachable: false });
  t.match(lost.lab.steps(2, lost.found(2, lost.move, true, TWO)).actions, [{ type: 'disconnect' }]);

  const { lab, move, found } = streaming('drbd');
  lab.apply({ type: 'vmFailover', ...lab.which(), term: 1 });
  lab.assign('db', 2);
  t.match(
    lab.steps(2, found(2, move, true, TWO)).actions,
    [{ type: 'disconnect' }],
    'nor after a failover to the target',
  );
});

await t.test("Ceph: the source's client is shut out after the hand-over, and not before", async (t) => {
  const { lab, move, opens, found, handOver } = streaming('rbd');
  t.same(
    lab.steps(2).actions.map((one) => one.type === 'open' && one.formerClients),
    [[]],
  );
  opens(2, move);
  handOver();
  t.match(lab.steps(2, found(2, move, true)).actions, [{ type: 'shutOut', client: clientOf(1) }]);
  t.same(
    lab.steps(
      2,
      found(2, move, true).map((one) => ({ ...one, shutOut: clientOf(1) })),
    ).actions,
    [],
  );
  lab.apply({ type: 'vmFailover', ...lab.which(), term: 1 });
  t.same(lab.steps(2, found(2, move, true)).actions, [], 'its frozen guest may still go on');
  lab.assign('db', 3);
  t.match(lab.steps(3).actions, [{ type: 'open', formerClients: [clientOf(2), clientOf(1)] }]);
});
