/**
 * Formats addresses for people. Separate from their schemas, so that programs that only print them need not load those.
 */

import type { Vm } from '../vm/vm.ts';
import type { AllocatedAddress, FormerAddress } from './vm-address.ts';

/** All addresses of a VM, in the order of its interfaces, IPv4 first. */
export function allocatedTexts(addresses: readonly AllocatedAddress[] | undefined): string[] {
  return (addresses ?? []).flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].flatMap((ip) => ip?.address ?? []));
}

/** The addresses that belong to a VM, with those that it has given up and that are not released yet. */
export function ownedAddresses({
  allocation,
  formerAddresses = [],
}: Pick<Vm, 'allocation' | 'formerAddresses'>): FormerAddress[] {
  const present = (allocation.addresses ?? []).flatMap((allocated) =>
    allocatedTexts([allocated]).map((address) => ({ network: allocated.network, address })),
  );
  return [...present, ...formerAddresses];
}

/**
 * The same as {@link allocatedTexts}, plus the addresses that n3x has observed but not allocated: `leased` from an
 * outside DHCP server, or merely `claimed` by the guest. `interfaces` restricts the result to some of the VM's
 * interfaces.
 */
export function addressTexts(
  { allocation, seenAddresses }: Pick<Vm, 'allocation' | 'seenAddresses'>,
  interfaces = allocation.addresses ?? [],
): string[] {
  return interfaces.flatMap((allocated) => {
    const { leased, claimed } = seenAddresses?.find(({ position }) => position === allocated.position) ?? {};
    return [allocatedTexts([allocated]), leased ?? [], claimed === undefined ? [] : `${claimed} (claimed)`].flat();
  });
}
