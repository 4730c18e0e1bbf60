import t from 'tap';
import { sampleFacts, sampleSettings, sampleSpec } from '../machine/sample.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import type { VmSpecInput } from '../model/vm/vm.ts';
import { newVmNotes } from './new-vm.ts';
import { notesOn } from './notes.ts';

const IMAGE = { kind: 'inline', boot: { cdroms: ['debian/13'] } } satisfies VmSpecInput['source'];

t.test('a limit is told by the change that brings it, and not by later ones', async (t) => {
  const lab = new DataCluster();
  const facts = sampleFacts({ features: [] });
  lab.apply({ type: 'hostReport', hostId: 2, addresses: [], settings: sampleSettings(), facts });
  const codes = (old: Partial<VmSpecInput>, next: Partial<VmSpecInput>) =>
    notesOn(lab.state, { ...lab.db, spec: sampleSpec(old) }, { ...lab.db, spec: sampleSpec({ ...old, ...next }) })
      .map(({ code }) => code)
      .filter((code) => ['Emulated', 'GraceUnused', 'SecretExposed'].includes(code));
  const fresh = newVmNotes(lab.state, 'web', sampleSpec({ source: IMAGE }));
  t.ok(fresh.some(({ code }) => code === 'Emulated'));
  t.same(codes({ source: IMAGE }, { after: ['dns'] }), []);
  t.same(codes({ source: IMAGE, placement: { host: 'n1' } }, { placement: { host: 'n2' } }), ['Emulated']);

  const idle = { failover: 'stay', hostLossGraceSeconds: 60 } as const;
  t.same(codes(idle, { memoryMib: 2048 }), []);
  t.same(codes(idle, { hostLossGraceSeconds: 90 }), ['GraceUnused'], 'its own setting changes');
  const withKey = (key: string): Partial<VmSpecInput> => ({
    source: { kind: 'inline', modules: [{ kind: 'text', name: 'a.nix', text: `-----BEGIN PRIVATE KEY ${key}` }] },
  });
  t.same(codes(withKey('a'), { memoryMib: 2048 }), []);
  t.same(codes(withKey('a'), withKey('b')), ['SecretExposed'], 'another key is exposed');
});

t.test('only a choice of the user gets the note about live migration', async (t) => {
  const { state } = new DataCluster();
  const isTold = (spec: Partial<VmSpecInput>) =>
    newVmNotes(state, 'web', sampleSpec(spec)).some(({ code }) => code === 'NoLiveMove');
  const source = { kind: 'inline', interfaces: [{ type: 'user' }] } satisfies VmSpecInput['source'];
  t.notOk(isTold({ source }));
  t.ok(isTold({ source, maxLossSeconds: 300 }));
  t.ok(isTold({ source: { kind: 'inline', hypervisor: 'firecracker' } }));
});
