import t from 'tap';
import { inlineSourceSchema, type VmSpecInput, vmSpecSchema } from '../model/vm/vm.ts';
import type { Command } from './command.ts';
import { newerFields, writtenIn } from './fields-since.ts';
import { sampleFacts, sampleSettings } from './sample.ts';

t.test('a field is left out until its format is in force', async (t) => {
  const bare: Command = {
    type: 'hostReport',
    hostId: 1,
    addresses: [],
    settings: sampleSettings(),
    facts: sampleFacts(),
  };
  const report = { ...bare, facts: sampleFacts({ policyLanguage: 1 }) };
  t.strictSame(writtenIn(3, report), bare);
  t.equal(writtenIn(4, report), report);
});

t.test('what is refused is not left out in silence', async (t) => {
  const remove: Command = { type: 'hostRemove', name: 'n2', force: true, compromised: true };
  t.strictSame(newerFields(3, remove), [{ path: ['compromised'], since: 4, before: 'refuse' }]);
  t.equal(writtenIn(3, remove), remove);
});

t.test('ssh keys are left out only of a new VM, and never of a plan', async (t) => {
  const source = { ...inlineSourceSchema.parse({ kind: 'inline' }), sshKeys: ['key'] };
  const spec = { ...vmSpecSchema.parse({ source: { kind: 'inline' } }), source };
  const create = { type: 'vmCreate', name: 'web', uid: 'u', power: 'running', spec } as const;
  const items = [{ kind: 'vm' as const, name: 'web', steps: [create], owns: true }];
  const fate = (command: Command) => newerFields(2, command).map(({ before }) => before);
  t.strictSame(fate(create), ['omit']);
  t.strictSame(fate({ type: 'vmUpdate', name: 'web', spec, rebuild: false }), ['refuse']);
  t.strictSame(fate({ type: 'collectionApply', name: 'all', request: 1, base: 1, items }), ['refuse']);
});

t.test('ports of a VM without user networking wait for their format', async (t) => {
  const create = (source: VmSpecInput['source']): Command => ({
    type: 'vmCreate',
    name: 'web',
    uid: 'u',
    power: 'running',
    spec: vmSpecSchema.parse({ source }),
  });
  const forwards = [{ guestPort: 80 }];
  const tap = { type: 'tap' as const, network: 'lan' };
  const newer = (source: VmSpecInput['source']) => newerFields(2, create(source)).map(({ path }) => path.join('.'));
  t.same(newer({ kind: 'inline', interfaces: [tap], forwards }), ['spec.source.forwards']);
  t.same(newer({ kind: 'inline', interfaces: [tap, { type: 'user' }], forwards }), []);
  t.same(newer({ kind: 'inline', interfaces: [tap] }), []);
  t.same(newer({ kind: 'flake', ref: 'github:a/b', attribute: 'web' }), []);
});
