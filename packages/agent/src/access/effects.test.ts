/** Rights follow from what a request does, and objects have one name in policies. */
import { readFile } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import { POLICY_LANGUAGE } from '@n3x/core/model/user/user';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import type { Answer, Teardown } from '../api/test-cluster.ts';
import { guarded, PLAIN } from './test-access.ts';
import { settle, withData } from './test-data.ts';

const MEMBER = { role: 'member', project: 'shop' } as const;
const DISK = { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64 }] } };

/** The action and object of a refusal, or else the status. */
function outcome(answer: Answer): string | number {
  return answer.status === 403
    ? `${answer.at('error.details.action')} ${answer.at('error.details.name')}`
    : answer.status;
}

/** `shop.db` is stopped, and has the volume `data` and the snapshot `old`. The set `shop.dbs` has one VM with a volume. */
async function shop(t: Teardown) {
  const lab = await guarded(t);
  const data = withData(lab);
  const uid = data.vm('shop.db');
  const id = data.snapshot('shop.db', 'old');
  data.stop('shop.db');
  const set = (name: string, template: unknown): void => {
    const limits = { replicas: 1, maxUnavailable: 1, onFailure: 'pause' } as const;
    lab.must({ type: 'vmSetCreate', name, uid: name, template: vmSpecSchema.parse(template), ...limits });
    settle(lab.cluster);
  };
  set('shop.dbs', DISK);
  const policy = (text: string): void => lab.must({ type: 'policySet', name: 'p', text, language: POLICY_LANGUAGE });
  const forbid = (action: string, when = 'true') =>
    policy(`forbid(principal, action == Action::"${action}", resource) when { ${when} };`);
  const as = (user: ReturnType<typeof lab.user>) => async (method: string, path: string, body?: unknown) =>
    outcome(await user.ask(method, `/v1/${path}`, body));
  return { ...lab, ...data, uid, id, set, policy, forbid, as, ann: as(lab.user('ann', MEMBER)) };
}

t.test('scaling needs the rights for the VMs that go or come', async (t) => {
  const lab = await shop(t);
  const ci = lab.as(lab.user('ci', { role: 'deploy', project: 'shop' }));
  const scale = (ask: typeof ci, replicas: number, set = 'dbs') =>
    ask('POST', `sets/shop.${set}/scale?accept=all`, { replicas });
  t.equal(await scale(ci, 0), 'vm.delete shop.dbs-0');
  t.same([await scale(ci, 3), await scale(ci, 1)], [200, 200], 'no VM had these places yet');
  lab.set('shop.ps', { ...PLAIN, priority: 100 });
  t.same([await scale(lab.ann, 3, 'ps'), await scale(lab.ann, 0, 'ps')], ['vm.privileged shop.ps', 200]);
  lab.forbid('vm.create');
  t.equal(await scale(lab.ann, 2), 'vm.create shop.dbs-1');
  t.equal(await lab.ann('POST', 'sets', { name: 'shop.new', template: PLAIN, replicas: 1 }), 'vm.create shop.new-0');
  const objects = [{ kind: 'vmset', name: 'shop.dbs', template: DISK, replicas: 2 }];
  t.equal(await lab.ann('POST', 'collections/shop.app/plan', { objects, take: true }), 200, 'a plan only reads');
  t.equal(await lab.ann('POST', 'collections/shop.app/apply', { objects, take: true }), 'vm.create shop.dbs-1');
  for (const [verb, path, body] of [
    ['update', 'template', { template: { ...DISK, vcpu: 2 } }],
    ['rollback', 'rollback', {}],
    ['stop', 'stop', {}],
  ] as const) {
    lab.forbid(`vm.${verb}`, 'resource.name like "shop.dbs-*"');
    t.equal(await lab.ann('POST', `sets/shop.dbs/${path}`, body), `vm.${verb} shop.dbs-0`);
  }
  lab.policy('permit(principal == User::"ci", action == Action::"vm.delete", resource);');
  t.equal(await scale(ci, 0), 'volume.delete shop.dbs-0.data');
  t.equal(await scale(lab.ann, 0), 200);
});

t.test('a request is decided again if it deletes more by the time it arrives', async (t) => {
  const lab = await shop(t);
  const ci = lab.as(lab.user('ci', { role: 'deploy', project: 'shop' }));
  await ci('GET', 'vms');
  const { promise, resolve } = Promise.withResolvers<void>();
  const { host } = lab.one;
  host.gate = promise;
  const asked = ci('POST', 'sets/shop.dbs/scale', { replicas: 2 });
  while (!host.commands.some(({ command }) => command.type === 'vmSetScale')) await new Promise(setImmediate);
  lab.must({ type: 'vmSetScale', name: 'shop.dbs', replicas: 3 });
  settle(lab.cluster);
  resolve();
  t.equal(await asked, 'vm.delete shop.dbs-2');
  t.equal(lab.state.table('vmset').get('shop.dbs')?.replicas, 3);
});

t.test('every way to a deletion needs its right', async (t) => {
  const lab = await shop(t);
  const { uid, ann } = lab;
  const admin = lab.as(lab.bearer(lab.user('ops', { role: 'admin' }), lab.remoteTwo));
  const disposable = { ...DISK, disposable: true };
  lab.forbid('vm.delete');
  t.equal(await ann('DELETE', 'sets/shop.dbs?keepVolumes=true'), 'vm.delete shop.dbs-0');
  t.equal(await admin('POST', 'vms/shop.db/release'), 'vm.delete shop.db');
  lab.forbid('vm.update');
  t.equal(await ann('POST', `volumes/${uid}/detach`), 'vm.update shop.db');
  t.equal(await ann('POST', `volumes/${uid}/grow`, { sizeMib: 65 }), 'vm.update shop.db');
  t.equal(await ann('POST', 'vms/shop.db/volumes', { name: 'more', sizeMib: 64 }), 'vm.update shop.db');
  lab.forbid('vm.wipe');
  t.equal(await ann('POST', `volumes/${uid}/restore`, { snapshot: 'old' }), 'vm.wipe shop.db');
  t.equal(await ann('POST', 'vms/shop.db/restore', {}), 'vm.wipe shop.db');
  t.equal(await ann('POST', 'vms/shop.db/spec', { spec: disposable }), 'vm.wipe shop.db');
  t.equal(await ann('POST', 'sets/shop.dbs/template', { template: disposable }), 'vm.wipe shop.dbs-0');
  t.equal(await ann('POST', `volumes/${uid}/restore`, { snapshot: 'old', as: 'copy' }), 200);
  t.equal(await ann('POST', `volumes/${uid}/settings`, { replicateSeconds: 60 }), 200);
  const replica = lab.replica('shop.db');
  t.equal(await ann('POST', 'vms/shop.db/failover', { acceptLoss: true }), 'vm.wipe shop.db');
  lab.forbid('snapshot.delete');
  t.equal(await ann('POST', `volumes/${uid}/settings`, { replicateSeconds: 0 }), `snapshot.delete shop.db.${replica}`);
  t.equal(await ann('DELETE', 'vms/shop.db'), 'snapshot.delete shop.db.old');
  t.equal(await ann('POST', `volumes/${uid}/settings`, { snapshotSeconds: 60 }), 200);
  lab.must({ type: 'snapshotDue', purpose: 'schedule', uid, after: 0 });
  const scheduled = `snapshot.delete shop.db.${lab.taken()}`;
  t.equal(await ann('POST', `volumes/${uid}/settings`, { retention: { last: 1 } }), scheduled);
  t.equal(await ann('POST', `volumes/${uid}/settings`, { retention: { last: 30 } }), 200);
  lab.forbid('volume.delete', 'resource.vm == "shop.db"');
  t.equal(await ann('DELETE', 'vms/shop.db'), 'volume.delete shop.db.data');
  t.equal(await ann('POST', `volumes/${uid}/detach`), 200);
  const taker = { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64, from: uid }] } };
  t.equal(await ann('DELETE', `volumes/${uid}`), 'volume.delete shop.db.data');
  t.equal(await ann('POST', 'vms', { name: 'shop.tmp', spec: taker }), 'volume.delete shop.db.data');
  t.equal(await ann('POST', `volumes/${uid}/attach`, { vm: 'shop.db', name: 'tmp' }), 'volume.delete shop.db.data');
  t.equal(await ann('POST', `volumes/${uid}/attach`, { vm: 'shop.db' }), 200);
  lab.forbid('vm.delete', 'resource.name like "shop.dbs-*"');
  t.equal(await admin('DELETE', 'hosts/n1?force=true'), 'vm.delete shop.dbs-0');
});

t.test('a smaller retention of backups needs the right to delete them', async (t) => {
  const lab = await shop(t);
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  lab.must({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  lab.must({ type: 'backupScheduleAdd', name: 'shop.nightly', settings });
  const keep = (days: number) => lab.ann('POST', 'backup-schedules/shop.nightly/settings', { keep: { days } });
  lab.forbid('backup.delete');
  t.match(await keep(1), /^backup.delete/);
  lab.must({ type: 'backupDue', hostId: 1, name: 'shop.db', schedule: 'shop.nightly', slotMs: Date.now() });
  lab.forbid('backup.delete', 'resource.vm == "shop.db"');
  t.same([await keep(1), await keep(8)], ['backup.delete shop.db', 200]);
});

t.test('the policy in the manual keeps the data of a VM', async (t) => {
  const lab = await shop(t);
  const page = await readFile(new URL('../../../../docs/guides/access.md', import.meta.url), 'utf8');
  const text = [...page.matchAll(/```cedar\n(.*?)```/gs)].find(([block]) => block.includes('resource.vm'))?.[1];
  t.equal((await lab.root('PUT', '/v1/policies/keep', { text })).status, 200);
  for (const path of ['vms/shop.db', 'snapshots/old', 'sets/shop.dbs'])
    t.match(await lab.ann('DELETE', path), /delete/);
  t.equal(await lab.ann('POST', 'vms/shop.db/recreate-volumes', {}), 'vm.wipe shop.db');
  t.equal(await lab.ann('POST', `volumes/${lab.uid}/detach`), 200);
  t.equal(await lab.ann('DELETE', `volumes/${lab.uid}`), 'volume.delete shop.db.data');
});

t.test('a policy decides the same for every spelling', async (t) => {
  const lab = await shop(t);
  const { uid, id } = lab;
  const both = lab.user('both', MEMBER, { role: 'member', project: 'blog' });
  const eye = lab.as(lab.user('eye', { role: 'viewer', project: 'shop' }));
  const all = async (ask = lab.as(both)) => {
    const refs = [uid, 'shop.db.data', 'shop.db-data', 'db.data', 'db-data'];
    const found = new Set<string | number>();
    for (const ref of refs) found.add(await ask('POST', `volumes/${ref}/settings`, { replicas: 1 }));
    return [...found];
  };
  const names = ['like "shop.db*"', '== "shop.db.data"', '== "shop.db-data"', `== "${uid}"`];
  for (const when of [...names.map((one) => `resource.name ${one}`), 'resource.vm == "shop.db"']) {
    lab.forbid('volume.set', when);
    lab.one.host.notes.length = 0;
    t.same(await all(), ['volume.set shop.db.data'], when);
    t.same(
      [...new Set(lab.one.host.notes.map(({ project, object }) => `${project} ${object}`))],
      ['shop shop.db.data'],
    );
    t.equal((await both.ask('GET', `/v1/can?action=volume.set&name=${uid}`)).at('allowed'), false);
  }
  lab.forbid('volume.set', '!(resource.name like "shop.db.*")');
  t.same(await all(), [200], 'the other spellings do not spoil an exception');
  for (const name of ['shop.db.data', uid]) {
    lab.policy(`permit(principal, action == Action::"volume.set", resource == Volume::"${name}");`);
    t.same(await all(eye), [200], `a permit for ${name}`);
  }
  lab.policy('permit(principal, action == Action::"volume.set", resource) unless { resource.name like "shop.db.*" };');
  t.same(await all(eye), ['volume.set shop.db.data']);
  lab.forbid('volume.set', 'resource.name == "db-data"');
  t.equal(await lab.ann('POST', 'volumes/db-data/settings', { replicas: 1 }), 'volume.set shop.db.data');
  for (const when of ['resource.name == "shop.db.old"', `resource.name == "${id}"`, 'resource.vm == "shop.db"']) {
    lab.forbid('snapshot.delete', when);
    for (const ref of [id, 'old']) t.equal(await lab.ann('DELETE', `snapshots/${ref}`), 'snapshot.delete shop.db.old');
  }
  lab.forbid('volume.restore', 'resource.name == "shop.db.data"');
  t.equal(await lab.ann('POST', 'vms/shop.db/restore', {}), 'volume.restore shop.db.data');
  lab.forbid('volume.set');
  await both.ask('POST', '/v1/volumes/none/settings', { replicas: 1 });
  t.same([lab.one.host.notes.at(-1)?.policies, lab.one.host.notes.at(-1)?.project], [['p'], undefined]);
});

t.test('a refusal tells a stranger neither the name nor the project of a volume', async (t) => {
  const lab = await shop(t);
  const bob = lab.user('bob', { role: 'member', project: 'blog' });
  const refusal = async (uid: string) => (await bob.ask('DELETE', `/v1/volumes/${uid}`)).text.replaceAll(uid, 'UID');
  t.equal(await refusal('v9999-0'), await refusal(lab.uid));
  t.match(lab.one.host.notes.at(-1), { project: 'shop', object: 'shop.db.data' });
});

t.test('protection binds the socket too, and a policy can reserve lifting it', async (t) => {
  const lab = await shop(t);
  t.equal(await lab.ann('POST', 'vms/shop.db/protect'), 200);
  t.equal((await lab.root('GET', '/v1/vms/shop.db')).at('protected'), true);
  t.match(await lab.root('DELETE', '/v1/vms/shop.db'), { status: 422, text: /VM shop.db is protected/ });
  lab.forbid('vm.unprotect');
  t.equal(await lab.ann('POST', 'vms/shop.db/unprotect'), 'vm.unprotect shop.db');
  t.equal((await lab.root('POST', '/v1/vms/shop.db/unprotect')).at('vm.protected'), undefined);
  t.equal(await lab.ann('DELETE', 'vms/shop.db'), 200);
});

t.test('a new project inherits nothing of a deleted one with its name', async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  data.vm('blog.treasure');
  data.snapshot('blog.treasure', 'treasure');
  const job = String((await lab.root('POST', '/v1/vms/blog.treasure/export', {})).at('job.name'));
  lab.must({ type: 'vmDelete', name: 'blog.treasure' });
  settle(lab.cluster);
  t.match(await lab.root('DELETE', '/v1/projects/blog'), { status: 422, text: `backup cancel ${job}` });
  lab.must({ type: 'backupCancel', job });
  lab.must({ type: 'projectDelete', name: 'blog' });
  lab.must({ type: 'projectCreate', name: 'blog', quotas: {} });
  lab.vm('blog.new');
  const bob = lab.user('bob', { role: 'owner', project: 'blog' });
  const all = lab.user('all', { role: 'viewer' });
  const watches = await Promise.all(['', '&project=blog'].map((query) => bob.open(`/v1/watch?from=0${query}`)));
  t.equal((await bob.ask('GET', `/v1/backup-jobs/${job}/file`)).status, 404);
  for (const path of ['backup-jobs', 'snapshots', 'volumes'])
    t.same((await bob.ask('GET', `/v1/${path}`)).at('items'), []);
  const events = await bob.ask('GET', '/v1/events');
  t.match((await all.ask('GET', '/v1/events?project=blog')).text, /treasure/, 'a role in the whole cluster sees them');
  await bob.ask('POST', '/v1/logout');
  for (const seen of [events.text, ...(await Promise.all(watches.map((one) => text(one))))]) {
    t.same([/blog\.new/.test(seen), seen.match(/.{0,60}(treasure|Deleted|removed)/g)], [true, null]);
  }
});

t.test('the checks and tests of a schedule need the rights to run them by hand', async (t) => {
  const lab = await shop(t);
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  lab.must({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const checked = { ...settings, verifyDays: 7 };
  t.equal(await lab.ann('PUT', 'backup-schedules/shop.nightly', checked), 'backuptarget.verify vault');
  lab.must({ type: 'backupScheduleAdd', name: 'shop.nightly', settings: checked });
  const set = (changes: object) => lab.ann('POST', 'backup-schedules/shop.nightly/settings?accept=all', changes);
  t.equal(await set({ testDays: 30 }), 200);
  lab.forbid('backup.test', 'resource.vm == "shop.db"');
  t.same([await set({ select: { tier: 'web' } }), await set({ select: {} })], [200, 'backup.test shop.db']);
  lab.forbid('vm.create');
  t.match(await set({ testDays: 1 }), /^vm.create/);
  t.equal(await set({ testDays: null }), 200);
});

t.test('a rollback needs no rights for the settings that it leaves alone', async (t) => {
  const lab = await shop(t);
  const update = (changes: object): void =>
    lab.must({
      type: 'vmUpdate',
      name: 'shop.db',
      spec: vmSpecSchema.parse({ ...lab.state.vm('shop.db')?.spec, ...changes }),
      rebuild: false,
    });
  update({ priority: 100 });
  update({ priority: 50, vcpu: 2 });
  t.equal(await lab.ann('POST', 'vms/shop.db/rollback', { to: 1 }), 200);
  t.has(lab.state.vm('shop.db')?.spec, { priority: 50, vcpu: 1 });
});
