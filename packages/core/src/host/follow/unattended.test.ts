import t from 'tap';
import { isReplaceable } from '../../machine/follow/next.ts';
import { sampleSystem } from '../../machine/sample-rollout.ts';
import type { FollowSettings } from '../../model/follow/follow.ts';
import { SWITCHING } from '../../model/follow/switching.ts';
import { rollbackNotes } from '../../notes/vm-change.ts';
import { BROKEN_MIB, declaredVm, FollowCluster, MONDAY_MS, UNBUILDABLE_MIB } from './test-cluster.ts';

const name = 'infra';
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const WINDOW: Partial<FollowSettings> = { window: { days: ['Tue'], from: '03:00', until: '05:00', timeZone: 'UTC' } };
const OPENS_MS = MONDAY_MS + 27 * HOUR_MS;
const systems = (n1: string, n2 = n1, n3 = n2) => ({ n1, n2, n3 });
const vms = (...sizes: number[]) => sizes.map((size, at) => declaredVm(`vm${at}`, size));
const memory = (lab: FollowCluster) => [...lab.state.vms()].map(({ spec }) => spec.memoryMib);
const withDisk = (vm: string) =>
  declaredVm(vm, 256, { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100 }] } });

/** A cluster with three guests at its first commit. */
function deployed(settings: Partial<FollowSettings> = {}): FollowCluster {
  const lab = new FollowCluster(settings);
  lab.push({ objects: vms(256, 256, 256) }, 20);
  lab.done.length = 0;
  return lab;
}

/** The same, where n3 has no vote and may be away. */
function withLearner(settings: Partial<FollowSettings> = {}): FollowCluster {
  const lab = deployed(settings);
  lab.members([1, 2], [3]);
  return lab;
}

function partOf(lab: FollowCluster, hostId: number) {
  const { name: rollout = '', createdIndex = 0 } = lab.follow.change?.rollout ?? {};
  return { name: rollout, createdIndex, hostId, one: lab.state.table('rollouthost').get(`${rollout}.${hostId}`) };
}

t.test('a new follow takes back only what has failed, and an existing one keeps its setting', async (t) => {
  const lab = new FollowCluster();
  const { rollback, ...settings } = lab.follow.settings;
  t.equal(rollback, 'failed');
  lab.state.put({ ...lab.follow, settings });
  const again = lab.apply({ type: 'followCreate', name, settings, draft: { secretHash: 'e'.repeat(64) } });
  t.match(again, { ok: true, changed: false });
  lab.apply({ type: 'followSet', name, changes: { intervalSeconds: 2 } });
  lab.push({ objects: vms(256, 256) });
  lab.push({ objects: vms(512, BROKEN_MIB) });
  t.same(memory(lab), [256, 256]);
});

for (const rollback of ['failed', 'all'] as const) {
  t.test(`a guest that was sick does not fail a commit, and catches up when it is well (${rollback})`, async (t) => {
    const lab = deployed({ rollback });
    lab.sick.add('vm1');
    lab.run(1);
    lab.push({ objects: vms(512, 512, 512), systems: systems('first') });
    t.same(memory(lab), [512, 256, 512]);
    t.same(lab.results, ['deployed', 'deployed']);
    t.equal(lab.follow.outcomes.at(-1)?.message, 'it has left behind vm vm1');
    lab.wallMs += 3 * DAY_MS;
    t.same(
      lab.warnings.filter((one) => one.startsWith('Follow')),
      [
        'FollowBehind: vm vm1 has been behind for 4d (it was unhealthy or unreachable before its turn; it catches up when it is healthy)',
      ],
    );
    const { index } = lab.state;
    lab.run(300);
    t.equal(lab.state.index, index, 'it is left alone while it is sick');
    lab.sick.clear();
    lab.run();
    t.same(memory(lab), [512, 512, 512]);
    t.same(lab.warnings, []);
    t.same(lab.results, ['deployed', 'deployed']);
  });
}

t.test('a guest that fails to catch up is not tried again', async (t) => {
  const lab = deployed();
  lab.sick.add('vm1');
  lab.run(1);
  lab.push({ objects: vms(512, BROKEN_MIB, 512), systems: systems('first') });
  lab.sick.clear();
  lab.run(120);
  t.same(memory(lab), [512, 256, 512]);
  t.match(lab.warnings.join('\n'), /FollowBehind: vm vm1 has been behind .*has rolled back.*push a fix/);
  lab.done.length = 0;
  lab.wallMs += 2 * DAY_MS;
  lab.run(120);
  t.same(lab.done, []);
});

t.test('a guest whose host is off, one without a host and an incomplete set hold nothing up', async (t) => {
  const lab = withLearner();
  const { settings } = lab.follow;
  const objects = (mib: number) => [
    declaredVm('a-games', mib, { placement: { host: 'n3' } }),
    declaredVm('a-usb', mib, { placement: { host: 'n3' } }),
    { kind: 'vmset', name: 'a-web', replicas: 1, template: { source: { kind: 'inline' }, memoryMib: mib } },
    ...vms(mib, mib, mib),
  ];
  lab.hostFor = (vm) => (vm === 'a-usb' ? undefined : vm === 'a-games' ? 3 : 1);
  // Nothing creates the member of the set here.
  lab.push({ objects: objects(256) }, 20);
  lab.apply({ type: 'followDelete', name });
  const draft = { secretHash: 'e'.repeat(64) };
  lab.apply({ type: 'followCreate', name, settings, draft });
  lab.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  lab.push({ objects: objects(512) });
  t.equal(lab.follow.outcomes.at(-1)?.message, 'it has left behind vm a-games, vm a-usb, vmset a-web');
  t.same(memory(lab), [512, 512, 512, 512, 512]);
  lab.apply({ type: 'hostReachable', hostId: 3, reachable: true });
  lab.run();
  t.same(
    lab.follow.behind?.map((one) => one.name),
    ['a-usb', 'a-web'],
  );
});

t.test('a guest that the new system of its host has harmed is not spared', async (t) => {
  const lab = deployed();
  lab.push({ objects: vms(512, 512, 512), systems: systems('live-no-guests', 'next') }, 120);
  t.same(lab.results, ['deployed', 'returned']);
  t.match(
    lab.follow.outcomes.at(-1)?.message,
    /With its previous build, VM vm0 is unhealthy.*\. The hosts were rolled back\./,
  );
  t.same([...lab.systems.values()], ['first', 'first', 'first']);
  t.same(memory(lab), [256, 256, 256]);
});

t.test('a guest that does not build refuses the commit before its window', async (t) => {
  const lab = deployed(WINDOW);
  lab.push({ objects: vms(512, UNBUILDABLE_MIB, 512), systems: systems('kernel') });
  t.same(lab.results, ['deployed', 'refused']);
  t.match(lab.warnings[0], /VM vm1 does not build: a package does not compile\. Push a fix/);
  t.same(lab.done, []);
  t.equal(lab.runners.size, 0);
});

t.test('built guests keep their roots until the commit ends', async (t) => {
  const lab = deployed(WINDOW);
  const commit = lab.push({ objects: [...vms(512, 256, 512), declaredVm('new')] });
  t.same(Object.fromEntries(lab.runners), { new: commit, vm0: commit, vm2: commit });
  lab.wallMs = OPENS_MS;
  lab.runWhile(() => lab.done.length < 3);
  t.equal(lab.runners.size, 3);
  lab.run();
  t.equal(lab.runners.size, 0);
});

t.test('a guest whose build ends after the window, or in a pause, waits', async (t) => {
  const holds = [
    (lab: FollowCluster) => (lab.wallMs += 2 * HOUR_MS),
    (lab: FollowCluster) => lab.apply({ type: 'followPause', name }),
  ];
  for (const hold of holds) {
    const lab = deployed(WINDOW);
    lab.wallMs = OPENS_MS;
    lab.builds = 'hang';
    lab.push({ objects: vms(512, 256, 256) });
    hold(lab);
    lab.builds = 'work';
    lab.run();
    t.same(memory(lab), [256, 256, 256]);
  }
});

t.test('a build that fails for a passing reason is repeated, and says why', async (t) => {
  const lab = deployed();
  lab.builds = 'offline';
  lab.push({ objects: vms(512, 256, 256) });
  t.same(lab.warnings, ['FollowWaits: host n1 cannot build VM vm0 yet: the cache is away']);
  lab.builds = 'work';
  lab.run(120);
  t.same(lab.done, ['vm0 running 512']);
});

t.test('a failed guest goes back alone, and comes last in the next commit', async (t) => {
  const lab = deployed();
  lab.push({ objects: vms(512, BROKEN_MIB, 512), systems: systems('first', 'next', 'first') });
  t.same(memory(lab), [512, 256, 256]);
  t.same([...lab.systems.values()], ['first', 'next', 'first']);
  t.same(lab.warnings, [
    'FollowFailed: commit 2aaaaaa has failed, and stopped there: VM vm1 has rolled back: its guest is not ready. The commit stays on host n2, vm vm0. The commit has not reached vm vm2. Push a fix, or try again with `n3xctl follow resume infra`',
  ]);
  lab.push({ objects: vms(768, BROKEN_MIB, 768) });
  t.same(memory(lab), [768, 256, 768]);
});

t.test('a guest that has failed once gets later commits, although another fails each time', async (t) => {
  const lab = deployed();
  let readyTimeoutSeconds = 100;
  const push = (mib: number) => {
    const broken = declaredVm('vm0', BROKEN_MIB, { readyTimeoutSeconds: readyTimeoutSeconds++ });
    lab.push({ objects: [broken, ...vms(256, mib, 256).slice(1)] });
  };
  for (const mib of [256, BROKEN_MIB, 512]) push(mib);
  t.match(lab.warnings[0], /VM vm0 has rolled back.* The commit has not reached vm vm1\./);
  for (const mib of [640, 768]) {
    push(mib);
    t.same(memory(lab), [256, mib, 256]);
  }
  t.same(lab.follow.failed, [{ kind: 'vm', name: 'vm0' }]);
});

t.test('a build that has failed is tried again only after a change of the guest, or on request', async (t) => {
  const lab = deployed();
  const tries = () => lab.done.filter((one) => one.endsWith(String(BROKEN_MIB))).length;
  lab.push({ objects: vms(BROKEN_MIB, 256, 256) });
  const generation = () => lab.state.vm('vm0')?.generation ?? 0;
  const before = generation();
  for (const mib of [512, 768]) lab.push({ objects: vms(BROKEN_MIB, mib, 256) });
  t.same([memory(lab), generation(), tries()], [[256, 768, 256], before, 1]);
  t.same(lab.results, ['deployed', 'returned', 'deployed', 'deployed']);
  t.match(lab.warnings.join(), /^FollowBehind: vm vm0 has been behind for \w+ \(this build has failed before/);
  lab.apply({ type: 'followResume', name });
  lab.run(30);
  t.ok(generation() > before);
  lab.push({ objects: vms(512, 768, 256) });
  t.same(memory(lab), [512, 768, 256]);
  t.same(lab.follow.behind, undefined);
});

t.test('the fix for a guest that fits no host must get ready', async (t) => {
  const lab = deployed();
  for (const mib of [1_000_000, BROKEN_MIB]) lab.push({ objects: [...vms(256, 256, 256), declaredVm('new', mib)] });
  t.same(lab.results, ['deployed', 'replaced', 'returned']);
});

t.test('a broken new guest comes last in the next commit', async (t) => {
  const lab = deployed();
  for (const mib of [512, 768]) lab.push({ objects: [declaredVm('bad', BROKEN_MIB), ...vms(mib, mib, mib)] }, 40);
  t.same(memory(lab), [BROKEN_MIB, 768, 768, 768]);
});

t.test('no commit replaces one whose guest is in the middle of a switch', async (t) => {
  const lab = deployed();
  lab.silent.add('vm0');
  lab.push({ objects: vms(512, 256, 256) }, 15);
  const vm = lab.state.vm('vm0');
  if (vm === undefined) throw new Error('no VM');
  for (const [reason, expected] of [
    [SWITCHING, false],
    ['BuildFailed', true],
  ] as const) {
    lab.state.put({ ...vm, status: { ...vm.status, phase: 'running', reason, observedGeneration: vm.generation } });
    t.equal(isReplaceable(lab.state, lab.follow), expected, reason);
  }
});

t.test('of the new guests of one step, only the failed one is stopped', async (t) => {
  const lab = deployed();
  lab.push({ objects: [...vms(256, 256, 256), declaredVm('bad', BROKEN_MIB), declaredVm('good')] });
  t.same([lab.state.vm('bad')?.power, lab.state.vm('good')?.power], ['stopped', 'running']);
});

t.test('a new guest cannot clear the hosts, unless it has never started', async (t) => {
  for (const [mib, system] of [
    [BROKEN_MIB, 'first'],
    [1_000_000, 'next'],
  ] as const) {
    const lab = deployed({ stepSeconds: 30 });
    lab.push({ objects: [...vms(256, 256, 256), declaredVm('new', mib)], systems: systems('next') }, 120);
    t.same(lab.results, ['deployed', 'returned']);
    t.same(new Set(lab.systems.values()), new Set([system]));
  }
});

t.test('a host that rolls back leaves the others where they are', async (t) => {
  const lab = deployed();
  lab.push({ objects: vms(512, 256, 256), systems: systems('next', 'next', 'bad') });
  t.same(lab.done, ['n2 live next']);
  t.match(lab.warnings[0], /The commit stays on host n2\. The commit has not reached host n1, vm vm0\./);
});

t.test('a host that does not stay well goes back alone', async (t) => {
  const lab = deployed({ rollout: { soakSeconds: 5, drainSeconds: 0 } });
  lab.push({ objects: vms(256, 256, 256), systems: systems('first', 'next') }, 0);
  lab.runWhile(() => lab.done.length < 2);
  const { one: _, ...part } = partOf(lab, 3);
  lab.apply({ type: 'rolloutReport', ...part, report: { type: 'ill', message: 'a check fails' } });
  lab.run();
  t.same(lab.done, ['n2 live next', 'n3 live next', 'n3 live first']);
});

t.test('a host that somebody has switched, before or at its turn, builds again', async (t) => {
  for (const step of ['ready', 'switching']) {
    const lab = deployed(WINDOW);
    lab.push({ objects: vms(256, 256, 256), systems: systems('first', 'kernel') });
    const { one: _, ...part } = partOf(lab, 2);
    lab.systems.set('n2', 'by-hand');
    const drifted = { type: 'drifted', from: sampleSystem('first') } as const;
    if (step === 'ready') t.ok(lab.apply({ type: 'rolloutReport', ...part, report: drifted }).ok);
    lab.wallMs = OPENS_MS;
    lab.run();
    t.same(lab.done.sort(), ['n2 reboot kernel', 'n3 reboot kernel']);
    t.same(lab.results, ['deployed', 'deployed']);
    const record = lab.state.table('rollouthost').get(`${part.name}.2`);
    t.same([record?.from, record?.repeats], [sampleSystem('by-hand'), step === 'ready' ? undefined : 1]);
  }
});

t.test('a host whose reboot a set cannot spare is left behind, and the commit goes on', async (t) => {
  const lab = deployed();
  const template = { source: { kind: 'inline' }, placement: { host: 'n1' }, readyTimeoutSeconds: 10 };
  const set = { kind: 'vmset', name: 'web', replicas: 2, template };
  lab.push({ objects: [...vms(256, 256, 256), set] }, 10);
  const uid = lab.state.table('vmset').get('web')?.uid ?? '';
  for (const ordinal of [0, 1]) lab.apply({ type: 'vmSetStep', name: 'web', uid, step: { type: 'create', ordinal } });
  lab.run(10);
  lab.push({ objects: [...vms(512, 256, 256), set], systems: systems('kernel') }, 90);
  t.same(Object.fromEntries(lab.systems), systems('first', 'kernel'));
  t.equal(lab.state.vm('vm0')?.spec.memoryMib, 512);
  t.match(lab.warnings[0], /^FollowBehind: host n1 has been behind for \w+ \(n1 cannot reboot, because /);
});

t.test('a fix replaces a commit whose guest cannot start', async (t) => {
  const lab = deployed();
  lab.push({ objects: [...vms(256, 256, 256), declaredVm('new', 1_000_000)] }, 10);
  const { uid = '', modifiedIndex: baseIndex = 0 } = lab.state.vm('new') ?? {};
  t.ok(
    lab.apply({
      type: 'vmUnplaceable',
      name: 'new',
      uid,
      baseIndex,
      reason: 'NoFit',
      message: 'no host has that memory',
    }).ok,
  );
  t.match(lab.next, { on: /^guests$/, message: /^VM new is pending: no host has that memory$/ });
  lab.push({ objects: [...vms(256, 256, 256), declaredVm('new', 512)] }, 20);
  t.same(lab.results, ['deployed', 'replaced', 'deployed']);
  t.same(lab.done, ['new running 512']);
  t.same(lab.warnings, []);
});

t.test('a host that goes away during the step of its guest does not fail the commit', async (t) => {
  const lab = withLearner({ stepSeconds: 30 });
  const objects = (mib: number) => [declaredVm('games', mib, { placement: { host: 'n3' } }), ...vms(mib, 256, 256)];
  lab.hostFor = (vm) => (vm === 'games' ? 3 : 1);
  lab.push({ objects: objects(256) });
  lab.silent.add('games');
  lab.push({ objects: objects(512) }, 0);
  lab.runWhile(() => lab.follow.change?.gate === undefined);
  lab.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  lab.run();
  t.equal(lab.follow.outcomes.at(-1)?.message, 'it has left behind vm games');
  t.equal(lab.state.vm('vm0')?.spec.memoryMib, 512);
});

t.test('a host that was away catches up in the window, also after a refused commit, and drift stays', async (t) => {
  const lab = withLearner(WINDOW);
  lab.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  lab.push({ objects: vms(256, 256, 256), systems: systems('first', 'first', 'kernel') });
  t.match(lab.warnings.join('\n'), /FollowBehind: host n3 has been behind for \d+s \(the host was unreachable; it/);
  lab.push({ error: 'a typo' });
  lab.apply({ type: 'vmSetPower', name: 'vm0', power: 'stopped' });
  lab.apply({ type: 'vmDelete', name: 'vm1' });
  lab.apply({ type: 'hostReachable', hostId: 3, reachable: true });
  lab.run();
  t.equal(lab.systems.get('n3'), 'first');
  t.match(lab.warnings[0], /^FollowFailed: .* a typo/);
  lab.wallMs = OPENS_MS;
  lab.run();
  t.equal(lab.systems.get('n3'), 'kernel');
  t.equal(lab.state.vm('vm1'), undefined);
  t.same(lab.results, ['deployed', 'deployed', 'refused']);
  t.equal(lab.warnings.length, 1);
});

t.test('a host that the commit no longer has is named, until the follow leaves it alone', async (t) => {
  const lab = deployed();
  const two = { n1: 'first', n2: 'first' };
  lab.push({ objects: vms(256, 256, 256), systems: systems('first') });
  lab.push({ objects: vms(256, 256, 256), systems: two });
  lab.wallMs += 9 * DAY_MS;
  lab.push({ objects: vms(256, 256, 256), systems: two });
  t.equal(lab.warnings.length, 1);
  t.match(lab.warnings[0], /^FollowBehind: host n3 has been behind for 10d \(the commit has no configuration for it/);
  lab.apply({ type: 'followSet', name, changes: { skipsHosts: true } });
  t.same(lab.warnings, []);
});

t.test('a long pause, and a commit that waits longer than any window, are warnings', async (t) => {
  const lab = deployed(WINDOW);
  lab.apply({ type: 'followPause', name });
  t.same(lab.warnings, []);
  lab.wallMs += 3 * DAY_MS;
  t.same(lab.warnings, [
    'FollowBehind: it has deployed nothing for 3d, because it is paused: run `n3xctl follow resume infra`',
  ]);
  lab.apply({ type: 'followResume', name });
  lab.run();
  for (const days of [0, 6]) {
    lab.wallMs += days * DAY_MS;
    lab.push({ objects: vms(512 + days, 256, 256) });
    t.same(lab.warnings, []);
  }
  lab.wallMs += 3 * DAY_MS;
  t.match(lab.warnings[0], /^FollowBehind: the cluster has been behind the branch for 10d/);
});

t.test('a blocked follow names its present cause, and a cause that always differs costs few entries', async (t) => {
  const lab = deployed();
  lab.isGitAway = true;
  lab.run(5);
  lab.gitError = 'the token is missing';
  lab.run(15);
  t.same(lab.warnings, ['FollowBlocked: the token is missing']);
  const { index } = lab.state;
  for (let second = 0; second < 3600; second++) {
    lab.gitError = `no answer after ${second} ms`;
    lab.run(1);
  }
  t.equal(lab.state.index - index, 7);
});

t.test('an empty disk beside a kept one waits for an approval, and its note stays', async (t) => {
  const lab = new FollowCluster();
  lab.push({ objects: [withDisk('db')] });
  lab.apply({ type: 'followApprove', name, commit: lab.push({}) });
  lab.run();
  const commit = lab.push({ objects: [withDisk('db')] });
  t.equal(lab.state.vm('db'), undefined);
  t.match(lab.warnings[0], /^FollowWaits: commit 3aaaaaa gives vm db an empty volume beside a kept one: run/);
  lab.apply({ type: 'followApprove', name, commit });
  lab.run();
  t.equal(lab.state.vm('db')?.status.phase, 'running');
  t.match(lab.follow.noted?.notes[0], { code: /^VolumeStartsEmpty$/, message: /add "from: / });
});

t.test('a commit that ends a protection waits for an approval', async (t) => {
  const lab = new FollowCluster();
  lab.push({ objects: [declaredVm('db', 256, { failover: 'restart' })] });
  const commit = lab.push({ objects: [declaredVm('db', 256, { failover: 'stay' })] });
  t.equal(lab.state.vm('db')?.spec.failover, 'restart');
  t.match(lab.warnings[0], /^FollowWaits: commit 2aaaaaa needs consent to FailoverEnds of vm db: run/);
  t.equal([...lab.state.events()].find(({ reason }) => reason === 'Noted')?.severity, 'warning');
  lab.apply({ type: 'followApprove', name, commit });
  lab.run();
  t.equal(lab.state.vm('db')?.spec.failover, 'stay');
});

t.test('a commit that may mean a rename says how to do that, and that way works', async (t) => {
  const lab = new FollowCluster();
  lab.push({ objects: [withDisk('db')] });
  const uid = lab.state.vm('db')?.volumes?.[0]?.uid;
  lab.push({ objects: [withDisk('postgres')] });
  t.match(lab.follow.change?.notes?.[0]?.message, /`n3xctl vm rename db postgres --force` and `n3xctl follow resume/);
  t.ok(lab.apply({ type: 'vmRename', name: 'db', to: 'postgres', force: true }).ok);
  lab.apply({ type: 'followResume', name });
  lab.run();
  t.same(lab.results, ['deployed', 'deployed']);
  t.equal(lab.state.vm('postgres')?.volumes?.[0]?.uid, uid);
});

t.test('the notes that are warnings last for a day after their commit', async (t) => {
  const lab = new FollowCluster();
  const db = (disposable: boolean) =>
    declaredVm('db', 256, { disposable, source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100 }] } });
  lab.push({ objects: [db(false)] });
  const commit = lab.push({ objects: [db(true)] });
  t.match(lab.warnings[1], /^FollowNotes: /);
  lab.apply({ type: 'followApprove', name, commit });
  lab.run();
  lab.push({ objects: [db(true)] });
  t.equal(lab.warnings.length, 1);
  t.match(lab.warnings[0], /^FollowNotes: commit 2aaaaaa: vm db: /);
  lab.wallMs += DAY_MS;
  t.same(lab.warnings, []);
});

t.test('a rollback by hand outlasts commits with the same build, and a fix says that it ends it', async (t) => {
  const lab = deployed();
  lab.push({ objects: vms(512, 256, 256) });
  const before = lab.state.vm('vm0');
  lab.apply({ type: 'vmRollback', name: 'vm0' });
  t.match(
    rollbackNotes(lab.state, before)[0]?.message,
    /^follow infra manages vm0: this rollback lasts until a commit/,
  );
  for (const mib of [256, 300]) lab.push({ objects: vms(512, mib, 256) });
  t.same(memory(lab), [256, 300, 256]);
  t.match(lab.warnings[0], /^FollowBehind: vm vm0 has been behind for \w+ \(a user has rolled it back/);
  lab.push({ objects: vms(768, 300, 256) });
  t.same(memory(lab), [768, 300, 256]);
  t.same(lab.warnings, [
    'FollowNotes: commit 5aaaaaa: vm vm0: a user has rolled it back, and this commit gives it another build',
  ]);
  lab.apply({ type: 'vmRollback', name: 'vm0' });
  lab.apply({ type: 'followResume', name });
  lab.run();
  t.same(memory(lab), [768, 300, 256]);
});
