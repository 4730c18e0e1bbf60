/**
 * Tells whether the earlier value of a list has an item that was removed since. A rollback then keeps the whole present
 * list: the items that both have could be none, as after a VM has moved to another network.
 */
import { type PairedInterface, pairInterfaces } from '../../network/interface-pairs.ts';
import type { Forward } from '../vm-source.ts';

/** Returns the test for a list whose items are the same if their `identity` is. */
export function lostItem<Item>(identity: (item: Item) => string) {
  return (earlier: readonly Item[] = [], present: readonly Item[] = []): boolean => {
    const kept = new Set(present.map(identity));
    return earlier.some((one) => !kept.has(identity(one)));
  };
}

/** Whether a port was published that no longer is. */
export const lostForward = lostItem(({ protocol, hostPort, guestPort, clusterPort }: Forward) =>
  [protocol, hostPort, guestPort, clusterPort].join(),
);

/** Whether the VM was on a network, bridge or link that it has left. Another address on the same one does not count. */
export function lostNetwork(
  earlier: readonly PairedInterface[] = [],
  present: readonly PairedInterface[] = [],
): boolean {
  return pairInterfaces(present, earlier).includes(undefined);
}
