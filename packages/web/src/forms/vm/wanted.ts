/**
 * Computes a VM as it will be once its pending changes apply. The Hardware tab shows that version, because its forms
 * edit it.
 */
import type { VmView } from '@n3x/core/api/schemas';
import { pairInterfaces } from '@n3x/core/model/network/interface-pairs';
import type { Forward, VmSpec } from '@n3x/core/model/vm/vm';

const cardsOf = ({ source }: VmSpec) => (source.kind === 'inline' ? source.interfaces : (source.networks ?? []));

/**
 * Returns the VM with its pending spec. A NIC that stays keeps its MAC and its addresses, and a new one has none yet.
 */
export function asWanted(vm: VmView): VmView {
  const { pending, allocation, seenAddresses } = vm;
  if (pending === undefined) return vm;
  const pairs = pairInterfaces(cardsOf(vm.spec), cardsOf(pending.spec));
  const moved = <T extends { position: number }>(all: readonly T[] = []): T[] =>
    all.flatMap((one) => (pairs.includes(one.position) ? { ...one, position: pairs.indexOf(one.position) } : []));
  const macs = pairs.map((from) => allocation.macs[from ?? -1] ?? '');
  return {
    ...vm,
    spec: pending.spec,
    allocation: { ...allocation, macs, addresses: moved(allocation.addresses) },
    seenAddresses: moved(seenAddresses),
  };
}

/**
 * The forwarded ports of a result of {@link asWanted}. A new port has no host port yet, unless the user has chosen one.
 */
export function wantedPorts({ spec: { source }, ports, pending }: VmView): readonly Forward[] {
  if (source.kind !== 'inline' || !pending?.fields.includes('source.forwards')) return ports;
  const isAlike = (one: Forward, other: Forward) =>
    one.protocol === other.protocol && one.guestPort === other.guestPort;
  return source.forwards.map((one) => ({ hostPort: ports.find((old) => isAlike(one, old))?.hostPort, ...one }));
}
