import type { HostGuest } from '../api/deploy-routes.ts';
import { assert } from '../base/assert.ts';
import { isPrebuilt, type VmSpec, vmSpecSchema } from '../model/vm/vm.ts';

/**
 * The spec with which a guest is adopted. It names the `installed` runner, so that the declared one is an update with a
 * way back. It has none of the declared settings, so that they cannot make the adoption fail.
 */
export function adoptedSpec(declared: VmSpec, { evaluated }: HostGuest, installed: string): VmSpec {
  assert(declared.source.kind === 'flake', 'a guest of a host has its own configuration');
  const { networks: _, ...source } = declared.source;
  const { vcpu, memoryMib } = evaluated;
  return vmSpecSchema.parse({
    source: isPrebuilt(source) ? { ...source, ref: installed } : source,
    vcpu,
    memoryMib,
    failover: 'stay',
  });
}
