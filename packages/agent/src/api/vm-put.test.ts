import t from 'tap';
import { guarded, PLAIN } from '../access/test-access.ts';
import { FLAKE_SPEC } from './test-cluster.ts';

const WEB = '/v1/vms/shop.web';
const LARGE = { ...PLAIN, vcpu: 2 };

t.test('PUT creates, changes spec and power in one step, and can be repeated', async (t) => {
  const { root, one } = await guarded(t);
  const put = (body: object) => root('PUT', WEB, body);
  t.match(await put({ spec: PLAIN }), { status: 201, json: { created: true, vm: { power: 'running' } } });
  t.match(await put({ spec: PLAIN, power: 'running' }), { status: 200, json: { changed: false } });
  const vm = { power: 'stopped', spec: { vcpu: 2 } };
  t.match(await put({ spec: LARGE, power: 'stopped' }), { status: 200, json: { changed: true, created: false, vm } });
  t.equal(one.host.commands.length, 3);
  const withDisk = { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64 }] } };
  t.equal((await put({ spec: withDisk, power: 'running' })).at('error.code'), 'N3X_REFUSED');
  t.match(await put({ name: 'shop.web', spec: LARGE }), { json: { changed: false, vm } }, 'it is still stopped');
  t.match(await put({ name: 'blog.web', spec: LARGE }), { status: 400, text: /cannot be renamed/ });
});

t.test('a late retry gets its first answer and undoes nothing', async (t) => {
  const lab = await guarded(t);
  const dev = lab.user('dev', { role: 'member', project: 'shop' });
  const put = (id: string, body: object) => dev.ask('PUT', WEB, body, { 'n3x-request-id': id });
  await put('a', { spec: PLAIN });
  const index = (await put('b', { spec: LARGE, power: 'stopped' })).at('index');
  t.match(await put('a', { spec: PLAIN }), { status: 201, json: { vm: { spec: { vcpu: 2 } } } });
  t.match(await put('b', { spec: LARGE, power: 'stopped' }), { status: 200, json: { changed: true, index } });
  t.equal((await put('a', { spec: LARGE })).at('error.code'), 'N3X_CONFLICT');
});

t.test('PUT needs the permissions for what it does', async (t) => {
  const lab = await guarded(t);
  const ci = lab.user('ci', { role: 'deploy', project: 'shop' });
  const other = lab.user('other', { role: 'member', project: 'blog' });
  const absent = await other.ask('PUT', WEB, { spec: PLAIN });
  t.equal((await ci.ask('PUT', WEB, { spec: PLAIN })).status, 201);
  t.has(await other.ask('PUT', WEB, { spec: PLAIN }), { status: 403, text: absent.text });
  t.match(await ci.ask('PUT', WEB, { spec: LARGE, power: 'stopped' }), { status: 403, text: /vm\.stop/ });
  t.equal((await ci.ask('PUT', WEB, { spec: FLAKE_SPEC })).status, 403);
  t.match(await ci.ask('PUT', WEB, { spec: LARGE, power: 'running' }), { json: { changed: true } });
  for (const [verb, old, fresh] of [
    ['create', 200, 403],
    ['update', 403, 201],
  ] as const) {
    const text = `forbid(principal, action == Action::"vm.${verb}", resource);`;
    t.match(await lab.root('PUT', '/v1/policies/only', { text }), { json: { changed: true } });
    t.equal((await ci.ask('PUT', WEB, { spec: PLAIN })).status, old);
    t.equal((await ci.ask('PUT', '/v1/vms/shop.new', { spec: PLAIN })).status, fresh);
  }
});
