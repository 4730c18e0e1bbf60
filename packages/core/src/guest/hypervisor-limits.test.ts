import t from 'tap';
import { type VmSpecInput, vmSpecSchema } from '../model/vm/vm.ts';
import { findImpossible } from './hypervisor-limits.ts';

type Inline = Extract<VmSpecInput['source'], { kind: 'inline' }>;

function spec(source: Omit<Inline, 'kind'>, rest: Omit<VmSpecInput, 'source'> = {}) {
  return vmSpecSchema.parse({ source: { kind: 'inline', ...source }, ...rest });
}

const volumes = (count: number) => Array.from({ length: count }, (_, at) => ({ name: `v${at}`, sizeMib: 8 }));
const taps = (count: number) => Array.from({ length: count }, () => ({ type: 'tap' as const }));

t.test('what no host could run', async (t) => {
  t.same(findImpossible(spec({})), []);
  t.same(findImpossible(vmSpecSchema.parse({ source: { kind: 'flake', ref: 'github:a/b', attribute: 'c' } })), []);
  t.match(findImpossible(spec({ volumes: [{ name: 'nix-store', sizeMib: 8 }] })), [/cannot be named nix-store/]);
  t.same(findImpossible(spec({ volumes: volumes(16), interfaces: taps(5) })), [], 'all slots of a QEMU guest');
  t.match(findImpossible(spec({ volumes: volumes(16), interfaces: taps(6) })), [/21 volumes and interfaces.*has 22/]);
  const arm = { placement: { system: 'aarch64-linux' as const } };
  t.same(findImpossible(spec({ volumes: volumes(16), interfaces: taps(8) }, arm)), [], 'its other machine has PCI');
  t.match(findImpossible(spec({ hypervisor: 'stratovirt', volumes: volumes(6), interfaces: taps(3) })), [
    /at most 5 volumes, but the VM has 6/,
    /at most 2 network interfaces, but the VM has 3/,
  ]);
  const bridge = { type: 'bridge' as const, bridge: 'br0' };
  t.match(findImpossible(spec({ hypervisor: 'stratovirt', interfaces: [bridge] })), [
    /does not support interfaces of type bridge/,
  ]);
  t.match(findImpossible(spec({ hypervisor: 'alioth', interfaces: taps(1), volumes: volumes(1) })), [
    /alioth does not start with volumes/,
  ]);
  const data = (fsType: 'xfs' | 'btrfs', sizeMib: number) => spec({ volumes: [{ name: 'data', sizeMib, fsType }] });
  t.match(findImpossible(data('xfs', 299)), ['volume data has 299M, but xfs needs at least 300M']);
  t.match(findImpossible(data('btrfs', 108)), [/btrfs needs at least 109M/]);
  t.same([...findImpossible(data('xfs', 300)), ...findImpossible(data('btrfs', 109))], []);
  const existing = { name: 'data', sizeMib: 100, fsType: 'xfs' as const, from: 'v12-0' };
  t.same(findImpossible(spec({ volumes: [existing] })), [], 'an older mkfs.xfs made it');
  const notify = { readiness: { type: 'notify' as const } };
  t.match(findImpossible(spec({}, notify)), [/qemu does not report.*cloud-hypervisor/]);
  t.same(findImpossible(spec({ hypervisor: 'cloud-hypervisor' }, notify)), []);
});

t.test('firecracker takes at most 32 vCPUs', async (t) => {
  const problems = (vcpu: number) => findImpossible(spec({ hypervisor: 'firecracker' }, { vcpu }));
  t.same(problems(32), []);
  t.same(problems(33), ['firecracker supports at most 32 vCPUs, but the VM has 33']);
});
