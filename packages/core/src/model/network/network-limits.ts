/** Limits of the links between hosts, and other constants of networks. */

/** Largest number of a VXLAN. */
export const VXLAN_MAX = 2 ** 24 - 1;
/** Largest number of a VLAN. */
export const VLAN_MAX = 4094;
/** On a bridge, this VLAN number means the frames without a tag, as on most switches. */
export const UNTAGGED_VLAN = 1;
/** Maximum number of tagged VLANs of a network that is a trunk. */
export const TAGGED_VLANS_MAX = 64;
/** Bytes that a VXLAN adds to each packet, by the IP version between hosts. */
const VXLAN_BYTES = { ipv4: 50, ipv6: 70 } as const;
/** Smallest and largest packet of guests, in bytes. IPv6 needs 1280. */
export const MTU_RANGE = [1280, 9000] as const;
/** All names of VMs and hosts end in this domain: `VM.NETWORK.n3x.internal`. */
export const NAME_DOMAIN = 'n3x.internal';
/** Largest default MTU of guests: what fits into a VXLAN packet of 1500 bytes between hosts, even over IPv6. */
export const DEFAULT_MTU = 1430;
/** Default MTU on a VLAN, whose tag does not reduce the packet size. */
export const DEFAULT_VLAN_MTU = 1500;

/** The largest packet of a guest that fits into a VXLAN to this IP address, on a path with this MTU. */
export function vxlanRoom(pathMtu: number, address: string): number {
  return pathMtu - VXLAN_BYTES[address.includes(':') ? 'ipv6' : 'ipv4'];
}
