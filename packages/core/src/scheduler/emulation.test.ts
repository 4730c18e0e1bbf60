import t from 'tap';
import { testSpec } from '../machine/backup/draft.ts';
import { specObstacle } from '../machine/move/obstacles.ts';
import { SampleCluster, sampleSpec } from '../machine/sample.ts';
import { needsBuild } from '../machine/vm/spec-changes.ts';
import type { HostFacts } from '../model/host/host.ts';
import { EMULATES } from '../model/placement/emulation.ts';
import type { VmSpecInput } from '../model/vm/vm.ts';
import { explainPlacement } from './explain.ts';
import { pass } from './test-pass.ts';

const system = 'aarch64-linux';
const ARM = { source: { kind: 'inline' }, placement: { system, emulate: true } } as const;
const EMULATOR = { features: ['kvm', EMULATES] };

/** n1 is a plain host of x86_64. These are n2 and up. */
function withHosts(...all: Partial<HostFacts>[]): SampleCluster {
  const cluster = new SampleCluster();
  for (const [at, facts] of all.entries()) cluster.join(`n${at + 2}`, { facts });
  cluster.members([1, ...all.map((_, at) => at + 2)]);
  return cluster;
}

function explained(cluster: SampleCluster, name: string, spec: Partial<VmSpecInput>) {
  cluster.create(name, spec);
  const vm = cluster.state.vm(name);
  return vm && explainPlacement(cluster.state, vm);
}

for (const strategy of ['most-available', 'least-available', 'round-robin'] as const) {
  t.test(`${strategy} fills a native host, then an emulating one, then one without KVM`, async (t) => {
    const cluster = withHosts({ system, features: [] }, EMULATOR, { system });
    const spec = { ...ARM, memoryMib: 6000, placement: { ...ARM.placement, strategy } };
    for (const [at, id] of [4, 4, 3, 3, 2, 2, undefined].entries()) {
      t.equal(explained(cluster, `vm${at}`, spec)?.choice, id === undefined ? null : `n${id}`);
      pass(cluster);
      t.equal(cluster.state.vm(`vm${at}`)?.assignment?.hostId, id);
    }
  });
}

t.test('a VM that waits says what is missing', async (t) => {
  t.match(explained(withHosts(), 'a', ARM)?.summary, /cannot build for aarch64-linux.*emulatedSystems on n1/);
  const unasked = { ...ARM, placement: { system, host: 'n2' } } as const;
  t.match(explained(withHosts(EMULATOR), 'a', unasked), { choice: null, summary: /give the VM --emulate/ });
  const other = { ...unasked, source: { kind: 'inline', hypervisor: 'crosvm' } } as const;
  t.match(explained(withHosts(EMULATOR), 'a', other)?.summary, /add a host of aarch64-linux$/);
});

t.test('only QEMU emulates, and only aarch64', async (t) => {
  const said = (spec: Partial<VmSpecInput>) => JSON.stringify(withHosts().create('a', { ...ARM, ...spec }));
  t.match(said({ source: { kind: 'inline', hypervisor: 'crosvm' } }), /N3X_INVALID.*crosvm cannot emulate/);
  t.match(said({ source: { kind: 'flake', ref: 'github:a/b', attribute: 'c' } }), /cannot change your own flake/);
  t.match(said({ placement: { emulate: true } }), /needs --system aarch64-linux/);
});

t.test('builds, moves and tests of backups know about emulation', async (t) => {
  const spec = sampleSpec(ARM);
  t.ok(needsBuild(sampleSpec({ source: ARM.source }), spec));
  t.match(specObstacle(spec), /only guests for x86_64 migrate live/);
  t.same(testSpec(spec)?.placement, spec.placement);
});
