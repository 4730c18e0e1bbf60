/** The comparison of both images, from the owner's steps to the log and its warnings. */
import t from 'tap';
import { MirrorLab, there } from '../../machine/mirror/test-cluster.ts';
import { warningsOf } from '../../machine/warning/warnings.ts';
import { COMPARE_MS } from '../../model/mirror/mirror.ts';
import type { MirrorAction, ObservedDrbd } from '../../ports/mirrors.ts';
import { ComparedPart } from './comparison.ts';

/** A VM whose mirror of 300 MiB is open on n1. */
function opened() {
  const lab = new MirrorLab();
  lab.running();
  const { epoch } = lab.which();
  lab.opened(1, epoch);
  const down = { name: lab.mirror().name, epoch, isOpen: false, isFormatted: true };
  const { setup } = there(lab.steps(1, [down]).actions.find((action) => action.type === 'setUp'));
  /** Applies the owner's commands, and returns its actions. */
  const step = (more: Partial<ObservedDrbd> = {}, isOpen = true) => {
    const drbd = { setup, disk: 'good', link: 'equal', ...more } as const;
    const { actions, commands } = lab.steps(1, [{ ...down, isOpen, sizeMib: 300, drbd }]);
    for (const command of commands) lab.apply(command);
    return actions.map(({ mirror: _, ...work }) => work);
  };
  const end = (fromMib: number, toMib: number) => {
    const { name, comparison } = lab.mirror();
    lab.ended = { name, begunAtMs: comparison?.begunAtMs, fromMib, toMib };
  };
  const whole = () => {
    step();
    end(0, 300);
    step();
  };
  const codes = () => warningsOf(lab.state, lab.wallMs).flatMap(({ code }) => (code.startsWith('Mirror') ? code : []));
  return { lab, step, end, whole, codes, inSync: () => lab.volumes()[0]?.mirror?.peer?.inSync };
}

await t.test('a mirror is compared at once, in parts, and then each week', async (t) => {
  const { lab, step, end } = opened();
  t.same([step(), step()], [[], [{ type: 'compare', fromMib: 0, toMib: 128 }]]);
  t.same(step({ isComparing: true }), []);
  end(0, 256);
  t.same([step(), step()], [[], [{ type: 'compare', fromMib: 256 }]], 'the last part has the end of the device');
  end(256, 300);
  step();
  const { name, revision, comparedAtMs = 0 } = lab.mirror();
  t.has(lab.apply({ type: 'mirrorCompared', hostId: 1, name, revision, doneMib: 300 }), { changed: false });
  lab.wallMs = comparedAtMs + COMPARE_MS.usual - 1;
  step();
  t.equal(lab.mirror().comparison, undefined);
  lab.wallMs += 1;
  t.same([step(), step()], [[], [{ type: 'compare', fromMib: 0, toMib: 128 }]]);
});

await t.test("last week's part does not count for this week", async (t) => {
  const { lab, step, whole } = opened();
  whole();
  lab.wallMs += 2 * COMPARE_MS.usual;
  t.same([step(), step()], [[], [{ type: 'compare', fromMib: 0, toMib: 128 }]]);
});

await t.test('the peer is ruled out at the first block that differs, and repaired after the part', async (t) => {
  const { step, inSync } = opened();
  step();
  const marked = { isComparing: true, differingKib: 4 } as const;
  t.same([step(marked), step(marked), inSync()], [[], [], false]);
  t.same([step({ differingKib: 4 }), step({ differingKib: 4 })], [[], [{ type: 'repair' }]]);
});

await t.test('a failed image is spare only while the log relies on the other one', async (t) => {
  const { step } = opened();
  const isSpare = () => step({ disk: 'failed', link: 'unequal' }).map((work) => 'isSpare' in work);
  t.same(isSpare(), [true]);
  step({ link: 'searching' });
  t.same(isSpare(), [false]);
});

await t.test(
  'a difference rules the peer out, is repaired, and stays a warning until a clean comparison',
  async (t) => {
    const { lab, step, end, whole, codes, inSync } = opened();
    step();
    end(0, 300);
    t.same(step({ differingKib: 8 }), []);
    t.same([inSync(), codes()], [false, ['MirrorDiffered', 'MirrorDegraded']]);
    t.equal(lab.apply({ type: 'vmMove', ...lab.which(), targetId: 2, cause: 'migrate' }).ok, false);
    t.same([step({ differingKib: 8 }), inSync()], [[{ type: 'repair' }], false]);
    step();
    t.same([inSync(), codes(), lab.mirror().difference?.kib], [true, ['MirrorDiffered'], 8]);
    lab.wallMs = there(lab.mirror().comparedAtMs) + COMPARE_MS.afterDifference;
    whole();
    t.same(codes(), []);
  },
);

await t.test("a difference that an admin's own comparison has found counts too", async (t) => {
  const { lab, step, whole, inSync } = opened();
  whole();
  step({ differingKib: 4 });
  t.same([inSync(), lab.mirror().difference?.kib], [false, 4]);
});

await t.test('the marks of a growth are no difference, and a growth waits for the present part', async (t) => {
  const { lab, step } = opened();
  lab.apply({ type: 'volumeGrow', uid: there(lab.volumes()[0]).uid, sizeMib: 400 });
  t.same(step({ isComparing: true }), []);
  t.same(step({ differingKib: 2048 }), [{ type: 'grow' }]);
  t.equal(lab.mirror().difference, undefined);
});

await t.test('a comparison that does not end is a warning', async (t) => {
  const { lab, step, codes } = opened();
  step();
  t.same(codes(), []);
  lab.wallMs = there(lab.mirror().comparison).begunAtMs + COMPARE_MS.usual;
  t.same(codes(), ['MirrorNotCompared']);
});

await t.test('so is one that does not begin', async (t) => {
  const { lab, whole, codes } = opened();
  whole();
  lab.wallMs = there(lab.mirror().comparedAtMs) + 2 * COMPARE_MS.usual - 1;
  t.same(codes(), []);
  lab.wallMs += 1;
  t.same(codes(), ['MirrorNotCompared']);
});

await t.test('a connected peer without a good image is behind, also while no VM uses the volume', async (t) => {
  const { lab, step } = opened();
  const which = lab.which();
  lab.apply({ type: 'vmDelete', name: 'db', keepVolumes: true });
  lab.apply({ type: 'vmRemoved', ...which });
  const inSync = () => [...lab.state.table('volume').all()][0]?.mirror?.peer?.inSync;
  step({ link: 'searching' }, false);
  t.equal(inSync(), true);
  step({ link: 'unequal' }, false);
  t.equal(inSync(), false);
});

await t.test('a host compares 50 MiB per second, and only a part that was read counts', async (t) => {
  const mirror = { name: 'm', engine: 'drbd', pool: 'p', sizeMib: 300 } as const;
  const action: MirrorAction = { type: 'compare', fromMib: 0, toMib: 100, mirror };
  const seen = (drbd: Partial<ObservedDrbd>) => new Map([['m', { drbd: { link: 'equal', ...drbd } } as never]]);
  const after = (...looks: Partial<ObservedDrbd>[]) => {
    const part = new ComparedPart();
    part.begin({ ...opened().lab.mirror(), name: 'm' }, action, 0);
    part.started(true, seen({ isComparing: true }));
    t.notOk(part.isFree(9_000));
    for (const look of looks) part.observe(seen(look));
    t.same([part.isFree(1_999), part.isFree(2_000)], [false, true]);
    return part.ended?.toMib;
  };
  t.equal(after({ hasCompared: true }), 100);
  t.equal(after({}), undefined);
  t.equal(after({ link: 'searching' }, { hasCompared: true }), undefined);
  t.equal(after({ hasCompared: true, ask: 'a' }), undefined);
});
