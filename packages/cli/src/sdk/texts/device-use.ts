/** How a VM uses a device, for n3xctl and the web page. */
import type { DeviceView } from '@n3x/core/api/device-routes';

const USES = { holds: '', waits: ' (no host)', arrives: ' (moving in)', leaves: ' (not released yet)' };

/** Text to follow the VM's name. It also suits a folder, which no VM holds, and a stopped VM, which does not wait. */
export function deviceUseText({ host, state }: DeviceView['users'][number]): string {
  return `${host === null ? '' : ` on ${host}`}${USES[state]}`;
}
