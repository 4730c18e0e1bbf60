/** Which VMs have a port for qemu-guest-agent. */
import type { InlineSource, VmPhase, VmSpec } from './vm.ts';

/** Whether n3x puts an agent into a guest that Nix builds. */
export function getsAgent({ hypervisor, volumes }: InlineSource): boolean {
  return hypervisor === 'qemu' && volumes.some(({ mountPoint }) => mountPoint !== undefined);
}

/** Whether a VM can have the port. A user's flake or module may add it. */
export function mayHaveAgent({ source }: VmSpec): boolean {
  if (source.kind === 'flake' || source.boot !== undefined) return true;
  return getsAgent(source) || (source.hypervisor === 'qemu' && source.modules.length > 0);
}

/** Whether it is worth asking the guest of a VM about itself. */
export function mayAnswer({ spec, phase }: { readonly spec: VmSpec; readonly phase: VmPhase }): boolean {
  return ['starting', 'running', 'unhealthy'].includes(phase) && mayHaveAgent(spec);
}
