/** Files describe a VM with its pending changes. */
import t from 'tap';
import { declarationSchema } from '../api/collection-routes.ts';
import { runToEnd } from '../base/steps.ts';
import { effectsOf } from '../machine/collection/effects.ts';
import { commandSchema } from '../machine/command.ts';
import { RunningCluster } from '../machine/pending/test-cluster.ts';
import { exportGaps, presentDeclaration } from './described.ts';
import { planCollection } from './plan.ts';

const CONTEXT = { uid: () => 'new', sees: () => true, refusal: () => undefined };

function setUp() {
  const lab = new RunningCluster();
  const { name, spec } = lab.db;
  /** Applies a file. Returns its plan, and whether a follow would wait for its window. */
  const apply = (changes: object, more: object = {}) => {
    const objects = [declarationSchema.parse({ kind: 'vm', name, spec: { ...spec, ...changes }, ...more })];
    const { view, command } = runToEnd(
      planCollection(lab.state, 'home', { objects, prune: false, take: true }, CONTEXT),
    );
    const interrupts = command.items.some((item) => effectsOf(lab.state, item).interrupts);
    lab.run(commandSchema.parse(command));
    const { action, restarts, drift, noteCodes, fields } = view.objects[0] ?? {};
    return {
      action,
      restarts,
      interrupts,
      drift,
      noteCodes: noteCodes?.filter((code) => code !== 'NotMounted'),
      paths: fields?.map(({ path }) => path),
    };
  };
  apply({});
  return { lab, apply };
}

const CALM = { restarts: false, interrupts: false, drift: false };

t.test(
  'with atNextStart an apply restarts nothing, and the file is unchanged before and after the start',
  async (t) => {
    const { lab, apply } = setUp();
    const file = [{ memoryMib: 1024 }, { atNextStart: true }] as const;
    t.same(apply(...file), { ...CALM, action: 'change', noteCodes: ['ChangesPending'], paths: ['spec.memoryMib'] });
    t.same(apply(...file), { ...CALM, action: 'none', noteCodes: ['ChangesPending'], paths: [] });
    t.same(apply(file[0]), { ...CALM, action: 'none', noteCodes: ['ChangesPending'], paths: [] }, 'also as an export');
    t.match(presentDeclaration(lab.db), { spec: { memoryMib: 1024 } });
    t.same(
      exportGaps(lab.state, (kind) => kind === 'vm'),
      ['it includes the pending changes of db'],
    );
    t.equal(lab.db.revision, undefined);
    lab.run({ type: 'vmRestart', name: 'db' });
    t.same(apply(...file), { ...CALM, action: 'none', noteCodes: [], paths: [] });
  },
);

t.test('a pending change by hand is drift, which an apply drops without a restart', async (t) => {
  const { lab, apply } = setUp();
  lab.must(lab.update({ memoryMib: 1024 }, 'nextStart'));
  t.same(apply({}), {
    ...CALM,
    drift: true,
    action: 'change',
    noteCodes: ['PendingDropped'],
    paths: ['spec.memoryMib'],
  });
  t.same([lab.db.pending, lab.db.revision], [undefined, undefined]);
});

t.test('an apply that restarts the guest brings the pending changes along', async (t) => {
  const { lab, apply } = setUp();
  apply({ memoryMib: 1024 }, { atNextStart: true });
  const { restarts, interrupts, noteCodes } = apply({ memoryMib: 1024, vcpu: 2 });
  t.same(
    [restarts, interrupts, noteCodes, lab.db.spec.memoryMib],
    [true, true, ['GuestRestarts', 'PendingTaken'], 1024],
  );
});

t.test('a new disk waits too, and a stop in the file takes all', async (t) => {
  const { lab, apply } = setUp();
  const volumes = [
    ...['data', 'log'].map((name) => ({ name, sizeMib: 100 })),
    { name: 'more', sizeMib: 8, mountPoint: '/srv' },
  ];
  const changes = { source: { kind: 'inline', volumes } };
  t.match(apply(changes, { atNextStart: true }), { ...CALM, action: 'change' });
  t.match(apply(changes, { atNextStart: true }), { ...CALM, action: 'none' });
  t.same([lab.db.restarts, lab.db.revision?.live?.volumes.length], [0, 1]);
  apply(changes, { atNextStart: true, power: 'stopped' });
  t.match(lab.db.spec.source, { volumes: [{ name: 'data' }, { name: 'log' }, { mountPoint: '/srv' }] });
});
