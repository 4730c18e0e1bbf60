/** The power method of a host, as text. */
import type { PowerMethod } from '@n3x/core/model/host/power-method';

/** One line with all its settings. */
export function powerMethodText(method: PowerMethod): string {
  if (method.type === 'wol') return `Wake-on-LAN for ${method.mac}, to ${method.broadcast} port ${method.port}`;
  const cipher = method.cipher === undefined ? '' : `, cipher suite ${method.cipher}`;
  return `IPMI at ${method.address} port ${method.port}, user ${method.user}, secret ${method.secret}${cipher}`;
}
