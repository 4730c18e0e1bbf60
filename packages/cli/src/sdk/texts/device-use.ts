/** How a VM uses a device, for n3xctl and the web page. */
import type { DeviceView } from '@n3x/core/api/device-routes';

const USES = { holds: '', waits: ' (no host)', arrives: ' (moving in)', leaves: ' (not released yet)' };

/**
 * Returns the suffix for the VM's name. Its wording also fits a folder, which no VM holds exclusively, and a stopped
 * VM, which is not waiting for a host.
 */
export function deviceUseText({ host, state }: DeviceView['users'][number]): string {
  return `${host === null ? '' : ` on ${host}`}${USES[state]}`;
}
