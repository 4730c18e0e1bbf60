/** Releases the addresses of a deleted VM, and those that a VM has given up. */
import { assert } from '../../base/assert.ts';
import { activeRunner } from '../../model/follow/switching.ts';
import { allocatedTexts } from '../../model/network/allocated-texts.ts';
import type { FormerAddress } from '../../model/network/vm-address.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { Transaction } from '../state/transaction.ts';

/**
 * Puts each address at the end of its network's queue. It is held back unless the network's hold time is 0. The
 * network's `released` counts all releases, and the hold has ended for those up to number `freed`.
 */
function release(tx: Transaction, vm: string, networkName: string, addresses: readonly string[]): void {
  const network = tx.state.table('network').get(networkName);
  assert(network !== undefined, `network ${networkName} exists while VM ${vm} is on it`);
  let { released } = network;
  for (const address of addresses) {
    released += 1;
    const record = { kind: 'address', network: network.name, address, sequence: released, vm } as const;
    tx.putReleased({ ...record, modifiedIndex: tx.index, releasedAtMs: tx.atMs });
  }
  tx.put({ ...network, released, freed: network.spec.holdSeconds === 0 ? released : network.freed });
}

function releaseFormer(tx: Transaction, vm: string, former: readonly FormerAddress[] = []): void {
  for (const { network, address } of former) release(tx, vm, network, [address]);
}

/** Releases all addresses of a VM that is deleted. */
export function releaseAddresses(tx: Transaction, { name, allocation, formerAddresses }: Vm): void {
  for (const allocated of allocation.addresses ?? []) release(tx, name, allocated.network, allocatedTexts([allocated]));
  releaseFormer(tx, name, formerAddresses);
}

/**
 * Whether the VM may still need its former addresses: a guest may run with addresses from before the last update, or a
 * failed build may still roll back to them. A frozen guest on a former host does not count: it never thaws after a
 * change of its VM.
 */
export function mayNeedFormer({ assignment, power, generation, revision, status }: Vm): boolean {
  if (assignment === null) return false;
  if (status.observedGeneration < generation) return true;
  if (power === 'stopped' && status.phase === 'stopped') return false;
  // The update may still be rolled back, or the guest has not switched to the new runner yet.
  return revision?.state !== 'ready' || activeRunner(status) !== status.currentRunner;
}

/** Releases the addresses that a VM has given up, and forgets its `runningLinks`, once no guest can have them. */
export function settleFormerAddresses(tx: Transaction, name: string): void {
  const vm = tx.state.vm(name);
  if (vm === undefined || (vm.formerAddresses ?? vm.runningLinks) === undefined || mayNeedFormer(vm)) return;
  const { formerAddresses, runningLinks: _, ...rest } = vm;
  tx.put(rest);
  releaseFormer(tx, name, formerAddresses);
}
