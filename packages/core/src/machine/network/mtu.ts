/** The MTU of a network's guests. Unless a user has set it, it follows the narrowest path between the hosts. */
import { ERROR_CODES } from '../../base/errors.ts';
import { mtuOf, type Network, type NetworkSpec } from '../../model/network/network.ts';
import { DEFAULT_MTU, MTU_RANGE, vxlanRoom } from '../../model/network/network-limits.ts';
import { trunkProblem } from '../../model/network/trunk.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/**
 * The MTU of VXLANs without one of their own. It is never below the minimum of IPv6: on a path that is too narrow for
 * that, hosts limit TCP's segments, and split other packets.
 */
export function followedMtu(state: ClusterState): number {
  let mtu = DEFAULT_MTU;
  for (const { facts } of state.hosts()) {
    for (const path of facts?.paths?.peers ?? []) mtu = Math.min(mtu, vxlanRoom(path.mtu, path.address));
  }
  return Math.max(MTU_RANGE[0], mtu);
}

/** Whether the network's MTU is {@link followedMtu}. */
export function followsPaths({ link }: NetworkSpec): boolean {
  return link?.vxlan !== undefined && link.mtu === undefined;
}

/** The MTU that a guest gets now. Undefined without a link, and on a bridge. */
export function guestMtu(state: ClusterState, spec: NetworkSpec): number | undefined {
  return followsPaths(spec) ? followedMtu(state) : mtuOf(spec);
}

/** Refuses a new MTU for a network that has none, or that the trunk of a host with the network cannot carry. */
export function mtuRefusal(state: ClusterState, { name, spec }: Network, mtu?: number | null): Verdict | undefined {
  if (mtu === undefined) return undefined;
  const refuse = (why: string) => no(ERROR_CODES.refused, `network ${name} ${why}`, { kind: 'network', name });
  const before = mtuOf(spec);
  if (spec.link === undefined || before === undefined)
    return refuse('has no MTU of its own: change that of the bridge or interface that its VMs are on');
  const { vlan } = spec.link;
  if (vlan === undefined) return undefined;
  const after = mtuOf({ ...spec, link: { ...spec.link, mtu: mtu ?? undefined } }) ?? before;
  for (const { name: host, facts } of state.hosts()) {
    const problem = trunkProblem(facts?.trunk, vlan, before) ? undefined : trunkProblem(facts?.trunk, vlan, after);
    if (problem !== undefined)
      return refuse(`cannot change on host ${host}, because ${problem.why}: ${problem.wayOut}`);
  }
  return undefined;
}
