/** Reallocates the ports, MACs and addresses of a VM whose spec changes. */
import { ERROR_CODES } from '../../base/errors.ts';
import { type InterfacePairs, type PairedInterface, pairInterfaces } from '../../model/network/interface-pairs.ts';
import { FORMER_ADDRESSES_MAX } from '../../model/network/vm-address.ts';
import type { PastRevision, Vm, VmSpec } from '../../model/vm/vm.ts';
import { type AddressDraft, redraftAddresses } from '../network/address-allocation.ts';
import { withSeen } from '../network/bridged.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';
import { reallocate } from './allocation.ts';

/** The interfaces of an inline spec, or the networks of a user's own flake. */
export function interfacesOf({ source }: VmSpec): readonly PairedInterface[] {
  return source.kind === 'inline' ? source.interfaces : (source.networks ?? []);
}

/**
 * Whether earlier builds have MACs or addresses that their specs would not get again, so that a rollback must build
 * anew. `pairs` gives the old position of each interface.
 */
function outdatesBuilds(before: Vm, after: Vm, pairs: InterfacePairs): boolean {
  const assigned = ({ allocation }: Vm) => (allocation.addresses ?? []).filter(({ bridge }) => bridge === undefined);
  if (pairs.some((from, at) => from !== undefined && from !== at) || !same(assigned(before), assigned(after)))
    return true;
  // `portsGeneration` is set once the cluster has changed the VM's ports, addresses or MACs, as when an interface has
  // shifted. The MAC of a position may then depend on the interfaces beside it.
  return before.portsGeneration !== undefined && !same(before.allocation.macs, after.allocation.macs);
}

/** Returns the past builds, with the MACs and addresses of `before` recorded in those that had the same interfaces. */
function withOldAllocation(before: Vm, revisions: Vm['revisions']): Pick<Vm, 'revisions'> {
  const { macs, addresses } = before.allocation;
  const allocation = { macs, ...(addresses && { addresses }) };
  const usedOldAllocation = (past: PastRevision) =>
    past.allocation === undefined && same(interfacesOf(past.spec), interfacesOf(before.spec));
  return revisions === undefined
    ? {}
    : { revisions: revisions.map((past) => (usedOldAllocation(past) ? { ...past, allocation } : past)) };
}

/**
 * Returns the VM with the allocation for its new spec, or a refusal, and stores nothing. `changed` is the VM with its
 * new spec, and `restores` the build that it rolls back to.
 */
export function withNewAllocation(
  state: ClusterState,
  before: Vm,
  { formerAddresses: _, ...changed }: Vm,
  restores: PastRevision | undefined,
): { readonly vm: Vm; readonly addresses: AddressDraft } | { readonly refusal: Verdict } {
  const { name, spec, generation } = changed;
  const refusal = (why: string) => ({
    refusal: no(ERROR_CODES.refused, `VM ${name} cannot be changed: ${why}`, { name }),
  });
  const pairs = pairInterfaces(interfacesOf(before.spec), interfacesOf(spec));
  const allocated = reallocate(state, before, spec, pairs);
  if (!allocated.ok) return refusal(allocated.message);
  // A rollback that keeps the present networks has no use for the MACs and addresses of the earlier ones.
  const restored = restores && same(interfacesOf(restores.spec), interfacesOf(spec)) ? restores.allocation : undefined;
  const isNewBuild = restores === undefined && changed.revision !== before.revision;
  const redrafted = redraftAddresses(state, before, spec, pairs, { restored: restored?.addresses, isNewBuild });
  if (!redrafted.ok) return { refusal: redrafted.refusal };
  const { draft, former } = redrafted;
  if (former.length > FORMER_ADDRESSES_MAX)
    return refusal(`its guest may still use too many earlier addresses: run \`n3xctl vm stop ${name} --wait\` first`);
  const vm: Vm = {
    ...changed,
    allocation: {
      ...allocated.allocation,
      macs: restored?.macs ?? allocated.allocation.macs,
      ...(draft.addresses.length > 0 && { addresses: [...draft.addresses] }),
    },
    ...(former.length > 0 && { formerAddresses: [...former] }),
  };
  // Builds from before `portsGeneration` have an outdated allocation.
  const outdatedBuildFields = outdatesBuilds(before, vm, pairs) && {
    portsGeneration: generation,
    ...withOldAllocation(before, changed.revisions),
  };
  const seen = before.seenAddresses?.map((one) => ({ ...one, position: pairs.indexOf(one.position) }));
  return { vm: withSeen({ ...vm, ...outdatedBuildFields }, seen), addresses: draft };
}
