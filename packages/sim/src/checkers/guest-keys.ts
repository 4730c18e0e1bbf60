/**
 * Checks that, after the faults, a running guest accepts exactly the ssh keys of its spec. Only a guest without a guest
 * agent may lag, and its VM must report that.
 */
import { same } from '@n3x/core/machine/state/difference';
import { KEYS_PENDING, keysOf } from '@n3x/core/model/vm/guest-keys';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { MicroVm } from '../world/micro-vm.ts';
import { hasAgent } from '../world/simulated-keys.ts';

/** Describes what is wrong with a guest's ssh keys, or returns undefined. */
export function wrongKeys({ name, spec, status }: Vm, microVm: MicroVm | undefined): string | undefined {
  if (microVm?.process === undefined || microVm.authorizedKeys === undefined) return undefined;
  if (same(microVm.authorizedKeys, keysOf(spec))) return undefined;
  if (hasAgent(name)) return `VM ${name} has an agent, and other keys than its spec`;
  return status.reason === KEYS_PENDING ? undefined : `VM ${name} has other keys than its spec, and does not say so`;
}
