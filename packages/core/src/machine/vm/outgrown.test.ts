import t from 'tap';
import type { Vm } from '../../model/vm/vm.ts';
import { explainPlacement } from '../../scheduler/explain.ts';
import { schedule } from '../../scheduler/schedule.ts';
import { GrowthCheck } from '../growth-invariants.ts';
import { checkInvariants, checkStep } from '../invariants.ts';
import { SampleCluster } from '../sample.ts';
import type { ClusterState } from '../state/state.ts';

/** A cluster in which hosts tell what the builds of their VMs need. */
class Lab extends SampleCluster {
  readonly #growth = new GrowthCheck();

  vm(name: string): Vm {
    const vm = this.state.vm(name);
    if (vm === undefined) throw new Error(`no VM ${name}`);
    return vm;
  }

  flake(name: string): void {
    this.create(name, { source: { kind: 'flake', ref: 'path:/vms', attribute: 'vm' }, vcpu: 1, memoryMib: 512 });
    this.assign(name);
  }

  report(name: string, memoryMib: number, more: Partial<Vm['status']> = {}): void {
    const { uid, assignment, status, generation } = this.vm(name);
    const evaluated = { vcpu: 1, memoryMib, disks: 1 };
    const told = { ...status, phase: 'starting', observedGeneration: generation, evaluated, ...more } as const;
    const epoch = assignment?.epoch ?? 0;
    this.apply({ type: 'vmReport', hostId: assignment?.hostId ?? 0, reports: [{ name, uid, epoch, status: told }] });
    const { objectChanges } = this.last;
    const wrong = [...checkStep(this.state, objectChanges), ...this.#growth.step(this.state, objectChanges)];
    t.same([...checkInvariants(this.state), ...wrong], []);
  }

  removed(name: string): void {
    const { uid, assignment } = this.vm(name);
    const hostId = assignment?.hostId ?? 0;
    const epoch = assignment?.epoch ?? 0;
    t.match(this.apply({ type: 'vmRemoved', name, uid, hostId, epoch }), { ok: true });
    t.same(checkInvariants(this.state), []);
  }
}

function memoryOn(state: ClusterState, hostId: number): number {
  return state.load(hostId).memoryMib;
}

t.test('a VM whose build needs more than its host has leaves before it was started, and goes where it fits', (t) => {
  const lab = new Lab();
  for (const name of ['a', 'b']) lab.flake(name);
  lab.report('a', 12_288);
  lab.report('b', 12_288);
  t.equal(lab.vm('a').moving, undefined);
  t.match(lab.vm('b'), { moving: { cause: 'outgrown' }, status: { reason: 'Outgrown' } });
  t.match(lab.vm('b').status.message, /needs 12G of memory, but n1 has 4G/);
  t.equal(memoryOn(lab.state, 1), 12_288 + 512, 'it takes no more than it had until then');
  lab.removed('b');
  t.match(lab.vm('b'), { assignment: null, status: { phase: 'pending', reason: 'Outgrown' } });
  t.equal(lab.vm('b').home, undefined, 'it has no data where it never ran');
  const [waits] = schedule(lab.state, 1);
  t.match(waits, { type: 'vmUnplaceable', name: 'b', reason: 'NoHostFits' });
  t.match(JSON.stringify(explainPlacement(lab.state, lab.vm('b'))), /4G of memory free of 16G/);
  lab.join('n2');
  lab.members([1, 2]);
  t.match(schedule(lab.state, 1), [{ type: 'vmAssign', name: 'b', hostId: 2 }]);
  t.end();
});

t.test('what runs is never taken off its host for it', (t) => {
  const lab = new Lab();
  for (const name of ['a', 'b']) lab.flake(name);
  lab.report('a', 12_288);
  lab.report('b', 12_288, { phase: 'running', pid: 7 });
  t.equal(lab.vm('b').moving, undefined);
  t.equal(lab.vm('b').power, 'running');
  t.ok([...lab.state.events()].some(({ reason }) => reason === 'Overcommitted'));
  t.end();
});

t.test('an update whose build needs too much is taken back', (t) => {
  const lab = new Lab();
  for (const name of ['a', 'b']) lab.flake(name);
  lab.report('a', 12_288);
  lab.report('b', 1_024, { phase: 'running', pid: 7, bootedRunner: '/nix/store/b1' });
  const { spec } = lab.vm('b');
  lab.apply({
    type: 'vmUpdate',
    name: 'b',
    spec: { ...spec, source: { kind: 'flake', ref: 'path:/big', attribute: 'vm' } },
    rebuild: false,
  });
  lab.report('b', 12_288, { phase: 'running', pid: 7, bootedRunner: '/nix/store/b1' });
  const after = lab.vm('b');
  t.match(after.spec.source, { ref: 'path:/vms' });
  t.match(after.status.evaluated, { memoryMib: 1_024 });
  t.ok([...lab.state.events()].some(({ reason, message }) => reason === 'RolledBack' && /12G of memory/.test(message)));
  t.end();
});
