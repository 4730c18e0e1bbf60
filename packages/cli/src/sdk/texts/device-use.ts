/** How a VM uses a device, for n3xctl and the web UI. */
import type { DeviceView } from '@n3x/core/api/device-routes';

/**
 * The suffixes avoid the words "holds" and "waits". No VM holds a folder exclusively, and a stopped VM is not waiting
 * for a host.
 */
const STATE_SUFFIXES = { holds: '', waits: ' (no host)', arrives: ' (moving in)', leaves: ' (not released yet)' };

/** Returns the suffix for the name of a VM that uses a device, such as ` on n1 (moving in)`. */
export function deviceUseText({ host, state }: DeviceView['users'][number]): string {
  return `${host === null ? '' : ` on ${host}`}${STATE_SUFFIXES[state]}`;
}
