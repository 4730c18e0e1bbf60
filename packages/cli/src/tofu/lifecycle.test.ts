/** Refreshes, plans and applies against the double of the API. tests/e2e/tofu has the real tofu. */
import { PassThrough } from 'node:stream';
import { declarationSchema, type Planned } from '@n3x/core/api/collection-routes';
import { assert } from '@n3x/core/base/assert';
import { HIDDEN } from '@n3x/core/base/hidden';
import { IMAGE_VM_TIMEOUTS } from '@n3x/core/model/vm/boot-limits';
import t, { type Test } from 'tap';
import { z } from 'zod';
import { Context } from '../invocation/context.ts';
import { ApiDouble, apiError } from '../testing/api-double.ts';
import { makeVm, makeVolume } from '../testing/objects.ts';
import { apply, destroy } from './apply.ts';
import { plan } from './plan.ts';
import { valuesMessage } from './plugin/messages.ts';
import { pack } from './plugin/msgpack.ts';
import { Provider } from './provider.ts';
import { importState, read } from './read.ts';
import { RESOURCE_TYPES } from './resource-types.ts';
import { Cluster } from './resources/cluster.ts';
import { parseSettings } from './values/check.ts';
import { toTofu } from './values/convert.ts';
import { keysOf, mapParts, UNKNOWN, type Values, valueAt } from './values/paths.ts';

function typeOf(name: string) {
  const type = RESOURCE_TYPES.get(`n3x_${name}`);
  assert(type !== undefined, name);
  return type;
}

const VM = typeOf('vm');
const NETWORK = typeOf('network');
const VOLUME = typeOf('volume');
const SECRET = typeOf('secret');
const LIST = { index: 1, stale: false };
const STORED = { id: 'it', clusterId: 'ours' };
const vm = (source: object = {}, spec: object = {}) => ({
  name: 'it',
  spec: { source: { kind: 'inline', ...source }, ...spec },
});

/** A cluster with these objects. Its plans create every object, except those in `actions`. */
async function setUp(t: Test, objects: object[] = [], actions: Record<string, Planned['action']> = {}) {
  const api = await ApiDouble.start(t);
  const items = objects.map((one) => ({ collection: null, object: declarationSchema.parse(one) }));
  api.on('whoami', () => ({
    principal: 'socket',
    via: 'socket' as const,
    key: null,
    grants: [],
    cluster: { id: 'ours', name: 'lab', endpoints: [] },
  }));
  api.on('exportObjects', () => ({ ...LIST, items }));
  api.on('listVms', () => ({ ...LIST, items: [] }));
  api.on('listVolumes', () => ({ ...LIST, items: [] }));
  api.on('listImages', () => ({ ...LIST, items: [] }));
  api.on('can', () => ({ allowed: true, message: '', policies: [] }));
  api.on('applyCollection', () => ({ changed: true, index: 2 }));
  api.on('planCollection', ({ body }) => {
    const asked = z.object({ objects: z.array(declarationSchema) }).parse(body).objects;
    const facts = { fields: [], drift: false, restarts: false, notes: ['a note'], placements: [] };
    const planned = asked.map(({ kind, name }) => ({ kind, name, action: actions[name] ?? 'create', ...facts }));
    return { collection: 'tofu', id: '0'.repeat(14), index: 1, objects: planned };
  });
  const streams = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough() };
  const terminal = { ...streams, env: {}, cwd: '/', startedAtMs: 0, interrupted: new AbortController().signal };
  const context = new Context(terminal, { socket: api.socket, output: 'table', color: false });
  const cluster = new Cluster(context, { wait: true, waitSeconds: 60, formerClusterId: 'former' });
  const warnings: string[] = [];
  const fresh = { cluster, id: 'it', state: {}, warn: (text: string) => void warnings.push(text) };
  return { api, context, warnings, fresh, task: (state: Values) => ({ ...fresh, state: { ...STORED, ...state } }) };
}

t.test('known values are checked beside unknown ones, with the names of tofu', async (t) => {
  const check = (values: Values) => parseSettings(VM.schema, VM.shape, values);
  t.equal(check(vm({ volumes: UNKNOWN, interfaces: [{ type: UNKNOWN }], boot: {} }, { labels: UNKNOWN })), undefined);
  t.throws(() => check(vm({ volumes: [{ name: UNKNOWN, sizeMib: 0 }] })), {
    message: /^spec.source.volumes\[0\].size_mib: must be at least 1/,
  });
  t.throws(() => check(vm({ ref: 'github:a/b' })), { code: 'N3X_INVALID', message: /ref: does not go with/ });
  t.throws(() => check(vm({ boot: { passwordHash: 'plain' } })), {
    message: /password_hash: [^(]*openssl passwd -6[^(]*$/,
  });
  t.throws(() => check(vm({}, { memoryMib: '100.1' })), { message: /must be a whole number \(got 100.1\)/ });
  t.same(check({ ...vm({ sshKeys: [] }), protected: false }), check(vm()));
});

t.test('a whole system gets its timeouts, and a plan shows the shorter ones of an older VM', async (t) => {
  const config = vm({ boot: {} });
  const settings = parseSettings(VM.schema, VM.shape, config);
  t.has(settings, { spec: { readyTimeoutSeconds: 300, stopTimeoutSeconds: 480 } });
  const { task } = await setUp(t, [{ kind: 'vm', ...config }]);
  t.same((await read(VM, task(config)))?.['spec'], {
    ...config.spec,
    readyTimeoutSeconds: 120,
    stopTimeoutSeconds: 60,
  });
});

t.test('any part of a configuration may be unknown', async (t) => {
  const variants = (value: unknown): unknown[] =>
    keysOf(value).flatMap((key) =>
      [UNKNOWN, ...variants(valueAt(value, [key]))].map((one) =>
        mapParts(value, (part, at) => (at === key ? one : part)),
      ),
    );
  const { spec } = vm(
    {
      boot: { tpm: true },
      volumes: [{ name: 'root', sizeMib: 64, image: 'base' }],
      interfaces: [{ type: 'tap', network: 'lan', ipv4: '10.0.0.5', mac: '02:00:00:00:00:01' }],
      forwards: [{ guestPort: 80 }],
    },
    { labels: { a: 'b' }, secrets: ['one'] },
  );
  const ipv4 = { subnet: '10.0.0.0/24', gateway: '10.0.0.1', exclude: ['10.0.0.9'] };
  const samples = {
    vm: { spec, volumes: { root: { snapshotSeconds: 3600, retention: { days: 2 } } } },
    vm_set: { replicas: 2, template: vm().spec },
    network: { spec: { ipv4, dns: ['10.0.0.2'], link: { vxlan: '7' } } },
    project: { quotas: { vms: { guaranteed: 1, maximum: 2 } }, approved: { networks: ['lan'] } },
    secret: { valueWo: 'a', valueWoVersion: 1, hosts: ['n1'], allHosts: false },
    image: { source: { type: 'url', url: 'https://a.invalid/b' }, spares: true },
    backup_schedule: { target: 'far', at: ['01:00'], timeZone: 'UTC', keep: { days: 1 } },
  };
  for (const [name, sample] of Object.entries(samples)) {
    const { schema, shape } = typeOf(name);
    const config = { name: 'it', ...sample };
    t.ok(parseSettings(schema, shape, config), name);
    t.same(
      variants(config).filter((one) => parseSettings(schema, shape, one)),
      [],
      name,
    );
  }
});

t.test('what the cluster fills in or spells otherwise is no drift', async (t) => {
  const disk = { name: 'root', sizeMib: 64 };
  const booting = vm({ boot: { tpm: true }, volumes: [{ ...disk, image: 'base' }] });
  const cases: [string, Values, Values][] = [
    [
      'vm',
      { ...booting, deleteData: true },
      { spec: { ...booting.spec, ...IMAGE_VM_TIMEOUTS }, power: 'stopped', protected: true },
    ],
    ['vm', vm({ volumes: [{ ...disk, from: 'v1-0' }] }), vm({ volumes: [{ ...disk, pool: 'fast' }] })],
    ['vm', vm({ volumes: [{ ...disk, pool: 'default' }] }), vm({ volumes: [disk] })],
    [
      'network',
      { closed: true, spec: { ipv6: { subnet: 'FD00:0::/64' }, dns: [], link: { vxlan: 'auto' } } },
      { spec: { ipv6: { subnet: 'fd00::/64', gateway: 'fd00::1' }, link: { vxlan: 7 }, rules: [] } },
    ],
    ['project', { approved: { networks: ['b', 'a'] } }, { approved: { networks: ['a', 'b'] } }],
    [
      'image',
      { source: { type: 'url', url: 'https://u:p@a.invalid/b?c' } },
      { source: { type: 'url', url: 'https://a.invalid/b?...' } },
    ],
  ];
  for (const [kind, written, actual] of cases) {
    const { task } = await setUp(t, [{ kind, name: 'it', ...actual }]);
    const type = typeOf(kind);
    const asked = task({ name: 'it', addresses: [], ...written });
    t.strictSame(toTofu(type.shape, await read(type, asked)), toTofu(type.shape, asked.state), kind);
  }
});

t.test('a refresh and an import have only what differs from the defaults', async (t) => {
  const actual = vm({}, { memoryMib: 300, labels: { a: 'b' } });
  const { task, fresh } = await setUp(t, [{ kind: 'vm', power: 'running', ...actual }]);
  const wanted = toTofu(VM.shape, { ...actual, ...STORED, addresses: [] });
  t.strictSame(toTofu(VM.shape, await read(VM, task(vm({}, { labels: { gone: 'x' } })))), wanted);
  t.strictSame(toTofu(VM.shape, await importState(VM, fresh)), wanted);
});

t.test('an object is gone only in its own cluster, and for a caller who would see it', async (t) => {
  const { api, task, fresh } = await setUp(t);
  t.equal(await read(VM, task(vm())), undefined);
  t.equal(await read(VM, task({ clusterId: 'former' })), undefined);
  await t.rejects(importState(VM, fresh), { code: 'N3X_NOT_FOUND' });
  await t.rejects(read(VM, task({ clusterId: 'other' })), { code: 'N3X_CONFLICT' });
  await t.rejects(destroy(VM, task({ clusterId: 'other' })), { code: 'N3X_CONFLICT' });
  api.on('deleteVm', () => Promise.reject(apiError('N3X_NOT_FOUND', 'gone')));
  await t.resolves(destroy(VM, task(vm())));
  api.on('can', () => ({ allowed: false, message: 'no', policies: [] }));
  await t.rejects(read(VM, task(vm())), { code: 'N3X_FORBIDDEN' });
});

t.test('a fixed attribute replaces if it changes or is unknown, and never for its spelling', async (t) => {
  const network = (subnet: unknown, dns?: unknown) => ({ name: 'it', spec: { ipv6: { subnet }, dns } });
  const { task, warnings } = await setUp(t, [{ kind: 'network', ...network('fd00::/64') }], { it: 'refuse' });
  const replacing = async (config: Values) => (await plan(NETWORK, task(network('fd00::/64')), config)).replacing;
  for (const subnet of ['fd01::/64', UNKNOWN]) t.same(await replacing(network(subnet)), [['spec', 'ipv6', 'subnet']]);
  t.same(await replacing({ ...network('fd00::/64'), name: 'new' }), [['name']]);
  t.same(await replacing(network('FD00::/64', UNKNOWN)), []);
  t.same(warnings, [
    'network it is replaced, because an update would be refused: a note',
    'network it would be refused now: a note',
  ]);
});

t.test('a VM is not replaced if n3xd refuses its settings for a new VM', async (t) => {
  const { api, task } = await setUp(t);
  const facts = { fields: [], drift: false, restarts: false, placements: [] };
  const refusal = { action: 'refuse' as const, notes: ['broken user-data'], noteCodes: ['InvalidSettings'] };
  const objects = [{ kind: 'vm' as const, name: 'tofu-replacement', ...facts, ...refusal }];
  api.on('planCollection', () => ({ collection: 'tofu', id: '0'.repeat(14), index: 1, objects }));
  await t.rejects(plan(VM, task(vm()), { ...vm(), name: 'new' }), {
    code: 'N3X_INVALID',
    message: /^it is not replaced: .*broken user-data$/,
  });
});

t.test('data is deleted only with delete_data', async (t) => {
  const { api, task } = await setUp(t);
  const spec = { source: { kind: 'flake', ref: 'github:a/b', attribute: 'c' } } as const;
  api.on('listVms', () => ({ ...LIST, items: [makeVm({ name: 'it', spec, home: { hostId: 1, host: 'n1' } })] }));
  api.on('deleteVm', () => ({ changed: true, index: 2 }));
  api.on('getVm', () => Promise.reject(apiError('N3X_NOT_FOUND', 'gone')));
  await t.rejects(destroy(VM, task({})), { code: 'N3X_REFUSED' }, 'the disks of a flake');
  const consenting = task({ ...vm(), deleteData: true });
  await t.rejects(plan(VM, consenting, { ...vm(), name: 'new' }), { code: 'N3X_REFUSED' }, 'a withdrawn consent');
  await destroy(VM, consenting);
  await destroy(VM, { ...task({}), id: 'other' });
  t.same(
    api.seen('deleteVm').map(({ query }) => query['keepVolumes']),
    ['false', 'true'],
  );
  await destroy(VOLUME, task({}));
  t.same(api.seen('deleteVolume'), []);
});

t.test('a harm fails the plan and the apply, unless the resource accepts it', async (t) => {
  const { api, task, fresh } = await setUp(t, [{ kind: 'vm', ...vm() }]);
  const harming = (action: Planned['action'], code: string) => {
    const facts = { fields: [], drift: false, restarts: false, placements: [], notes: ['a harm'], noteCodes: [code] };
    const objects = [{ kind: 'vm' as const, name: 'it', action, ...facts }];
    api.on('planCollection', () => ({ collection: 'tofu', id: '0'.repeat(14), index: 1, objects }));
  };
  harming('change', 'BackupsEnd');
  const config = vm({}, { labels: { owner: 'ann' } });
  const applying = (values: Values) =>
    apply(VM, task(vm()), { config: values, planned: { ...STORED, ...values } }, () => undefined);
  const refusal = { code: 'N3X_REFUSED', message: /^vm it: a harm\. .* accept = \["BackupsEnd"\]/ };
  await t.rejects(plan(VM, task(vm()), config), refusal);
  await t.rejects(applying(config), refusal);
  t.equal(api.seen('applyCollection').length, 0);
  const accepting = { ...config, accept: ['BackupsEnd'] };
  await plan(VM, task(vm()), accepting);
  api.on('applyCollection', () => Promise.reject(apiError('N3X_DRIVER', 'far enough')));
  await t.rejects(applying(accepting), { code: 'N3X_DRIVER' });
  t.strictSame(api.seen('applyCollection')[0]?.accept, ['BackupsEnd']);
  t.strictSame((await read(VM, task({ ...vm(), accept: ['BackupsEnd'] })))?.['accept'], ['BackupsEnd']);

  harming('create', 'VolumeStartsEmpty');
  api.on('listVolumes', () => ({ ...LIST, items: [makeVolume({ vm: null, formerVm: 'it' })] }));
  fresh.cluster.clearCache();
  await t.rejects(plan(VM, fresh, vm()), { message: /accept = \["VolumeStartsEmpty"\]/ });
});

t.test('a volume follows a restore, and recreated volumes', async (t) => {
  const { api, task } = await setUp(t);
  const items = [makeVolume({ uid: 'v1-0', line: 'v9-100' }), makeVolume({ uid: 'v9-0', line: 'v1-0' })];
  api.on('listVolumes', () => ({ ...LIST, items }));
  t.match(await read(VOLUME, { ...task({ line: 'v1-0' }), id: 'v1-0' }), { id: 'v9-0', line: 'v1-0' });
  const later = await setUp(t);
  const recreated = [makeVolume({ uid: 'v1-0', recreatedAs: 'v5-0' }), makeVolume({ uid: 'v9-0', line: 'v5-0' })];
  later.api.on('listVolumes', () => ({ ...LIST, items: recreated }));
  t.match(await read(VOLUME, { ...later.task({ line: 'v1-0' }), id: 'v1-0' }), { id: 'v9-0', line: 'v5-0' });
});

t.test('creations share one apply, fail alone, and are stored before their wait', async (t) => {
  const { api, fresh } = await setUp(t, [], { taken: 'none', bad: 'refuse' });
  const stored = new Set<string>();
  const create = (name: string, power = 'stopped') => {
    const planned = { ...vm(), name, power, id: UNKNOWN };
    return apply(VM, fresh, { config: planned, planned }, () => stored.add(name)).catch(({ code }) => code);
  };
  await Promise.all([create('a'), create('b')]);
  t.same([api.seen('applyCollection').length, api.seen('listVms').length], [1, 1]);
  t.same(await Promise.all([create('taken'), create('c'), create('bad')]), ['N3X_CONFLICT', undefined, 'N3X_REFUSED']);
  api.on('listSets', () => Promise.reject(apiError('N3X_INTERNAL', 'broken')));
  t.equal(await create('late', 'running'), 'N3X_INTERNAL');
  t.same([...stored], ['a', 'b', 'c', 'late']);
});

t.test('a creation outlasts conflicts, and waits share their lists', async (t) => {
  const { api, fresh } = await setUp(t);
  const names = ['a', 'b', 'c', 'd'];
  let conflicts = 5;
  api.on('applyCollection', () =>
    conflicts-- > 0 ? Promise.reject(apiError('N3X_CONFLICT', 'outdated')) : { changed: true, index: 2 },
  );
  api.on('listVms', () => ({ ...LIST, items: names.map((name) => makeVm({ name })) }));
  api.on('listSets', () => ({ ...LIST, items: [] }));
  const plans = names.map((name) => ({ ...vm(), name }));
  await Promise.all(plans.map((planned) => apply(VM, fresh, { config: planned, planned }, () => undefined)));
  t.same([api.seen('applyCollection').length, api.seen('listSets').length], [6, 1]);
});

t.test('the provider sends no secret back, and refuses an old tofu and an unknown cluster', async (t) => {
  t.notMatch(valuesMessage(SECRET.shape, { valueWo: 'hidden' }).msgpack.toString(), 'hidden');
  const methods = new Provider((await setUp(t)).context).methods();
  const request = { type: 'n3x_secret', id: '', config: { msgpack: pack({ name: 'it', context: UNKNOWN }) } };
  t.match(await methods.ValidateResourceConfig(request), { diagnostics: [{ detail: /^N3X_VERSION/ }] });
  t.match(methods.ConfigureProvider(request), { diagnostics: [{ detail: /^N3X_INVALID/ }] });
});

t.test('a value that the key may not see is no drift', async (t) => {
  const guest = (text: string, login: string) =>
    vm({
      modules: [
        { kind: 'text', name: 'own', text },
        { kind: 'flake', ref: `git+https://${login}@git.example/vms`, attribute: 'web' },
      ],
    });
  const config = guest('{ }', 'ci:password');
  const { task } = await setUp(t, [{ kind: 'vm', ...guest(HIDDEN, HIDDEN) }]);
  t.same((await read(VM, task(config)))?.['spec'], config.spec);
});
