/** Describes the NICs and forwarded ports of a VM without flag syntax. */
import type { VmView } from '@n3x/core/api/schemas';
import { addressTexts } from '@n3x/core/model/network/allocated-texts';
import type { Forward, Interface } from '@n3x/core/model/vm/vm';

/** The name of user networking in lists. */
export const USER_NETWORK = 'User networking with NAT';

/** Describes what a NIC is connected to. */
export function nicConnectionText(card: Interface): string {
  if (card.type === 'user') return USER_NETWORK;
  const { network } = card;
  if (card.type === 'tap' && !card.routed) return network ?? 'A tap without a network';
  const how =
    card.type === 'tap' ? 'routed' : card.type === 'bridge' ? `bridge ${card.bridge}` : `macvtap on ${card.link}`;
  return network === undefined ? `The ${how}` : `${network} (${how})`;
}

/** The addresses of the NIC at a position in the VM's list of interfaces. */
export function nicAddresses(vm: VmView, position: number): string[] {
  return addressTexts(vm, vm.allocation.addresses?.filter((one) => one.position === position) ?? []);
}

/** Like `8080 → 80`, or `cluster:53 → 53/udp`. */
export function portText({ protocol, hostPort, guestPort, clusterPort }: Forward): string {
  const outer = clusterPort === undefined ? (hostPort ?? 'a free port') : `cluster:${clusterPort}`;
  return `${outer} → ${guestPort}${protocol === 'udp' ? '/udp' : ''}`;
}
