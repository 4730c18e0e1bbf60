/** Which VMs can have qemu-guest-agent. */
import type { VmPhase, VmSpec } from './vm.ts';

/** Whether n3x could reach a guest agent in a VM. Only the running process shows whether the agent's port exists. */
export function mayHaveAgent({ source }: VmSpec): boolean {
  return source.kind === 'flake' || source.hypervisor === 'qemu';
}

/** Whether a VM's guest agent may answer a query, judging by the VM's phase and spec. */
export function mayAnswer({ spec, phase }: { readonly spec: VmSpec; readonly phase: VmPhase }): boolean {
  return ['starting', 'running', 'unhealthy'].includes(phase) && mayHaveAgent(spec);
}
