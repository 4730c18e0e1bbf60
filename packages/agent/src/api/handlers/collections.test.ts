import type { PlanView } from '@n3x/core/api/collection-routes';
import { assert } from '@n3x/core/base/assert';
import { checkInvariants } from '@n3x/core/machine/invariants';
import { vxlanOf } from '@n3x/core/model/network/network';
import t, { type Test } from 'tap';
import { guarded, PLAIN } from '../../access/test-access.ts';
import { USED_IMAGE } from '../test-cluster.ts';

const vm = (name: string, spec = {}, more = {}) => ({ kind: 'vm', name, spec: { ...PLAIN, ...spec }, ...more });
const set = (replicas: number, template = {}) => ({
  kind: 'vmset',
  name: 'api',
  replicas,
  template: { ...PLAIN, ...template },
});
const network = (name: string, third: number, spec = {}) => ({
  kind: 'network',
  name,
  spec: { ipv4: { subnet: `10.9.${third}.0/24` }, ...spec },
});
const DATA = { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64 }] } };
const FLAKE = { source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'web' } };

const image = (name: string) => ({
  kind: 'image',
  name,
  source: { type: 'url', url: `http://me:pw@127.0.0.1/${name}` },
});
const NIGHTLY = {
  kind: 'backupschedule',
  name: 'nightly',
  target: 'nas',
  at: ['02:30'],
  timeZone: 'UTC',
  keep: { days: 7 },
};
const NAS = { repository: '/mnt/nas', keyFile: '/key' };

async function start(t: Test) {
  const hosts = await guarded(t);
  const plan = async (objects: object[], flags = {}, name = 'one') =>
    (await hosts.root('POST', `/v1/collections/${name}/plan`, { objects, ...flags })).json as PlanView;
  const apply = (objects: object[], flags = {}, name = 'one') =>
    hosts.root('POST', `/v1/collections/${name}/apply`, { objects, ...flags });
  const { state } = hosts.cluster;
  assert(state !== null, 'there is a cluster');
  return { ...hosts, state, plan, apply };
}

t.test('objects come in any order, and each gets its own identifiers', async (t) => {
  const { apply, state } = await start(t);
  const auto = { link: { vxlan: 'auto' } };
  const files = [
    vm('new.a', DATA),
    vm('new.b', { source: { ...DATA.source, interfaces: [{ type: 'tap', network: 'lan' }] } }),
    { kind: 'project', name: 'new', approved: { networks: ['lan'] } },
    ...[network('lan', 0, auto), network('dmz', 1, auto), set(2)],
  ];
  t.match(await apply(files), { status: 200, json: { changed: true } });
  t.strictSame(checkInvariants(state), []);
  t.equal(new Set([...state.table('network').all()].map(vxlanOf)).size, 2);
  t.not(state.vm('new.a')?.volumes?.[0]?.uid, state.vm('new.b')?.volumes?.[0]?.uid);
  const { index } = state;
  t.strictSame((await apply(files.toReversed())).json, { changed: false, index });
});

t.test('a removed line removes its setting', async (t) => {
  const { apply, root } = await start(t);
  const project = { kind: 'project', name: 'new' };
  const short = [network('lan', 0), project, vm('web')];
  await apply(short);
  const exported = async () => Object((await root('GET', '/v1/export')).json).items;
  const before = await exported();
  await apply([
    network('lan', 0, {
      ipv4: { subnet: '10.9.0.0/24', gateway: '10.9.0.1', exclude: ['10.9.0.7'] },
      dns: ['10.9.0.2'],
    }),
    { ...project, quotas: { vms: { maximum: 3 } }, strategy: 'manual', approved: { sources: ['github:a/b'] } },
    vm('web', { labels: { a: 'b' }, priority: 3 }),
  ]);
  t.notSame(await exported(), before);
  await apply(short);
  t.strictSame(await exported(), before);
});

t.test('the plan says why a guest restarts, and where new ones go', async (t) => {
  const { apply, plan, cluster } = await start(t);
  await apply([vm('a'), vm('b')]);
  for (const name of ['a', 'b']) cluster.assign(name, 1);
  t.match((await plan([vm('a', { vcpu: 2 }), vm('b', { priority: 1 }), vm('c', { memoryMib: 9e6 }), set(2)])).objects, [
    { restarts: true, drift: false, fields: [{ path: 'spec.vcpu', old: 1, new: 2 }], notes: [/because of vcpu$/] },
    { restarts: false, notes: [/without a restart/] },
    { action: 'create', placements: [{ host: null, summary: /memory|GiB/ }] },
    {
      placements: [
        { name: 'api-0', host: /^n/ },
        { name: 'api-1', host: /^n/ },
      ],
    },
  ]);
});

t.test('a plan survives placements, but no change by a user', async (t) => {
  const { apply, plan, cluster, root, state } = await start(t);
  await apply([vm('a')]);
  const first = await plan([vm('a'), vm('b')]);
  cluster.assign('a', 1);
  t.equal((await apply([vm('a'), vm('b')], { plan: first.id })).status, 200);
  const second = await plan([vm('a'), vm('c')]);
  t.equal((await apply([vm('a'), vm('c', { vcpu: 2 })], { plan: second.id })).status, 409, 'other files');
  await root('POST', '/v1/vms/a/stop');
  t.equal((await apply([vm('a'), vm('c')], { plan: second.id })).status, 409);
  t.equal(state.vm('c'), undefined);
  t.match((await plan([vm('a')])).objects, [{ action: 'none' }], 'files without power leave it alone');
});

t.test('one refusal stops everything, but a quota can fall together with its VMs', async (t) => {
  const { apply, state } = await start(t);
  const project = (maximum: number) => ({ kind: 'project', name: 'new', quotas: { vcpu: { maximum } } });
  const refused = await apply([project(4), vm('new.a', { vcpu: 4 }), vm('new.b')]);
  t.match(refused.json, { error: { code: 'N3X_REFUSED', message: /nothing was done, because of vm new.b/ } });
  t.equal(state.table('project').get('new'), undefined);
  await apply([project(4), vm('new.a', { vcpu: 4 })]);
  t.equal((await apply([project(1), vm('new.a')])).status, 200);
});

t.test('foreign objects change only with take, and are never pruned', async (t) => {
  const hosts = await start(t);
  const { apply, plan, state } = hosts;
  hosts.vm('hand');
  await apply([vm('other')], {}, 'two');
  t.match((await plan([vm('hand'), vm('other', { vcpu: 2 })])).objects, [
    { action: 'none' },
    { action: 'refuse', notes: [/collection two/] },
  ]);
  await apply([vm('hand')]);
  await apply([], { prune: true });
  t.equal(state.vmCount, 2);
  await apply([vm('hand')], { take: true });
  await apply([], { prune: true });
  t.strictSame(
    [...state.vms()].map(({ name }) => name),
    ['other'],
  );
});

t.test('no apply deletes data', async (t) => {
  const { apply, plan, cluster, must, state } = await start(t);
  await apply([vm('db', DATA), vm('own', FLAKE), set(1, DATA)]);
  for (const name of ['db', 'own']) cluster.assign(name, 1);
  must({
    type: 'vmSetStep',
    name: 'api',
    uid: state.table('vmset').get('api')?.uid ?? '',
    step: { type: 'create', ordinal: 0 },
  });
  t.match((await plan([vm('db'), set(0, DATA)], { prune: true })).objects, [
    { action: 'refuse', notes: [/volume/] },
    { action: 'keep', notes: [/keep data outside of volumes/] },
    { action: 'refuse', notes: [/data of api-0/] },
  ]);
  await apply([], { prune: true });
  t.match([state.vm('db'), state.vm('own')], [{ deleting: true, volumes: [{ keep: true }] }, { deleting: false }]);
});

t.test('pruning spares the disks of modules, and the network of a new set', async (t) => {
  const { apply, plan, cluster } = await start(t);
  const source = { kind: 'inline', modules: [{ kind: 'text', name: 'a.nix', text: '{}' }] };
  await apply([network('lan', 0), vm('a', { source }), vm('b', { source })]);
  for (const name of ['a', 'b']) cluster.assign(name, 1);
  cluster.reportPlaces('a', [USED_IMAGE]);
  const onLan = set(1, { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] } });
  const { objects } = await plan([onLan], { prune: true });
  t.strictSame(
    objects.map(({ action }) => action),
    ['keep', 'keep', 'delete', 'create'],
  );
});

t.test('each change needs the permission of its own route', async (t) => {
  const hosts = await start(t);
  const deploy = hosts.user('ci', { role: 'deploy', project: 'shop' }, { role: 'viewer', project: 'blog' });
  const viewer = hosts.user('eye', { role: 'viewer', project: 'shop' });
  const status = async (objects: object[], flags = {}, who = deploy, path = 'shop.app/apply') =>
    (await who.ask('POST', `/v1/collections/${path}`, { objects, ...flags })).status;
  hosts.vm('blog.web');
  t.equal(await status([vm('shop.web')]), 200);
  const before = [...hosts.state.vms()];
  const refused = {
    'another project': await status([vm('shop.ok'), vm('blog.new')]),
    'a foreign collection': await status([vm('shop.ok')], {}, deploy, 'blog.app/apply'),
    take: await status([vm('blog.web')], { take: true }),
    prune: await status([], { prune: true }),
    stop: await status([vm('shop.web', {}, { power: 'stopped' })]),
    flake: await status([vm('shop.own', FLAKE)]),
    quota: await status([{ kind: 'project', name: 'shop', quotas: { vms: { maximum: 99 } } }], { take: true }),
    network: await status([network('lan', 0)]),
    target: await status([{ kind: 'backuptarget', name: 'nas', ...NAS }]),
    download: await status([image('shop.a')]),
    'settings of a volume': await status([vm('shop.db', DATA, { volumes: { data: { replicas: 2 } } })]),
    'a viewer applies': await status([vm('shop.ok')], {}, viewer),
    'a viewer plans elsewhere': await status([vm('blog.web')], {}, viewer, 'shop.app/plan'),
  };
  for (const [what, found] of Object.entries(refused)) t.equal(found, 403, what);
  t.strictSame([...hosts.state.vms()], before);
  t.equal(await status([vm('shop.web', { vcpu: 2 })], {}, viewer, 'shop.app/plan'), 200);
  t.notMatch(JSON.stringify((await viewer.ask('GET', '/v1/export')).json), /blog/);
  const member = hosts.user('all', { role: 'member' });
  t.equal(await status([network('lan', 0)], {}, member), 403, 'also for a user who sees everything');
  t.equal(await status([vm('own', FLAKE)], {}, member), 403);
});

t.test('a retry gets the first answer', async (t) => {
  const { user, plan } = await start(t);
  const admin = user('boss', { role: 'admin' });
  const { id } = await plan([vm('a')]);
  const send = (name: string) =>
    admin.ask('POST', '/v1/collections/one/apply', { objects: [vm(name)], plan: id }, { 'n3x-request-id': 'same' });
  const first = await send('a');
  t.match(first.json, { changed: true });
  t.strictSame((await send('a')).json, first.json);
  t.equal((await send('b')).status, 409);
});

t.test('empty lists of addresses are no difference', async (t) => {
  const { apply } = await start(t);
  const link = { vxlan: 'auto' };
  const empty = network('lan', 0, { link, dns: [], ipv4: { subnet: '10.9.0.0/24', exclude: [] } });
  t.match(await apply([empty]), { json: { changed: true } });
  for (const one of [empty, network('lan', 0, { link })]) t.match(await apply([one]), { json: { changed: false } });
  t.match(await apply([network('lan', 0, { link, rules: [] })]), { json: { changed: true } });
});

t.test('a new volume needs the permission to create it', async (t) => {
  const { user } = await start(t);
  const body = (...names: string[]) => {
    const volumes = names.map((name) => ({ name, sizeMib: 64 }));
    return { objects: [vm('shop.db', { source: { kind: 'inline', volumes } })] };
  };
  const status = async (role: 'member' | 'viewer', ...names: string[]) =>
    (
      await user(`${role}${names.length}`, { role, project: 'shop' }).ask(
        'POST',
        '/v1/collections/shop.app/apply',
        body(...names),
      )
    ).status;
  t.same(
    [await status('member', 'a'), await status('viewer', 'a', 'b'), await status('member', 'a', 'b')],
    [200, 403, 200],
  );
});

t.test("a file cannot size a user's own flake, but it can protect its volumes", async (t) => {
  const { apply, plan, cluster, state } = await start(t);
  const large = vm('own', { ...FLAKE, memoryMib: 200 });
  t.match((await plan([large])).objects, [{ noteCodes: [/^SizeFromFlake$/], notes: [/set microvm.mem there$/] }]);
  await apply([large]);
  cluster.assign('own', 1);
  cluster.reportPlaces('own', [{ type: 'image', path: 'var.img', mountPoint: '/var', sizeMib: 64, fsType: 'ext4' }]);
  t.match(await apply([{ ...large, volumes: { var: { replicas: 2 } } }]), { json: { changed: true } });
  t.same(state.vm('own')?.volumes?.[0]?.protection, { replicas: 2 });
});

t.test('a refusal names the order of volumes', async (t) => {
  const { apply, plan } = await start(t);
  const db = (...names: string[]) =>
    vm('db', { source: { kind: 'inline', volumes: names.map((name) => ({ name, sizeMib: 64 })) } });
  await apply([db('b', 'a')]);
  t.match(JSON.stringify(await plan([db('a', 'b')])), 'list them as b, a');
});

t.test(
  'an export has images, backups and the settings of volumes, and gives the same in another cluster',
  async (t) => {
    const through = async (objects: object[]) => {
      const { apply, root, state, cluster } = await start(t);
      cluster.apply({ type: 'backupTargetAdd', name: 'nas', settings: NAS });
      t.match(await apply(objects, { take: true }), { status: 200 });
      t.match(await apply(objects), { json: { changed: false } });
      t.strictSame(checkInvariants(state), []);
      t.equal(new Set([...state.table('image').all()].map(({ id }) => id)).size, 2);
      const { items, more } = Object((await root('GET', '/v1/export')).json);
      return [...items, ...more].map(({ object, settings }) => ({ ...object, ...settings }));
    };
    const db = vm('db', DATA, { protected: true, volumes: { data: { replicateSeconds: 300 } } });
    const first = await through([db, NIGHTLY, image('a'), image('b')]);
    t.match(first.slice(-5), [db, NAS, NIGHTLY, { source: { url: 'http://127.0.0.1/a' } }, { name: 'b' }]);
    t.strictSame(await through(first), first);
  },
);

t.test('a file grows a volume, and its true size restarts nothing', async (t) => {
  const { apply, plan, root, state, cluster } = await start(t);
  const sized = (sizeMib: number) => [vm('db', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib }] } })];
  await apply(sized(64));
  cluster.assign('db', 1);
  const made = state.vm('db');
  assert(made?.volumes !== undefined, 'it has a volume');
  state.put({ ...made, volumes: made.volumes.map((volume) => ({ ...volume, created: true })) });
  t.match((await plan(sized(128))).objects, [{ action: 'change', restarts: false, fields: [{ old: 64, new: 128 }] }]);
  await apply(sized(128));
  t.match(state.vm('db'), { generation: made.generation, volumes: [{ sizeMib: 128 }] });
  t.match(Object((await root('GET', '/v1/export')).json).items.at(-1).object, sized(128)[0]);
  for (const size of [64, 128]) t.match((await plan(sized(size))).objects, [{ action: 'none' }]);
  t.match((await plan(sized(96))).objects, [{ action: 'refuse', notes: [/never shrink/] }]);
});

t.test('wrong images, schedules and settings are refused, and a schedule changes in place', async (t) => {
  const { apply, plan, state, cluster } = await start(t);
  cluster.apply({ type: 'backupTargetAdd', name: 'nas', settings: NAS });
  for (const [object, why] of [
    [{ ...NIGHTLY, timeZone: 'Europe/Nowhere' }, /not a time zone/],
    [{ ...image('a'), source: { type: 'upload' } }, /image create a FILE/],
    [{ ...image('a'), source: { type: 'catalogue', entry: 'debian/1' } }, /catalogue has no/],
    [vm('db', DATA, { volumes: { date: {} } }), /settings for a volume date/],
  ] as const) {
    t.match((await plan([object])).objects, [{ action: 'refuse', notes: [why] }]);
  }
  await apply([NIGHTLY]);
  t.match((await plan([{ ...NIGHTLY, keep: { days: 2 } }])).objects, [{ action: 'change', notes: [/sooner/] }]);
  await apply([], { prune: true });
  t.equal(state.table('backupschedule').size, 0);
});
