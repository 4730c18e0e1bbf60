import t from 'tap';
import { nextOf } from '../../machine/follow/next.ts';
import { sampleSpec } from '../../machine/sample.ts';
import { sampleRolloutSpec } from '../../machine/sample-rollout.ts';
import { type FollowSettings, isChanging } from '../../model/follow/follow.ts';
import { keysOf } from '../../model/vm/guest-keys.ts';
import { BROKEN_MIB, declaredVm, FollowCluster, HALTING_MIB, MONDAY_MS } from './test-cluster.ts';

const name = 'infra';
const HOUR_MS = 3_600_000;
const WINDOW: Partial<FollowSettings> = { window: { days: ['Tue'], from: '03:00', until: '05:00', timeZone: 'UTC' } };
/** `unattended.test.ts` has the default, in which only what has failed goes back. */
const ALL = { rollback: 'all' } as const;
const OPENS_MS = MONDAY_MS + 27 * HOUR_MS;
const systems = (n1: string, n2 = n1, n3 = n2) => ({ n1, n2, n3 });
const vms = (...sizes: number[]) => sizes.map((size, at) => declaredVm(`vm${at}`, size));
const memory = (lab: FollowCluster) => [...lab.state.vms()].map(({ spec }) => spec.memoryMib);

/** A cluster with three guests at its first commit. */
function deployed(settings: Partial<FollowSettings> = {}): FollowCluster {
  const lab = new FollowCluster(settings);
  lab.push({ objects: vms(256, 256, 256), systems: systems('first') });
  lab.done.length = 0;
  return lab;
}

t.test('hosts come first, then the guests that differ, one after the other', async (t) => {
  const lab = deployed();
  const commit = lab.push({ objects: vms(512, 256, 512), systems: systems('first', 'next', 'first') });
  t.same(lab.done, ['n2 live next', 'vm0 running 512', 'vm2 running 512']);
  t.same(lab.results, ['deployed', 'deployed']);
  t.same(new Set(lab.follow.hosts.map((one) => one.commit)), new Set([commit]));
  t.same(lab.warnings, []);
});

t.test('a commit without differences changes no object, and an idle follow writes nothing', async (t) => {
  const lab = deployed(WINDOW);
  const before = [...lab.state.vms()];
  const commit = lab.push({ objects: vms(256, 256, 256), systems: systems('first') });
  t.equal(lab.follow.deployed?.commit, commit);
  t.same([...lab.state.vms()], before);
  const { index } = lab.state;
  lab.run(300);
  t.equal(lab.state.index, index);
});

t.test('a guest that does not get ready takes everything back, and the next commit goes through', async (t) => {
  const lab = deployed(ALL);
  lab.push({ objects: [...vms(512, BROKEN_MIB, 512), declaredVm('a-new')], systems: systems('next') });
  t.same(memory(lab), [256, 256, 256, 256]);
  t.same([...lab.systems.values()], ['first', 'first', 'first']);
  t.equal(lab.state.vm('a-new')?.power, 'stopped', 'the way back deletes nothing');
  t.notOk(lab.done.includes('vm2 running 512'));
  t.same(lab.warnings, [
    'FollowFailed: commit 2aaaaaa has failed, and was rolled back: VM vm1 has rolled back: its guest is not ready. Push a fix, or try again with `n3xctl follow resume infra`',
  ]);
  const { index } = lab.state;
  lab.changeLeader();
  lab.run(300);
  t.equal(lab.state.index, index, 'it is not tried again');
  lab.push({ objects: [...vms(512, 512, 512), declaredVm('a-new')], systems: systems('next') });
  t.same(lab.results, ['deployed', 'returned', 'deployed']);
  t.equal(lab.state.vm('a-new')?.status.phase, 'running');
  t.same(lab.warnings, []);
});

t.test('a host that rolls back takes the others with it, and resume tries again', async (t) => {
  const lab = deployed(ALL);
  const commit = { objects: vms(512, 256, 256), systems: systems('first', 'next', 'bad') };
  lab.push(commit);
  t.same(lab.done, ['n2 live next', 'n2 live first']);
  t.equal(lab.warnings.length, 1);
  t.match(lab.warnings[0], /^FollowFailed: .* host n3 has rolled back in rollout r\d+: it has no network\./);
  lab.push(commit);
  t.equal(lab.done.length, 2, 'a later commit with the same system is refused before anything changes');
  lab.apply({ type: 'followResume', name });
  lab.run();
  t.same(lab.results, ['deployed', 'returned', 'refused', 'returned']);
});

t.test(
  'a guest that does not return after a reboot fails the commit, without advice to resume the rollout',
  async (t) => {
    const lab = deployed();
    lab.push({ objects: vms(256, 256, 256), systems: systems('kernel', 'first') }, 0);
    const { uid = '', assignment, status } = lab.state.vm('vm0') ?? {};
    lab.runWhile(() => ![...lab.state.table('rollouthost').all()].some(({ vms }) => vms !== undefined));
    const reports = status && [
      { name: 'vm0', uid, epoch: assignment?.epoch ?? 0, status: { ...status, phase: 'starting' as const } },
    ];
    lab.apply({ type: 'vmReport', hostId: 1, reports: reports ?? [] });
    lab.run(1800);
    t.match(lab.warnings[0], /VM vm0 on n1 is not ready again in time\. The hosts were rolled back\. Push a fix/);
  },
);

t.test('a grown volume stays grown on the way back', async (t) => {
  const lab = new FollowCluster(ALL);
  const db = (sizeMib: number, memoryMib: number) =>
    declaredVm('db', memoryMib, { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib }] } });
  lab.push({ objects: [db(100, 256), declaredVm('web')] });
  const { uid = '' } = lab.state.vm('db')?.volumes?.[0] ?? {};
  lab.push({ objects: [db(200, 512), declaredVm('web', BROKEN_MIB)] });
  t.same(memory(lab), [256, 256]);
  t.match(lab.state.vm('db')?.volumes, [{ uid, sizeMib: 200 }]);
  t.notMatch(lab.follow.outcomes.at(-1)?.message, /Not everything/);
});

t.test('reboots and restarts wait for the window, and other changes do not', async (t) => {
  const lab = deployed(WINDOW);
  lab.push({ objects: [...vms(256, 256, 256), declaredVm('new')], systems: systems('next') });
  t.equal(lab.done.splice(0).length, 4);
  lab.push({ objects: [...vms(512, 256, 256), declaredVm('new')], systems: systems('kernel') });
  t.same(lab.done, []);
  t.same(lab.warnings, []);
  lab.wallMs = OPENS_MS;
  lab.run();
  t.same(lab.done, ['n2 reboot kernel', 'n3 reboot kernel', 'n1 reboot kernel', 'vm0 running 512']);
});

t.test('when the window closes halfway, the other hosts and guests wait for the next one', async (t) => {
  for (const commit of [{ objects: vms(512, 512, 512) }, { objects: vms(256, 256, 256), systems: systems('kernel') }]) {
    const lab = deployed(WINDOW);
    lab.push(commit);
    lab.wallMs = OPENS_MS;
    lab.runWhile(() => lab.done.length === 0);
    lab.wallMs = OPENS_MS + 2 * HOUR_MS;
    lab.run(900);
    t.equal(lab.done.length, 1);
    lab.wallMs = OPENS_MS + 7 * 24 * HOUR_MS;
    lab.run();
    t.equal(lab.done.length, 3);
    t.same(lab.results, ['deployed', 'deployed']);
  }
});

t.test('a request that arrives after the window, after a pause, or twice has no effect', async (t) => {
  const lab = deployed(WINDOW);
  lab.wallMs = OPENS_MS;
  lab.held = [];
  lab.push({ objects: vms(512, 256, 256) });
  lab.changeLeader();
  lab.run(5);
  const [first, second] = lab.held.splice(0);
  lab.wallMs = OPENS_MS + 2 * HOUR_MS;
  t.match(first?.(), { ok: false, error: { details: { waitsFor: /^window$/ } } });
  lab.wallMs = OPENS_MS;
  lab.apply({ type: 'followPause', name });
  t.equal(second?.()?.ok, false);
  lab.apply({ type: 'followResume', name });
  lab.run(5);
  const [third] = lab.held.splice(0);
  t.same([third?.()?.ok, third?.()?.ok], [true, false]);
});

t.test('a step that has come to restart a guest since its plan waits for the window too', async (t) => {
  const lab = deployed(WINDOW);
  lab.apply({ type: 'vmSetPower', name: 'vm0', power: 'stopped' });
  const commit = lab.push({ objects: vms(512, 256) });
  lab.apply({ type: 'vmSetPower', name: 'vm0', power: 'running' });
  lab.apply({ type: 'followApprove', name, commit });
  lab.run();
  t.same(memory(lab), [256, 256, 256]);
  lab.wallMs = OPENS_MS;
  lab.run();
  t.same(memory(lab), [512, 256]);
});

t.test('guests that were stopped at the plan, and run now, restart one after the other', async (t) => {
  const lab = deployed();
  for (const vm of ['vm0', 'vm1']) lab.apply({ type: 'vmSetPower', name: vm, power: 'stopped' });
  const commit = lab.push({ objects: vms(BROKEN_MIB, 512) });
  for (const vm of ['vm0', 'vm1']) lab.apply({ type: 'vmSetPower', name: vm, power: 'running' });
  lab.run();
  lab.apply({ type: 'followApprove', name, commit });
  lab.run();
  t.same(lab.results, ['deployed', 'returned']);
  t.notOk(lab.done.includes('vm1 running 512'));
});

t.test('a guest gets new labels while its host still has the longer lease of its switch', async (t) => {
  const lab = deployed();
  t.ok(lab.apply({ type: 'hostRestarting', hostId: 1, bootId: 'b1' }).ok);
  lab.push({ objects: [declaredVm('vm0', 256, { labels: { tier: 'front' } }), ...vms(256, 256, 256).slice(1)] });
  t.same(lab.results, ['deployed', 'deployed']);
});

t.test('a commit waits for the members of a set, also if they need no new build', async (t) => {
  const lab = new FollowCluster();
  const push = (labels: object, step: { type: 'create'; ordinal: 0 } | { type: 'update'; ordinal: 0; template: 2 }) => {
    const template = { source: { kind: 'inline' }, placement: { host: 'n1' }, labels };
    lab.push({ objects: [{ kind: 'vmset', name: 'web', replicas: 1, template }] });
    t.equal(lab.follow.change?.phase, 'steps');
    lab.apply({ type: 'vmSetStep', name: 'web', uid: lab.state.table('vmset').get('web')?.uid ?? '', step });
    lab.run();
  };
  push({}, { type: 'create', ordinal: 0 });
  push({ tier: 'front' }, { type: 'update', ordinal: 0, template: 2 });
  t.same(lab.results, ['deployed', 'deployed']);
});

t.test('a pause also holds the hosts on their way back', async (t) => {
  const lab = deployed(ALL);
  lab.push({ objects: vms(BROKEN_MIB, 256, 256), systems: systems('kernel') }, 0);
  lab.runWhile(() => lab.follow.change?.phase !== 'hostsBack');
  lab.apply({ type: 'followPause', name });
  lab.run();
  t.ok([...lab.systems.values()].filter((one) => one === 'kernel').length >= 2, 'only a host that had begun goes back');
  lab.apply({ type: 'followResume', name });
  lab.run();
  t.same([...lab.systems.values()], ['first', 'first', 'first']);
});

t.test('a host that is draining does not reboot during a pause', async (t) => {
  const lab = deployed({ rollout: { soakSeconds: 0, drainSeconds: 600 } });
  const step = () => [...lab.state.table('rollouthost').all()].findLast(({ way }) => way === 'reboot')?.step;
  lab.push({ objects: vms(256, 256, 256), systems: systems('kernel', 'first') });
  t.equal(step(), 'draining');
  lab.apply({ type: 'followPause', name });
  const index = lab.state.host(1)?.drain?.index ?? 0;
  t.ok(lab.apply({ type: 'hostDrainNote', hostId: 1, index, outcome: 'expired', message: '' }).ok);
  lab.run();
  t.same(lab.done, []);
  lab.apply({ type: 'followResume', name });
  lab.run();
  t.same(lab.done, ['n1 reboot kernel']);
});

t.test(
  'a new guest that has crashed and is not restarted fails its commit, unlike one that has finished',
  async (t) => {
    const lab = deployed();
    lab.push({ objects: [...vms(256, 256, 256), declaredVm('job', HALTING_MIB.stopped)] });
    lab.push({
      objects: [...vms(256, 256, 256), declaredVm('job', HALTING_MIB.stopped), declaredVm('x', HALTING_MIB.failed)],
    });
    t.same(lab.results, ['deployed', 'deployed', 'returned']);
  },
);

t.test(
  'an object that cannot go back does not keep the others of its step, and a deleted one is no problem',
  async (t) => {
    const lab = deployed({ ...ALL, stepSeconds: 30 });
    const set = (memoryMib: number) => {
      const template = { source: { kind: 'inline' }, memoryMib };
      return { kind: 'vmset', name: 'web', replicas: 0, onFailure: 'keep', template };
    };
    lab.push({ objects: [...vms(256, 256, 256), set(256)] });
    lab.push({ objects: [...vms(256, 256, 256), set(512), declaredVm('gone'), declaredVm('huge', 1_000_000)] }, 15);
    lab.isRemoving = false;
    lab.apply({ type: 'vmDelete', name: 'gone' });
    lab.run(120);
    t.equal(lab.state.vm('huge')?.power, 'stopped');
    t.match(
      lab.follow.outcomes.at(-1)?.message,
      /Not everything was rolled back: vmset web stays as it is, because its onFailure is keep$/,
    );
    t.same(lab.follow.strays.map((one) => one.name).sort(), ['huge', 'web']);
  },
);

t.test('a commit that removes every VM changes nothing until it is approved', async (t) => {
  const lab = deployed();
  const first = lab.push({ systems: systems('next') });
  t.same(lab.done, []);
  t.same(lab.warnings, [
    'FollowWaits: commit 2aaaaaa deletes vm vm0, vm vm1, vm vm2: run `n3xctl follow approve infra`, or push another commit',
  ]);
  const second = lab.push({ objects: vms(256), systems: systems('first') });
  t.equal(lab.apply({ type: 'followApprove', name, commit: first }).ok, false);
  t.same(memory(lab), [256, 256, 256]);
  lab.apply({ type: 'followApprove', name, commit: second });
  lab.run();
  t.same(memory(lab), [256]);
  t.same(lab.results, ['deployed', 'replaced', 'deployed']);
});

t.test('a protected VM stays, and asks for no approval', async (t) => {
  const lab = deployed();
  lab.apply({ type: 'vmProtect', name: 'vm2', isOn: true });
  lab.push({ objects: vms(256, 256) });
  t.same(lab.results, ['deployed', 'deployed']);
  t.equal(memory(lab).length, 3);
});

t.test('wrong commits are refused in one line, and change nothing', async (t) => {
  const lab = deployed({ signers: 'me ssh-ed25519 AAAA' });
  lab.create('by-hand', { source: { kind: 'inline' }, placement: { host: 'n1' } });
  lab.run();
  lab.done.length = 0;
  const objects = vms(512, 512, 512);
  for (const [commit, line] of [
    [{ objects, isUnsigned: true }, /none of the allowed signers has signed it/],
    [{ objects, error: 'undefined variable db' }, /undefined variable db\. Push a fix/],
    [
      { objects: [...objects, declaredVm('by-hand', 300)] },
      /vm by-hand is not in collection home: take it over with `n3xctl follow set infra --take`/,
    ],
  ] as const) {
    lab.push(commit);
    t.equal(lab.warnings.length, 1);
    t.match(lab.warnings[0], line);
  }
  t.same(lab.done, []);
  lab.apply({ type: 'followSet', name, changes: { take: true } });
  lab.run();
  t.same(lab.results, ['deployed', 'unsigned', 'refused', 'refused', 'deployed']);
});

t.test('a rewritten history is refused until a user accepts it', async (t) => {
  const lab = deployed();
  lab.branch = [];
  const commit = lab.push({ objects: vms(512, 256, 256) });
  t.match(lab.warnings[0], /the history of the branch no longer contains 1aaaaaa: .* `n3xctl follow approve infra`$/);
  lab.apply({ type: 'followResume', name });
  lab.run();
  t.same(lab.done, [], 'resume accepts nothing');
  lab.apply({ type: 'followApprove', name, commit });
  lab.run();
  t.same(lab.done, ['vm0 running 512']);
});

t.test('a failed commit is not tried again when the branch returns to it', async (t) => {
  const lab = deployed();
  lab.push({ objects: vms(BROKEN_MIB, 256, 256) });
  lab.push({ error: 'a typo' });
  lab.branch.pop();
  lab.done.length = 0;
  lab.run();
  t.same(lab.done, []);
  t.match(lab.warnings[0], /an earlier deployment of this commit failed or was interrupted/);
});

t.test('the same holds for a deployed commit that has failed at a later try', async (t) => {
  const lab = deployed({ stepSeconds: 30 });
  lab.apply({ type: 'vmDelete', name: 'vm0' });
  lab.run();
  lab.apply({ type: 'hostReachable', hostId: 1, reachable: false });
  lab.apply({ type: 'followResume', name });
  lab.run(180);
  lab.push({ error: 'a typo' });
  lab.branch.pop();
  lab.run();
  t.same(lab.results, ['deployed', 'returned', 'refused', 'refused']);
});

t.test('a server that is away costs two entries, and no commit begins meanwhile', async (t) => {
  const lab = deployed(WINDOW);
  lab.push({ objects: vms(512, 256, 256), systems: systems('first') });
  const { index } = lab.state;
  lab.isGitAway = true;
  lab.run(2);
  lab.wallMs = OPENS_MS;
  lab.run(3000);
  t.equal(lab.state.index, index + 1);
  t.same(lab.warnings, ['FollowBlocked: the server is away']);
  lab.isGitAway = false;
  lab.run();
  t.same(lab.done, ['vm0 running 512']);
  t.same(lab.warnings, []);
});

t.test('a guest that finds no host fails its commit after the time limit', async (t) => {
  const lab = deployed({ stepSeconds: 30 });
  lab.push({ objects: [...vms(256, 256, 256), declaredVm('huge', 1_000_000)] }, 120);
  t.match(lab.follow.outcomes.at(-1), { message: /^a step took longer than 30 s: VM huge / });
});

t.test('a revoked key stops the follow, and its own key ends with it', async (t) => {
  const lab = deployed();
  lab.apply({ type: 'keyRevoke', id: lab.follow.key.id });
  lab.push({ objects: vms(512, 256, 256) });
  t.same(lab.done, []);
  t.match(lab.warnings[0], /^FollowBlocked: its key is revoked/);
  lab.apply({ type: 'keyCreate', name: 'ci', grant: { role: 'admin' }, secretHash: 'c'.repeat(64), ttlSeconds: 3600 });
  lab.apply({ type: 'followSet', name, changes: {}, key: 'ci' });
  lab.run();
  t.same(lab.done, ['vm0 running 512']);
  lab.apply({ type: 'followDelete', name });
  t.equal(lab.state.table('key').size, 1, 'a key of a user stays');
  const other = deployed();
  other.apply({ type: 'followDelete', name });
  t.equal(other.state.table('key').size, 0);
});

t.test('the rollout of a user goes first, and users cannot start the rollout of a follow', async (t) => {
  const lab = deployed(WINDOW);
  lab.push({ objects: vms(256, 256, 256), systems: systems('kernel') });
  const own = lab.follow.change?.rollout?.name ?? '';
  t.match(lab.apply({ type: 'rolloutSet', name: own, action: 'start' }), {
    error: { message: /follow infra controls/ },
  });
  lab.apply({ type: 'rolloutCreate', name: 'mine', spec: sampleRolloutSpec(), plan: true });
  lab.wallMs = OPENS_MS;
  lab.run();
  t.same(lab.done, []);
  t.match(lab.warnings[0], /^FollowWaits: its hosts are part of rollout mine/);
  lab.apply({ type: 'rolloutSet', name: 'mine', action: 'abort' });
  lab.run();
  t.equal(lab.done.length, 3);
});

t.test('a change by hand stays until the next commit or resume, and a host reports its drift', async (t) => {
  const lab = deployed();
  lab.systems.set('n1', 'by-hand');
  const spec = sampleSpec({ source: { kind: 'inline' }, placement: { host: 'n1' }, memoryMib: 300 });
  lab.apply({ type: 'vmUpdate', name: 'vm1', spec, rebuild: false });
  lab.run();
  t.match(lab.follow.hosts[0]?.runs, /by-hand$/);
  t.same(memory(lab), [256, 300, 256]);
  lab.apply({ type: 'followResume', name });
  lab.run();
  t.same(memory(lab), [256, 256, 256]);
  t.equal(lab.follow.hosts[0]?.runs, undefined);
});

t.test('a revert replaces a commit that the window or a pause has cut in half', async (t) => {
  const cuts = {
    window: [
      (lab: FollowCluster) => (lab.wallMs += 2 * HOUR_MS),
      (lab: FollowCluster) => (lab.wallMs += 166 * HOUR_MS),
    ],
    pause: (['followPause', 'followResume'] as const).map((type) => (lab: FollowCluster) => lab.apply({ type, name })),
  };
  for (const [cut, goOn] of Object.values(cuts)) {
    for (const [commit, done] of [
      [{ objects: vms(512, 512, 512) }, ['vm0 running 512', 'vm0 running 256']],
      [{ objects: vms(256, 256, 256), systems: systems('kernel') }, ['n2 reboot kernel', 'n2 live first']],
    ] as const) {
      const lab = deployed(WINDOW);
      lab.wallMs = OPENS_MS;
      lab.push(commit, 0);
      lab.runWhile(() => lab.done.length === 0);
      cut?.(lab);
      lab.push({ objects: vms(256, 256, 256), systems: systems('first') });
      goOn?.(lab);
      lab.run();
      t.same(lab.done, done);
      t.same(lab.results, ['deployed', 'replaced', 'deployed']);
    }
  }
});

t.test('a commit whose hosts cannot take their turns says why, and does not block the next one', async (t) => {
  const lab = deployed();
  lab.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  lab.push({ objects: vms(256, 256, 256), systems: systems('next') });
  const { follow } = lab;
  t.match(isChanging(follow) && nextOf(lab.state, follow), {
    message: /^rollout r\d+ waits: n\d votes, and n3 is away/,
  });
  lab.push({ objects: vms(512, 256, 256), systems: systems('first') });
  t.same(lab.done, ['vm0 running 512']);
});

t.test('a host takes the configuration of its class', async (t) => {
  const lab = deployed();
  lab.join('e1', { settings: { role: 'agent', labels: { class: 'edge' } } });
  lab.push({ objects: vms(256, 256, 256), systems: { ...systems('first'), edge: 'first' } }, 4);
  t.same(lab.follow.change?.hosts, ['n1', 'n2', 'n3', 'e1']);
});

t.test('resume plans a waiting commit again', async (t) => {
  const lab = deployed(WINDOW);
  lab.push({ objects: vms(512, 256, 256), systems: systems('first') });
  lab.apply({ type: 'vmSetPower', name: 'vm0', power: 'stopped' });
  lab.apply({ type: 'followResume', name });
  lab.run();
  t.same(memory(lab), [512, 256, 256]);
  t.same(lab.results, ['deployed', 'deployed']);
});

t.test('the way back from a failed commit brings no removed ssh key back', async (t) => {
  const [ann = '', bob = ''] = ['ann', 'bob'].map((name) => `ssh-ed25519 ${name.padEnd(68, 'A')} ${name}`);
  const keyed = (sizes: number[], ...sshKeys: string[]) => ({
    objects: sizes.map((size, at) => declaredVm(`vm${at}`, size, { source: { kind: 'inline', sshKeys } })),
    systems: systems('first'),
  });
  const lab = new FollowCluster(ALL);
  lab.push(keyed([256, 256], ann, bob));
  lab.push(keyed([512, BROKEN_MIB], ann));
  lab.run(300);
  t.same(
    [lab.results, memory(lab)],
    [
      ['deployed', 'returned'],
      [256, 256],
    ],
  );
  t.same(
    [...lab.state.vms()].map(({ spec }) => keysOf(spec)),
    [[ann], [ann]],
  );
});
