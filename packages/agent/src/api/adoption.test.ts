import type { FoundVmView } from '@n3x/core/api/adoption-routes';
import { N3xError } from '@n3x/core/base/errors';
import t from 'tap';
import { guarded } from '../access/test-access.ts';
import { call, serve, TestCluster, tunnelPair } from './test-cluster.ts';

const FOREIGN: FoundVmView = {
  name: 'web',
  kind: 'foreign',
  pid: 4711,
  flake: 'github:me/vms',
  adoptable: true,
  reason: '',
};
const OWN: FoundVmView = {
  name: 'own',
  kind: 'declarative',
  pid: 4712,
  flake: null,
  adoptable: false,
  reason: "it belongs to the host's own NixOS configuration",
};

t.test('a microVM becomes a VM of the host it is on, and is handed back', async (t) => {
  const { socket, cluster, host } = await serve(t);
  host.foundVms = [FOREIGN, OWN];
  t.match(await call(socket, 'GET', '/v1/hosts/n1/found'), {
    status: 200,
    json: { host: 'n1', items: [FOREIGN, OWN] },
  });
  const adopt = (body: unknown) => call(socket, 'POST', '/v1/hosts/n1/adopt', body);
  t.match(await adopt({ vm: 'web' }), {
    status: 200,
    json: { changed: true, vm: { name: 'web', power: 'running', hostName: 'n1', spec: { vcpu: 2, failover: 'stay' } } },
  });
  const vm = cluster.state?.vm('web');
  t.match(vm?.spec, { source: { kind: 'flake', attribute: 'web' }, memoryMib: 256 });
  t.equal(vm?.spec.placement.host, undefined);
  t.match(host.adopted, [{ name: 'web', uid: vm?.uid, epoch: vm?.assignment?.epoch, fenced: false }]);
  // Cut short before its host took it over: asked again it goes on, without another look at the flake.
  host.foundVms = [OWN];
  t.match(await adopt({ vm: 'web', failover: 'restart' }), { status: 200, json: { changed: false } });
  t.equal(host.adopted.length, 2);
  t.match(await call(socket, 'POST', '/v1/vms/web/release'), { status: 200, json: { changed: true } });
  t.equal(cluster.state?.vm('web'), undefined);
});

t.test('what cannot be adopted or handed back is refused with the reason', async (t) => {
  const { socket, host } = await serve(t);
  host.foundVms = [OWN, { ...FOREIGN, name: 'odd', flake: 'no flake\u0000' }];
  const adopt = (vm: string) => call(socket, 'POST', '/v1/hosts/n1/adopt', { vm });
  t.match(await adopt('own'), { status: 500, json: { error: { code: 'N3X_DRIVER', message: /own NixOS/ } } });
  t.match(await adopt('none'), { status: 404, json: { error: { code: 'N3X_NOT_FOUND' } } });
  t.match(await adopt('odd'), { status: 400, json: { error: { code: 'N3X_INVALID', message: /source.ref/ } } });
  t.match(await call(socket, 'POST', '/v1/hosts/n9/adopt', { vm: 'web' }), { status: 404 });
  t.match(await call(socket, 'POST', '/v1/vms/none/release'), { status: 404 });
  t.same(host.adopted, []);
});

t.test('another host answers for what is on it', async (t) => {
  const cluster = TestCluster.of(2);
  const one = await serve(t, { cluster });
  const two = await serve(t, { cluster, hostId: 2 });
  two.host.foundVms = [FOREIGN];
  const adopt = () => call(one.socket, 'POST', '/v1/hosts/n2/adopt', { vm: 'web' });
  one.host.tunnels = null;
  t.match(await adopt(), { status: 502, json: { error: { code: 'N3X_UNREACHABLE', message: /host n2/ } } });
  one.host.tunnels = async () => tunnelPair()[0];
  t.match(
    await call(one.socket, 'POST', '/v1/hosts/n2/adopt', { vm: 'web' }, { 'n3x-timeout-ms': '100' }),
    { status: 504, json: { error: { details: { outcome: 'unknown' } } } },
    'a silent host may have acted',
  );
  one.host.tunnels = async () => {
    const [here, there] = tunnelPair();
    two.host.server?.accept(there, { via: 'tunnel', hostId: 1 });
    return here;
  };
  t.match(await call(one.socket, 'GET', '/v1/hosts/n2/found'), { json: { host: 'n2', items: [FOREIGN] } });
  t.match(await adopt(), { status: 200, json: { vm: { hostName: 'n2' } } });
  t.equal(two.host.adopted.length, 1);
  t.match(await call(one.socket, 'POST', '/v1/hosts/n2/adopt', { vm: 'other' }), {
    status: 404,
    json: { error: { message: /no microVM other/ } },
  });
  t.match(await call(one.socket, 'POST', '/v1/vms/web/release'), { status: 200, json: { changed: true } });
});

t.test('remains of deleted VMs are listed, and removed on request', async (t) => {
  const { socket, host } = await serve(t);
  const ours = { kind: 'interface' as const, what: 'n3x4x0', why: 'nobody has it', ours: true };
  const other = { kind: 'image' as const, what: '/vms/x/data.img', why: 'nothing uses it', ours: false };
  host.orphans = [ours, other];
  t.match(await call(socket, 'GET', '/v1/hosts/n1/orphans'), { json: { host: 'n1', items: [ours, other] } });
  const clean = (body: unknown) => call(socket, 'POST', '/v1/hosts/n1/orphans/clean', body);
  t.match(await clean({}), { status: 200, json: { host: 'n1', cleaned: [ours], failed: { length: 0 } } });
  t.match(await clean({ all: true }), { json: { cleaned: [other] } });
  t.match(await call(socket, 'GET', '/v1/hosts/n9/orphans'), { status: 404 });
});

t.test('a microVM that its host starts by itself is pinned, and cannot fail over', async (t) => {
  const { socket, host } = await serve(t);
  host.foundVms = [FOREIGN];
  host.autostarted = ['web'];
  t.match(await call(socket, 'POST', '/v1/hosts/n1/adopt', { vm: 'web', failover: 'restart' }), {
    json: { error: { code: 'N3X_REFUSED', message: /services.n3x.adoptedVms = \[ "web" \]/ } },
  });
  t.match(await call(socket, 'POST', '/v1/hosts/n1/adopt', { vm: 'web' }), {
    json: { vm: { spec: { placement: { host: 'n1' } } }, noteCodes: ['StartedByHost'] },
  });
});

t.test('a release says how a host takes its guest back', async (t) => {
  const { socket, host } = await serve(t);
  host.foundVms = [{ ...FOREIGN, flake: null }];
  for (const [attribute, note] of [
    ['n1.microvm.vms.web', /^n1 starts it at boot again/],
    ['n2.microvm.vms.web', /^its data is on n1: declare it only there/],
  ]) {
    await call(socket, 'POST', '/v1/hosts/n1/adopt', { vm: 'web', flake: 'github:me/infra', attribute });
    t.match(await call(socket, 'POST', '/v1/vms/web/release'), { json: { notes: [note] } });
  }
});

t.test('an agent that cannot propose evaluates the flake once', async (t) => {
  const { one, two, must, user } = await guarded(t);
  const { host } = two;
  must({ type: 'hostSet', name: 'n2', role: 'agent' });
  // Agents are confined once the cluster has a user.
  user('ops', { role: 'admin' });
  host.foundVms = [FOREIGN];
  host.failWith = new N3xError('N3X_FORBIDDEN', 'n2 is an agent', { details: { agent: 'n2' } });
  const evaluations = t.capture(host.adoption, 'adoptable', host.adoption.adoptable);
  const takeOvers = t.capture(host.adoption, 'adopt');
  t.match(await call(one.socket, 'POST', '/v1/hosts/n2/adopt', { vm: 'web' }), { json: { changed: true } });
  t.equal(evaluations().length, 1);
  t.match(takeOvers()[0]?.args[1], { flake: FOREIGN.flake }, 'the take-over has its findings');
});
