import { text } from 'node:stream/consumers';
import { networkSpecSchema } from '@n3x/core/model/network/network';
import t from 'tap';
import { FLAKE_SPEC } from '../api/test-cluster.ts';
import { guarded, PLAIN } from './test-access.ts';

const MEMBER = { role: 'member', project: 'blog' } as const;
const inline = (source: object, rest = {}) => ({ source: { kind: 'inline', ...source }, ...rest });
const DISK = inline({ volumes: [{ name: 'data', sizeMib: 64 }] });
const LAN = {
  type: 'networkCreate',
  name: 'lan',
  spec: networkSpecSchema.parse({ ipv4: { subnet: '10.0.0.0/24' } }),
} as const;

t.test('a refusal names action, object and role, whether or not the object exists', async (t) => {
  const lab = await guarded(t);
  const dev = lab.user('dev', MEMBER);
  const before = await dev.ask('POST', '/v1/vms/shop.web/stop');
  lab.vm('shop.web');
  t.match(await dev.ask('POST', '/v1/vms/shop.web/stop'), { status: 403, text: before.text });
  t.equal(
    before.at('error.message'),
    'dev may not do vm.stop on shop.web: that needs the role operator in project shop',
  );
  t.equal((await dev.ask('GET', '/v1/vms/blog.web')).status, 404);
  for (const path of ['vms/blog', 'vms/blogs.web', 'vms?project=shop', 'vms?project=none', 'locks', 'hosts/n1/drain']) {
    t.equal((await dev.ask('GET', `/v1/${path}`)).status, 403, path);
  }
  t.match((await dev.ask('GET', '/v1/can?action=vm.stop&name=shop.web')).json, {
    allowed: false,
    message: before.at('error.message'),
  });
  t.equal((await dev.ask('GET', '/v1/can?action=vm.stop&project=blog')).at('allowed'), true);
  t.equal((await dev.ask('GET', '/v1/can?action=host.drain&project=blog')).at('allowed'), false);
  t.match((await dev.ask('GET', '/v1/can?action=vm.craete')).text, /did you mean vm.create/);
  t.equal((await dev.ask('GET', '/v1/can?action=vm.stop&principal=other')).status, 403);
});

for (const other of ['shop.treasure-chest-one', 'treasure-chest-one']) {
  t.test(`nothing names ${other} to another project`, async (t) => {
    const lab = await guarded(t);
    const dev = lab.user('dev', { role: 'privileged', project: 'blog' });
    const watch = text(await dev.open('/v1/watch?from=0'));
    const seen: string[] = [];
    const inspect = async (path: string, body?: unknown) => {
      const answer = await dev.ask(body === undefined ? 'GET' : 'POST', `/v1/${path}`, body);
      seen.push(answer.text);
      return answer.text;
    };
    const port = { interfaces: [{ type: 'user' }], forwards: [{ hostPort: 8080, guestPort: 80 }] };
    const address = inline({ interfaces: [{ type: 'tap', network: 'lan', ipv4: '10.0.0.5' }] });
    const large = (priority: number, host = 'n1') => inline({}, { memoryMib: 6000, priority, placement: { host } });
    lab.must(LAN);
    lab.vm(`${other}-port`, inline(port), 2);
    lab.vm(`${other}-address`, address);
    lab.vm(`${other}-disk`, DISK);
    lab.vm(`${other}-low`, large(0, 'n2'), 2);
    t.match(await inspect('vms/plan', { name: 'blog.new', spec: inline(port) }), /in use by \(hidden\)/);
    t.match(await inspect('vms/plan', { name: 'blog.new', spec: large(9, 'n2') }), /after preempting \(hidden\)/);
    t.match(await inspect('sets/plan', { name: 'blog.new', template: large(9, 'n2'), replicas: 1 }), /hidden/);
    t.match(await inspect('vms', { name: 'blog.new', spec: address }), /VM \(hidden\) has it/);
    lab.must({ type: 'vmDelete', name: `${other}-address` });
    t.match(await inspect('vms', { name: 'blog.new', spec: address }), /VM \(hidden\) had it/);

    const preempt = (name: string, victim: string, hostId: number) => {
      const [vm, { uid = '', assignment } = {}] = [name, victim].map((one) => lab.cluster.state?.vm(one));
      const named = { name: victim, uid, epoch: assignment?.epoch ?? 0 };
      lab.must({
        type: 'vmPreempt',
        name,
        uid: vm?.uid ?? '',
        hostId,
        baseIndex: vm?.modifiedIndex ?? 0,
        victims: [named],
      });
      return named;
    };
    lab.vm('blog.low', large(0), 1);
    lab.vm('blog.high', large(9, 'n2'));
    lab.vm(other, large(9));
    const victim = preempt(other, 'blog.low', 1);
    preempt('blog.high', `${other}-low`, 2);
    for (const path of ['vms/blog.low', 'vms/blog.low/placement', 'vms/blog.high'])
      t.match(await inspect(path), /hidden/, path);
    await inspect('vms/blog.low/migrate/cancel', {});
    await inspect('vms/blog.low/migrate', {});
    lab.must({ type: 'vmRemoved', hostId: 1, ...victim });
    for (const path of [
      'vms',
      'sets',
      'volumes',
      'volumes/data',
      'projects',
      'events',
      'vms/blog.high/placement?asOf=decision',
    ])
      await inspect(path);
    await dev.ask('POST', '/v1/logout');
    t.match(await watch, /blog\.low/);
    t.same([...seen, await watch].join().match(/.{0,60}(treasure|shop)/g), null);
  });
}

t.test('hints stay in the project', async (t) => {
  const lab = await guarded(t);
  lab.must({ type: 'projectCreate', name: 'blag', quotas: {} });
  lab.vm('blag.web');
  lab.vm('blog.mail');
  const dev = lab.user('dev', MEMBER);
  t.match((await lab.root('GET', '/v1/vms/blog.web')).text, /blag/);
  for (const method of ['GET', 'DELETE']) t.notMatch((await dev.ask(method, '/v1/vms/blog.web')).text, /blag/);
  t.match((await dev.ask('GET', '/v1/vms/blog.mall')).text, /did you mean blog.mail/);
});

t.test('a volume crosses projects only with rights in both', async (t) => {
  const lab = await guarded(t);
  lab.vm('shop.db', DISK, 1);
  lab.vm('blog.db', DISK, 1);
  const uid = lab.cluster.state?.vm('shop.db')?.volumes?.[0]?.uid;
  const shop = { role: 'member', project: 'shop' } as const;
  const spec = inline({ volumes: [{ name: 'data', sizeMib: 64, from: uid }] });
  const tries = async (caller: ReturnType<typeof lab.user>) => [
    await caller.ask('POST', `/v1/volumes/${uid}/attach`, { vm: 'blog.db' }),
    await caller.ask('POST', '/v1/vms', { name: 'blog.new', spec }),
    await caller.ask('POST', '/v1/vms/plan', { name: 'blog.new', spec }),
    await caller.ask('POST', '/v1/vms/blog.db/spec', { spec }),
    await caller.ask('POST', '/v1/sets', { name: 'blog.set', template: spec, replicas: 1 }),
  ];
  for (const { status, text } of await tries(lab.user('target', MEMBER)))
    t.same([status, /shop/.test(text)], [403, false]);
  for (const { status } of await tries(lab.user('source', shop))) t.equal(status, 403);
  for (const { status } of await tries(lab.user('both', shop, MEMBER))) t.not(status, 403);
});

t.test('members run only what their project approves', async (t) => {
  const lab = await guarded(t);
  const dev = lab.user('dev', { role: 'owner', project: 'blog' });
  const trusted = lab.user('trusted', { role: 'privileged', project: 'blog' });
  lab.must(LAN);
  lab.vm('blog.web');
  await dev.ask('POST', '/v1/sets', { name: 'blog.set', template: PLAIN, replicas: 1 });
  const approve = { sources: ['github:me/vms'] };
  t.equal((await dev.ask('POST', '/v1/projects/blog/settings', { approve })).status, 403);
  await lab.root('POST', '/v1/projects/blog/settings', { approve });
  const flake = (ref: string) => ({ source: { ...FLAKE_SPEC.source, ref } });
  const probe = { type: 'command', argv: ['/bin/true'] };
  const specs = [
    ...['github:me/vms2', 'github:me/vms/abcdef', 'github:me/vms?host=example.org', 'path:/etc'].map(flake),
    { source: { ...FLAKE_SPEC.source, networks: [{ network: 'lan' }] } },
    inline({ modules: [{ kind: 'text', name: 'm', text: '{}' }] }),
    inline({ modules: [{ kind: 'flake', ref: 'github:other/vms', attribute: 'm' }] }),
    inline({ nixpkgs: 'github:other/nixpkgs' }),
    inline({ microvm: 'github:other/microvm' }),
    ...[
      { type: 'bridge', bridge: 'br0' },
      { type: 'macvtap', link: 'eth0' },
      { type: 'tap' },
      { type: 'tap', network: 'lan' },
    ].map((one) => inline({ interfaces: [one] })),
    inline({ interfaces: [{ type: 'user' }], forwards: [{ hostPort: 7420, guestPort: 22 }] }),
    ...[{ readiness: probe }, { health: { probe } }, { priority: 1 }].map((rest) => inline({}, rest)),
  ];
  for (const [at, spec] of specs.entries()) {
    const answers = [
      await dev.ask('POST', '/v1/vms', { name: 'blog.new', spec }),
      await dev.ask('POST', '/v1/vms/blog.web/spec', { spec }),
      await dev.ask('POST', '/v1/sets', { name: 'blog.new', template: spec, replicas: 1 }),
      await dev.ask('POST', '/v1/sets/blog.set/template', { template: spec }),
    ];
    t.same(
      answers.map((one) => one.at('error.details.action')),
      Array(4).fill('vm.privileged'),
      JSON.stringify(spec),
    );
    t.equal((await trusted.ask('POST', '/v1/vms', { name: `blog.vm${at}`, spec })).status, 201);
  }
  const module = inline({ modules: [{ kind: 'flake', ref: 'github:me/vms', attribute: 'm' }] });
  for (const spec of [module, PLAIN]) {
    t.equal((await dev.ask('POST', '/v1/vms/blog.web/spec', { spec })).status, 200);
    t.equal((await dev.ask('POST', '/v1/sets/blog.set/template', { template: spec })).status, 200);
  }
  await lab.root('POST', '/v1/projects/blog/settings', { withdraw: approve });
  for (const path of ['vms/blog.web', 'sets/blog.set']) {
    for (const body of [{}, { to: 2 }])
      t.equal((await dev.ask('POST', `/v1/${path}/rollback`, body)).status, 403, path);
  }
});

t.test('a new project does not inherit the grants of a deleted one', async (t) => {
  const lab = await guarded(t);
  const dev = lab.user('dev', MEMBER);
  lab.must({ type: 'projectDelete', name: 'blog' });
  lab.must({ type: 'projectCreate', name: 'blog', quotas: {} });
  t.equal((await dev.ask('GET', '/v1/projects/blog')).status, 403);
});

t.test('approvals and policies can be narrow', async (t) => {
  const lab = await guarded(t);
  const dev = lab.user('dev', MEMBER);
  lab.must(LAN);
  await lab.root('POST', '/v1/projects/blog/settings', {
    approve: { sources: ['github:me/vms#web'], networks: ['lan'] },
  });
  let count = 0;
  const create = async (spec: unknown) =>
    (await dev.ask('POST', '/v1/vms', { name: `blog.vm${count++}`, spec })).status;
  t.equal(await create(FLAKE_SPEC), 201);
  t.equal(await create({ source: { ...FLAKE_SPEC.source, attribute: 'db' } }), 403);
  t.equal(await create(inline({ nixpkgs: 'github:me/vms' })), 403);
  t.equal(await create(inline({ interfaces: [{ type: 'tap', network: 'lan' }] })), 201);
  t.equal(await create(inline({ interfaces: [{ type: 'tap', network: 'lan', routed: true }] })), 403);
  const user = inline({ interfaces: [{ type: 'user' }] });
  t.equal(await create(user), 201);
  await lab.root('PUT', '/v1/policies/nets', { text: 'forbid(principal, action == Action::"vm.usernet", resource);' });
  t.same([await create(user), await create(PLAIN)], [403, 201]);
});
