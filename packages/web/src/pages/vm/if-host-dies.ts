/** What the settings of a VM say about the death of its host. */

import { formatSpan } from '@n3x/cli/sdk/texts/age';
import type { VmView } from '@n3x/core/api/schemas';

/** The text for the page of a VM. A VM with replicas restarts automatically only within its limit for lost data. */
export function ifHostDies(vm: {
  readonly failover: VmView['failover'];
  readonly spec: Pick<VmView['spec'], 'maxLossSeconds'>;
  readonly replicas?: object | undefined;
}): string {
  const { maxLossSeconds } = vm.spec;
  if (maxLossSeconds !== undefined) {
    return `it continues from its replica, if that is at most ${formatSpan(maxLossSeconds * 1000)} old`;
  }
  if (vm.replicas !== undefined) return 'it waits for the host, or for your failover to its replica';
  return vm.failover === 'restart' ? 'it restarts on another host' : 'it waits for the host';
}
