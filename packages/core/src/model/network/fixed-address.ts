import type { VmSpec } from '../vm/vm.ts';
import { wantedAddresses } from './vm-address.ts';

/** Whether a spec names an address or a port that only one VM can have. */
export function hasFixedAddress(spec: VmSpec): boolean {
  const { source } = spec;
  const hasPort =
    source.kind === 'inline' &&
    source.forwards.some(({ hostPort, clusterPort }) => (hostPort ?? clusterPort) !== undefined);
  return hasPort || wantedAddresses(spec).some(({ ipv4, ipv6 }) => (ipv4 ?? ipv6) !== undefined);
}
