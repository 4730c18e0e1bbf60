/** A mirror grows, or gets another peer. */
import t from 'tap';
import type { CommandResult } from '../../machine/command-result.ts';
import { MirrorLab, there } from '../../machine/mirror/test-cluster.ts';
import { drbdImageMib } from '../../model/mirror/mirror.ts';
import type { ObservedDrbd } from '../../ports/mirrors.ts';

const said = (result: CommandResult) => (result.ok ? 'accepted' : result.error.message);

/** `db` has its mirror of 300 MiB open on n1, and n2 is in sync. */
function opened() {
  const lab = new MirrorLab();
  const uid = lab.running();
  const { name, revision } = lab.mirror();
  const { epoch } = lab.which();
  lab.apply({ type: 'mirrorOpened', hostId: 1, name, epoch, revision });
  const down = { name, epoch, isOpen: false, isFormatted: true };
  const setups = [1, 2].map((id) => there(lab.steps(id, [down]).actions.find((one) => one.type === 'setUp')).setup);
  const steps = (hostId: number, drbd: Partial<ObservedDrbd> = {}, sizeMib = 300) => {
    const usual = {
      setup: there(setups[hostId - 1]),
      disk: 'good',
      link: 'equal',
      imageMib: drbdImageMib(300),
    } as const;
    const { actions, commands } = lab.steps(hostId, [
      { ...down, isOpen: hostId === 1, sizeMib, drbd: { ...usual, ...drbd } },
    ]);
    return [...actions, ...commands].map(({ type }) => type).filter((type) => type !== 'mirrorReport');
  };
  return { lab, uid, name, steps };
}

await t.test('both images grow, then the device, and the guest hears of it before the log', async (t) => {
  const { lab, uid, steps } = opened();
  t.equal(said(lab.apply({ type: 'volumeGrow', uid, sizeMib: 400 })), 'accepted');
  const large = { imageMib: drbdImageMib(400) };
  t.same([steps(1), steps(2)], [['enlarge'], ['enlarge']]);
  t.same([steps(1, large), steps(2, large)], [['grow'], []]);
  t.same(steps(1, large, 400), ['announce']);
  lab.growth = { shownMib: 400 };
  t.same(steps(1, large, 400), ['volumeGrown']);
});

await t.test('growth needs a peer that is in sync and has room, and tells when it loses that', async (t) => {
  const { lab, uid, name, steps } = opened();
  t.match(said(lab.apply({ type: 'volumeGrow', uid, sizeMib: 100_000 })), /its peer n2 has .* free/);
  lab.apply({ type: 'volumeGrow', uid, sizeMib: 400 });
  lab.apply({ type: 'mirrorBehind', hostId: 1, name });
  t.same(steps(1, { link: 'searching', imageMib: drbdImageMib(400) }), ['volumeGrown']);
  t.match(said(lab.apply({ type: 'volumeGrow', uid, sizeMib: 500 })), 'its image on n2 is out of date');
});

await t.test('the copy of the new space is no problem of its growth', async (t) => {
  const { lab, uid, name, steps } = opened();
  const large = { imageMib: drbdImageMib(400) };
  lab.apply({ type: 'volumeGrow', uid, sizeMib: 400 });
  lab.growth = { begunMib: 400 };
  lab.apply({ type: 'mirrorBehind', hostId: 1, name });
  t.same(steps(1, { ...large, link: 'unequal' }, 302), []);
  t.same(steps(1, { ...large, link: 'searching' }, 302), ['volumeGrown'], 'but a lost connection is');
});

await t.test(
  'the owner changes its peer only with a good image, and the former peer keeps its own until then',
  async (t) => {
    const { lab, uid, name, steps } = opened();
    const replace = (host?: string) => said(lab.apply({ type: 'volumeReplacePeer', uid, host }));
    t.match(replace('n1'), 'n1 has its primary image');
    t.match(replace('n9'), 'n9 does not exist');
    replace();
    t.equal(lab.mirror().nextPeer, 3);
    replace('n2');
    t.equal(lab.mirror().nextPeer, undefined, 'naming the present peer takes the wish back');
    replace('n3');
    t.notOk(steps(1, { disk: 'partial', link: 'unequal' }).includes('mirrorPair'));
    t.same(steps(1), ['mirrorPair']);
    lab.apply({ type: 'mirrorPair', hostId: 1, volume: uid });
    t.has(lab.volumes()[0]?.mirror, { peer: { host: 'n3', inSync: false } });
    t.same([steps(1), steps(2)], [['setUp'], []]);
    lab.apply({ type: 'mirrorInSync', hostId: 1, name, revision: lab.mirror().revision });
    t.same(steps(2), ['remove']);

    replace('n2');
    t.match(said(lab.apply({ type: 'mirrorPair', hostId: 1, volume: uid })), 'n2 has yet to delete its old image');
    lab.apply({ type: 'mirrorRemoved', hostId: 2, name });
    lab.apply({ type: 'mirrorPair', hostId: 1, volume: uid });
    t.same([lab.volumes()[0]?.mirror?.peer?.host, lab.mirror().formerPeers], ['n2', [3]]);
  },
);
