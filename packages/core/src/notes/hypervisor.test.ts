import t from 'tap';
import { sampleFacts } from '../machine/sample.ts';
import { type Hypervisor, type VmSpecInput, vmSpecSchema } from '../model/vm/vm.ts';
import { hypervisorNotes } from './hypervisor.ts';

type Inline = Extract<VmSpecInput['source'], { kind: 'inline' }>;

function spec(source: Omit<Inline, 'kind'>, rest: Omit<VmSpecInput, 'source'> = {}) {
  return vmSpecSchema.parse({ source: { kind: 'inline', ...source }, ...rest });
}

const messages = (...args: Parameters<typeof hypervisorNotes>) =>
  hypervisorNotes(...args).map(({ message }) => message);

t.test('what one should know', async (t) => {
  const x86 = { name: 'n1', facts: sampleFacts({ system: 'x86_64-linux', features: ['microvm'] }) };
  const arm = { name: 'n2', facts: sampleFacts({ system: 'aarch64-linux', features: [] }) };
  const notes = (hypervisor: Hypervisor, hosts = [x86, arm]) => messages(spec({ hypervisor }), hosts);
  for (const one of ['qemu', 'cloud-hypervisor'] as const) t.same(notes(one), [], one);
  t.match(notes('crosvm'), [/^guests on crosvm need NixOS's scripted initrd/]);
  for (const one of ['kvmtool', 'stratovirt', 'alioth'] as const) {
    t.match(notes(one), [/cannot ask a guest to shut down: a guest with data/], one);
    t.equal(notes(one, []).length, one === 'stratovirt' ? 1 : 2, 'whatever hosts there are');
  }
  t.same(notes('firecracker', [x86]), []);
  t.match(notes('firecracker'), [/shut down on n2: a guest with data/]);
  t.match(notes('firecracker', [arm]), [/shut down: a guest with data/]);
  t.same(messages(spec({ hypervisor: 'firecracker' }, { placement: { host: 'n1' } }), [x86, arm]), []);
  const bridged = spec({ interfaces: [{ type: 'bridge', bridge: 'br0' }] });
  t.match(messages(bridged, [x86, arm]), [
    /bridge need a setuid qemu-bridge-helper, which is missing on n1, n2: a network from/,
  ]);
  const helped = { name: 'n3', facts: sampleFacts({ features: ['bridge-helper'] }) };
  t.same(messages(bridged, [helped]), []);
  const notified = spec({ hypervisor: 'cloud-hypervisor' }, { readiness: { type: 'notify' } });
  t.match(messages(notified, [x86, helped]), [/notify needs microvm.nix's host module, which is missing on n3$/]);
});
