/** Simulates the LAN of a cluster: which machines have a bridge to it, and which addresses its router assigns. */

/** The name of the bridge. */
export const LAN_BRIDGE = 'br0';

/** Returns the bridges of a machine. A machine whose name ends with an even digit has none. */
export function bridgesOf(machine: string): string[] {
  return /[02468]$/.test(machine) ? [] : [LAN_BRIDGE];
}

/** The address that the router gives to a MAC of n3x. */
export function dhcpAddressFor(mac: string): string {
  const bytes = mac
    .split(':')
    .slice(3, 5)
    .map((byte) => Number.parseInt(byte, 16));
  return `192.168.${bytes.join('.')}`;
}
