/** What a host does about mirrors after another one, or a disk, was away. */
import t from 'tap';
import { MirrorLab, there } from '../../machine/mirror/test-cluster.ts';
import { mirrorName } from '../../model/mirror/mirror.ts';
import type { ObservedDrbd } from '../../ports/mirrors.ts';
import { mirrorBlocker } from './start-blocker.ts';

/** A VM that has opened its mirror on n1, and has failed over to n2. */
function takenOver() {
  const lab = new MirrorLab();
  const uid = lab.running({ failover: 'restart' });
  const { name, revision } = lab.mirror();
  const { epoch: first } = lab.which();
  lab.apply({ type: 'mirrorOpened', hostId: 1, name, epoch: first, revision });
  lab.apply({ type: 'vmFailover', ...lab.which(), term: 1 });
  lab.assign('db', 2);
  const found = (hostId: number, epoch: number, more: Partial<ObservedDrbd> = {}) => {
    const down = { name, epoch, isOpen: false, isFormatted: true };
    const { setup } = there(lab.steps(hostId, [down]).actions.find((action) => action.type === 'setUp'));
    return [{ ...down, drbd: { setup, disk: 'good', link: 'equal', ...more } as const }];
  };
  return { lab, uid, first, second: lab.which().epoch, found };
}

await t.test('a new owner drops the connection to a former one that stays primary', async (t) => {
  const { lab, second, found } = takenOver();
  const next = (failures: number, drbd: Partial<ObservedDrbd>) =>
    lab.steps(2, found(2, second, drbd), undefined, failures).actions.map(({ type }) => type);
  t.same(next(3, { isPeerOpen: true }), ['disconnect']);
  t.same(next(1, { isPeerOpen: true }), ['open'], 'a move keeps the connection');
  t.same(next(3, {}), ['open'], 'so does any other failure');
  t.same(next(3, { isPeerOpen: true, disk: 'partial', link: 'unequal' }), [], 'and an image that needs its peer');
});

await t.test('a device that stays in use is a problem, but not while its process ends', async (t) => {
  const { lab, first, found } = takenOver();
  const open = found(1, first).map((one) => ({ ...one, isOpen: true }));
  t.match(lab.steps(1, open, undefined, 3), { actions: [{ type: 'close' }], commands: { length: 0 } });
  t.match(lab.steps(1, open, undefined, 6).commands, [{ type: 'mirrorReport', problem: 'it failed' }]);
});

await t.test('an image that the peer has filled gets the stamp of the lost one', async (t) => {
  const { lab, first, found } = takenOver();
  t.match(lab.steps(1, found(1, 0)).actions, [{ type: 'stamp', epoch: first }]);
  t.same(lab.steps(1, found(1, 0, { link: 'searching' })).actions, []);
  t.same(lab.steps(1, found(1, first)).actions, []);
});

await t.test('a promotion that waits when its volume is deleted is refused', async (t) => {
  const { lab, uid, second, found } = takenOver();
  const which = lab.which();
  const waiting = found(2, second, { link: 'searching', ask: 'a' });
  lab.apply({ type: 'vmDelete', name: 'db' });
  lab.apply({ type: 'vmRemoved', ...which });
  lab.apply({ type: 'volumeRemoved', hostId: 2, uid });
  t.match(lab.steps(2, waiting).actions, [{ type: 'answer', ask: 'a', isGranted: false }, { type: 'remove' }]);
});

await t.test('a host unmaps an image that its cluster has deleted, and no other', async (t) => {
  const actions = (lab: MirrorLab, index: number, cluster = there(lab.state.cluster).id) =>
    lab.steps(1, [{ name: mirrorName(cluster, index), epoch: 1, isOpen: true, isFormatted: true }]).actions;
  const lab = new MirrorLab(undefined, 'rbd');
  t.match(actions(lab, 2), [{ type: 'close', isTakenOver: false }]);
  t.same(actions(lab, 2, '98765432'), []);
  t.same(actions(lab, lab.state.index + 1), []);
  t.same(actions(new MirrorLab(), 2), []);
});

for (const engine of ['drbd', 'rbd'] as const) {
  await t.test(`${engine}: others delete a mirror whose owner is removed before it has done so`, async (t) => {
    for (const keepVolumes of [false, true]) {
      const lab = new MirrorLab(undefined, engine);
      lab.running();
      lab.apply({ type: 'vmDelete', name: 'db', keepVolumes });
      lab.remove(1);
      t.equal(
        lab.steps(2).actions.some(({ type }) => type === 'remove'),
        !keepVolumes,
      );
    }
  });
}

await t.test('a deleted volume that had no mirror yet goes with its removed host', async (t) => {
  const lab = new MirrorLab();
  lab.create('db', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 300 }] } });
  lab.assign('db', 1);
  lab.apply({ type: 'vmDelete', name: 'db' });
  lab.remove(1);
  t.equal(lab.state.table('volume').size, 0);
});

await t.test('an image that has lost writes is attached again only after its guest has ended', async (t) => {
  const { lab, second, found } = takenOver();
  lab.opened(2, second);
  const failed = { disk: 'failed', link: 'unequal' } as const;
  const open = (drbd: Partial<ObservedDrbd>) =>
    found(2, second, drbd).map((one) => ({ ...one, pool: 'default', isOpen: true }));
  const lossy = open({ ...failed, hasLostWrites: true });
  t.match(lab.steps(2, lossy), {
    actions: [{ type: 'close' }],
    commands: [{ problem: /n3xctl vm stop db --force/ }],
  });
  const blockerOf = (mirrors: typeof lossy) =>
    mirrorBlocker(lab.state, there(lab.state.vm('db')), 2, new Map(mirrors.map((one) => [one.name, one])));
  t.equal(blockerOf(lossy)?.reason, 'WaitsForMirror');
  t.equal(blockerOf(open(failed)), undefined, "a guest may use the peer's image");
  t.match(lab.steps(2, open(failed)).actions, [{ type: 'setUp' }]);
});

await t.test('a connection that does not get to its resynchronisation is made again', async (t) => {
  const { lab, first, found } = takenOver();
  t.match(lab.steps(1, found(1, first, { link: 'unequal', isStuck: true })).actions, [{ type: 'disconnect' }]);
});
