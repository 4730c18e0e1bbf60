import t from 'tap';
import { assert } from '../../base/assert.ts';
import { SampleCluster, sampleSpec } from '../../machine/sample.ts';
import type { SetStep } from '../../machine/set/commands.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import type { VmPhase } from '../../model/vm/vm.ts';
import { hostNetworks } from './host-networks.ts';

const refused = (message: RegExp) => ({ error: { code: 'N3X_CONFLICT', message } });

function spec(...ports: number[]) {
  const forwards = ports.map((clusterPort) => ({ clusterPort, guestPort: clusterPort + 1 }));
  return sampleSpec({ source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }], forwards } });
}

/** A set of two ready VMs with port 80. */
function lab(name = 'web') {
  const cluster = new SampleCluster();
  const { state } = cluster;
  const lan = networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 'auto' } });
  cluster.apply({ type: 'networkCreate', name: 'lan', spec: lan });
  cluster.apply({ type: 'clusterSet', settings: { address: '192.0.2.200' } });
  const limits = { replicas: 2, maxUnavailable: 1, onFailure: 'rollback' } as const;
  const create = (name: string, port: number) =>
    cluster.apply({ type: 'vmSetCreate', name, uid: name, template: spec(port), ...limits });
  const step = (step: SetStep) => cluster.apply({ type: 'vmSetStep', name, uid: name, step });
  const report = (ordinal: number, phase: VmPhase) => {
    const vm = state.vm(`${name}-${ordinal}`);
    assert(vm?.assignment != null, 'it has a host');
    const runner = `/nix/store/${vm.generation}`;
    const status = { ...vm.status, phase, pid: 9, bootedRunner: runner, currentRunner: runner };
    const gate = vm.revision && {
      gate: { generation: vm.revision.generation, outcome: 'ready', message: '' } as const,
    };
    const who = { name: vm.name, uid: vm.uid, epoch: vm.assignment.epoch };
    cluster.apply({ type: 'vmReport', hostId: 1, reports: [{ ...who, status, ...gate }] });
  };
  create(name, 80);
  for (const ordinal of [0, 1]) {
    step({ type: 'create', ordinal });
    cluster.assign(`${name}-${ordinal}`);
    report(ordinal, 'running');
  }
  step({ type: 'settle' });
  const named = (of = name) =>
    hostNetworks(state, 1).names.flatMap((one) => (one.name === `${of}.lan` ? one.addresses : []));
  const ports = () =>
    hostNetworks(state, 1).clusterPorts?.map(({ port, targets }) => [
      port,
      ...targets.map((one) => `${one.address}:${one.port}`),
    ]);
  const update = (...all: number[]) =>
    cluster.apply({ type: 'vmSetUpdate', name, template: spec(...all), rebuild: false });
  return { cluster, create, step, report, named, ports, update, a: named(`${name}-0`)[0], b: named(`${name}-1`)[0] };
}

t.test('the name and the port of a set lead to its ready members', async (t) => {
  const { cluster, report, step, named, ports, a, b } = lab();
  t.same([named(), ports()], [[a, b], [[80, `${a}:81`, `${b}:81`]]]);
  cluster.apply({ type: 'vmSetRun', name: 'web', action: 'restart' });
  step({ type: 'restart', ordinal: 1 });
  t.same([named(), ports()], [[a], [[80, `${a}:81`]]], 'not to one that will stop');
  report(0, 'unhealthy');
  t.same(named(), [b], 'unless it is the last');
  report(1, 'stopping');
  t.same([named(), ports()], [[], [[80]]]);
});

t.test('during an update, each port leads to the members that have it', async (t) => {
  const { update, step, report, ports, a, b } = lab();
  update(90, 80);
  t.match(step({ type: 'update', ordinal: 1, template: 2 }), { changed: true });
  report(1, 'running');
  t.same(ports(), [
    [80, `${a}:81`, `${b}:81`],
    [90, `${b}:91`],
  ]);
});

t.test('a set holds its ports, also without members, and until an update is through', async (t) => {
  const { cluster, create, update, step, report } = lab();
  t.match(create('other', 80), refused(/^set other cannot have port 80.* because set web has it/));
  create('empty', 70);
  t.match(cluster.create('empty-0', spec(70)), refused(/set empty has it/), 'a name makes no member');
  t.match(update(70), refused(/set empty has it/));
  update(90);
  for (const ordinal of [1, 0]) {
    step({ type: 'update', ordinal, template: 2 });
    t.match(cluster.create('late', spec(80)), refused(/set web has it/));
    report(ordinal, 'running');
  }
  step({ type: 'settle' });
  t.match(cluster.create('late', spec(80)), { changed: true });
  t.match(cluster.apply({ type: 'vmSetRollback', name: 'web' }), { changed: true }, 'a rollback leaves it to that VM');
});

t.test('a host keeps its name', async (t) => {
  const { cluster, named } = lab('n1');
  const createdIndex = cluster.state.table('network').get('lan')?.createdIndex ?? 0;
  cluster.apply({ type: 'networkHosts', name: 'lan', createdIndex });
  t.same(named(), [cluster.state.table('network').get('lan')?.hosts?.[0]?.ipv4]);
});
