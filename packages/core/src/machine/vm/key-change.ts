/** Records the ssh keys that were removed from an image-based VM, because any copy of its disk may bring them back. */

import { REMOVED_KEYS_MAX } from '../../model/user/ssh-key.ts';
import { haveSameKeys, keysOf, keysWithout } from '../../model/vm/guest-keys.ts';
import { bootOf, type Vm, type VmSpec } from '../../model/vm/vm.ts';

/** Returns the `keyChange` for a VM that gets `spec` with its next generation. Empty if its ssh keys stay the same. */
export function keyChangeFor(vm: Vm, spec: VmSpec): Pick<Vm, 'keyChange'> {
  if (bootOf(spec.source) === undefined || haveSameKeys(vm.spec, spec)) return {};
  const former = [...(vm.keyChange?.removed ?? []), ...keysOf(vm.spec)];
  const removed = keysWithout(former, keysOf(spec)).slice(-REMOVED_KEYS_MAX);
  return { keyChange: { generation: vm.generation + 1, restarts: vm.restarts, removed } };
}
