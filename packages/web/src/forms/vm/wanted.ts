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
  // For each NIC of the pending spec, the position of the same NIC in the current spec, if any.
  const oldPositions = pairInterfaces(cardsOf(vm.spec), cardsOf(pending.spec));
  const atNewPositions = <T extends { position: number }>(all: readonly T[] = []): T[] =>
    all.flatMap((one) =>
      oldPositions.includes(one.position) ? { ...one, position: oldPositions.indexOf(one.position) } : [],
    );
  const macs = oldPositions.map((from) => allocation.macs[from ?? -1] ?? '');
  return {
    ...vm,
    spec: pending.spec,
    allocation: { ...allocation, macs, addresses: atNewPositions(allocation.addresses) },
    seenAddresses: atNewPositions(seenAddresses),
  };
}

/**
 * The forwarded ports of a result of {@link asWanted}. A new port has no host port yet, unless the user has chosen one.
 */
export function wantedPorts({ spec: { source }, ports, pending }: VmView): readonly Forward[] {
  if (source.kind !== 'inline' || !pending?.fields.includes('source.forwards')) return ports;
  const isSameGuestPort = (one: Forward, other: Forward) =>
    one.protocol === other.protocol && one.guestPort === other.guestPort;
  return source.forwards.map((one) => ({ hostPort: ports.find((old) => isSameGuestPort(one, old))?.hostPort, ...one }));
}
