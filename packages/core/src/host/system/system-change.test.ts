import t from 'tap';
import type { RolloutReport } from '../../machine/rollout/commands.ts';
import { SampleCluster } from '../../machine/sample.ts';
import { sampleRolloutSpec, sampleSystem } from '../../machine/sample-rollout.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import type { RolloutHost } from '../../model/rollout/rollout-host.ts';
import type { ObservedChange, ObservedSystem } from '../../ports/system.ts';
import { declaredVm, FollowCluster } from '../follow/test-cluster.ts';
import { nextSystemStep, type SystemStep } from './system-change.ts';

const OLD = sampleSystem('old');
const NEW = sampleSystem('new');
const CHANGE: ObservedChange = { token: 9, decision: 'open', armed: true, isOver: false, message: '' };
const OK = { ok: true, message: '' };

/** The next step of a host with this record and this change on its disk. */
function stepOf(
  host: Partial<RolloutHost> | undefined,
  change: Partial<ObservedChange> | undefined,
  more: { readonly system?: Partial<ObservedSystem>; readonly rollout?: Partial<Rollout> } = {},
): SystemStep | undefined {
  const { state } = new SampleCluster();
  if (host !== undefined) {
    state.put({
      kind: 'rollout',
      name: 'r',
      createdIndex: 3,
      modifiedIndex: 3,
      createdAtMs: 0,
      spec: sampleRolloutSpec(),
      state: 'running',
      message: '',
      hosts: [1],
      accepted: [],
      commandFormat: 3,
      ...more.rollout,
    });
    state.put({
      kind: 'rollouthost',
      rollout: 'r',
      hostId: 1,
      host: 'n1',
      modifiedIndex: 3,
      createdAtMs: 0,
      step: 'switching',
      sinceMs: 0,
      message: '',
      token: 9,
      from: OLD,
      to: NEW,
      way: 'live',
      ...host,
    });
  }
  const found = change === undefined ? {} : { change: { ...CHANGE, ...change } };
  return nextSystemStep(state, 1, { running: OLD, next: OLD, ...found, ...more.system });
}

/** The same, as text. */
function next(...args: Parameters<typeof stepOf>): string {
  const step = stepOf(...args);
  if (step === undefined) return '-';
  if (step.type === 'act') return 'reason' in step.action ? `back: ${step.action.reason}` : step.action.type;
  const { report } = step;
  return report.type === 'ended' ? `ended ${report.kept ? 'new' : 'old'}: ${report.message}` : report.type;
}

t.test('a change goes from step to step, and can be resumed at each', (t) => {
  t.equal(next({ step: 'building' }, undefined), 'build');
  const built = { createdIndex: 3, to: NEW, way: 'live', message: '' } as const;
  t.equal(next({ step: 'building' }, undefined, { system: { built } }), 'built');
  t.equal(next({ step: 'building' }, undefined, { system: { built: { ...built, createdIndex: 2 } } }), 'build');
  t.equal(next({ step: 'building' }, undefined, { system: { built: { ...built, to: null } } }), 'failed');
  t.equal(next({ step: 'ready' }, undefined), '-');
  t.equal(next({}, undefined), 'arm');
  t.equal(next({}, {}), 'activate');
  t.equal(next({}, { activated: OK }), 'check');
  t.equal(next({}, { activated: OK, checked: OK }), 'passed');
  t.equal(next({ step: 'keeping' }, { activated: OK, checked: OK }), 'keep');
  t.equal(next({ step: 'keeping' }, { decision: 'keep' }), 'commit');
  t.equal(next({ step: 'keeping' }, { decision: 'keep', isOver: true }), 'ended new: ');
  t.equal(next({ step: 'updated' }, { decision: 'keep', isOver: true }), 'forget');
  t.end();
});

t.test('no host builds before the revision of the flake is known', (t) => {
  const rollout = { spec: sampleRolloutSpec({ flake: 'github:me/infra' }) };
  t.equal(next({ step: 'building' }, undefined, { rollout }), 'lock');
  const locked = { createdIndex: 3, flake: 'github:me/infra/1' };
  t.equal(next({ step: 'building' }, undefined, { rollout, system: { locked } }), 'locked');
  t.equal(
    next({ step: 'building' }, undefined, { rollout, system: { locked: { ...locked, createdIndex: 2 } } }),
    'lock',
  );
  t.equal(next({ step: 'building' }, undefined, { rollout: { ...rollout, locked: 'github:me/infra/2' } }), 'build');
  t.end();
});

t.test('everything that fails goes back, and the timer may be first', (t) => {
  t.equal(next({}, { activated: { ok: false, message: 'exit code 4' } }), 'back: exit code 4');
  t.equal(next({}, { activated: OK, checked: { ok: false, message: 'nginx is down' } }), 'back: nginx is down');
  t.match(next({}, { armed: false }), /^back: the host restarted/);
  t.match(next({ step: 'keeping' }, { armed: false, activated: OK }), /^back: the host restarted/);
  t.equal(next({}, { decision: 'back', message: 'too late' }), 'back: too late');
  t.equal(next({ step: 'keeping' }, { decision: 'back', message: 'too late', isOver: true }), 'ended old: too late');
  const other = { decision: 'keep', message: 'somebody else has changed this host', isOver: true } as const;
  t.equal(next({ step: 'keeping' }, other), 'ended old: somebody else has changed this host');
  t.equal(next({}, { activated: OK }, { rollout: { state: 'returning' } }), 'back: the rollout was aborted');
  t.equal(next({ back: true }, { activated: OK }, { rollout: { state: 'returning' } }), 'check');
  t.equal(
    next({}, { activated: OK, checked: OK }, { rollout: { spec: sampleRolloutSpec({ action: 'test' }) } }),
    'back: ',
  );
  t.end();
});

t.test('an updated host repeats its checks until the rollout is over', (t) => {
  const ill = { createdIndex: 3, message: 'nginx is down' };
  t.equal(next({ step: 'updated' }, undefined), 'watch');
  t.equal(next({ step: 'updated' }, undefined, { system: { ill } }), 'ill');
  t.equal(next({ step: 'updated' }, undefined, { system: { ill: { ...ill, createdIndex: 2 } } }), 'watch');
  t.equal(next({ step: 'updated', ill: true }, undefined, { system: { ill } }), '-', 'it was reported');
  t.equal(next({ step: 'updated' }, undefined, { rollout: { state: 'stopping' } }), '-');
  t.end();
});

t.test('a change that the cluster does not know any more ends', (t) => {
  t.match(next(undefined, {}), /^back: the rollout has ended/);
  t.equal(next(undefined, { decision: 'keep' }), 'commit');
  t.equal(next(undefined, { decision: 'back', isOver: true }), 'forget');
  t.match(next({ token: 12 }, {}), /^back:/, 'an earlier turn of the same host');
  t.end();
});

t.test('a system that somebody else has switched is left alone', (t) => {
  t.match(
    next({}, undefined, { system: { running: sampleSystem('hand') } }),
    /^ended old: the host runs another system/,
  );
  t.equal(next({ step: 'keeping' }, undefined), 'ended old: the record of the change was lost');
  t.end();
});

t.test('a code says whether the new system was at fault, and no wording does', (t) => {
  const over = { decision: 'back', isOver: true } as const;
  t.match(stepOf({}, { ...over, message: 'power cut', interrupted: 'restarted' }), { report: { interrupted: true } });
  t.notMatch(stepOf({}, { ...over, message: 'somebody else owns port 80' }), { report: { interrupted: true } });
  t.match(stepOf({ step: 'keeping' }, undefined), { report: { interrupted: true } });
  t.match(stepOf({}, { armed: false }), { action: { interrupted: 'restarted' } });
  t.match(stepOf(undefined, {}), { action: { interrupted: 'aborted' } });
  const changed = { ok: false, message: '', interrupted: 'changed' } as const;
  t.match(stepOf({}, { activated: changed }), { action: { interrupted: /^changed$/ } });
  t.match(stepOf({}, { activated: OK, checked: changed }), { action: { interrupted: /^changed$/ } });
  t.end();
});

t.test('a confined agent leaves the choice of the revision to a server', async (t) => {
  const cluster = new SampleCluster();
  const { state } = cluster;
  cluster.join('n2', { settings: { role: 'agent' } });
  const made = { modifiedIndex: 3, createdAtMs: 0, message: '' };
  state.put({
    ...made,
    kind: 'rollout',
    name: 'r',
    createdIndex: 3,
    spec: sampleRolloutSpec({ flake: 'github:me/infra' }),
    state: 'running',
    hosts: [1, 2],
    accepted: [],
    commandFormat: 4,
  });
  for (const hostId of [1, 2]) {
    state.put({ ...made, kind: 'rollouthost', rollout: 'r', hostId, host: `n${hostId}`, step: 'building', sinceMs: 0 });
  }
  const step = () => nextSystemStep(state, 2, { running: OLD, next: OLD });
  t.match(step(), { action: { type: 'lock' } });
  cluster.apply({ type: 'userCreate', name: 'ops' });
  t.equal(step(), undefined);
  cluster.apply({ type: 'hostReachable', hostId: 1, reachable: false });
  t.match(step(), { action: { type: 'build', spec: { flake: 'github:me/infra' } } }, 'unless none builds');
});

/** The next step of n1 for the present commit of a follow. */
function followed({ state }: FollowCluster, system: Partial<ObservedSystem>): string | undefined {
  const first = sampleSystem('first');
  const step = nextSystemStep(state, 1, { running: first, next: first, ...system });
  return step?.type === 'act' ? step.action.type : step?.report.type;
}

t.test('for a follow, a host repeats a build that may yet work, and builds again after a switch by hand', async (t) => {
  const lab = new FollowCluster({ window: { days: ['Tue'], from: '03:00', until: '05:00', timeZone: 'UTC' } });
  lab.push({ systems: { n1: 'kernel' } }, 10);
  const { name = '', createdIndex = 0 } = lab.follow.change?.rollout ?? {};
  const report = (report: RolloutReport) => lab.apply({ type: 'rolloutReport', name, createdIndex, hostId: 1, report });
  const from = sampleSystem('first');
  const built = { createdIndex, from, to: NEW, way: 'reboot', message: '' } as const;
  t.equal(followed(lab, { built }), undefined);
  t.equal(followed(lab, { built, running: OLD }), 'drifted');
  report({ type: 'drifted', from });
  t.equal(followed(lab, { built, running: OLD }), 'build');
  const failed = { createdIndex, to: null, way: 'live', message: 'no route', retriable: true } as const;
  t.equal(followed(lab, { built: failed }), 'retrying');
  report({ type: 'retrying', message: 'no route' });
  t.equal(followed(lab, { built: failed }), 'build');
  t.same(lab.warnings, ['FollowWaits: host n1 cannot build its system yet: no route']);
  t.equal(next({ step: 'building' }, undefined, { system: { built: { ...failed, createdIndex: 3 } } }), 'failed');
});

t.test('a host keeps its way back until the commit has ended', async (t) => {
  const lab = new FollowCluster();
  lab.hostFor = () => undefined;
  lab.push({ objects: [declaredVm('web')], systems: { n1: 'next' } }, 20);
  t.equal(lab.follow.change?.phase, 'steps');
  t.equal(followed(lab, { hasWayBack: true }), undefined);
  lab.hostFor = () => 1;
  lab.run(10);
  t.equal(followed(lab, { hasWayBack: true }), 'release');
});
