/** Which VMs can have qemu-guest-agent. */
import type { VmPhase, VmSpec } from './vm.ts';

/** Whether n3x could reach an agent in a VM. Only its process shows whether it has the port. */
export function mayHaveAgent({ source }: VmSpec): boolean {
  return source.kind === 'flake' || source.hypervisor === 'qemu';
}

/** Whether it is worth asking the guest of a VM about itself. */
export function mayAnswer({ spec, phase }: { readonly spec: VmSpec; readonly phase: VmPhase }): boolean {
  return ['starting', 'running', 'unhealthy'].includes(phase) && mayHaveAgent(spec);
}
