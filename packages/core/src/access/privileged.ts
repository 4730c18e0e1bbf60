/**
 * Finds the privileged parts of a spec: those that reach beyond the VM, into its host or into other projects. They need
 * the permission `vm.privileged`.
 */
import { furtherOwnPorts } from '../machine/network/own-ports.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { carrierOf } from '../model/network/network.ts';
import { wantedAddresses } from '../model/network/vm-address.ts';
import type { Approved } from '../model/project/project.ts';
import { VM_FIELDS } from '../model/vm/fields/table.ts';
import type { VmSpec } from '../model/vm/vm.ts';

const GUARDED_FIELDS = VM_FIELDS.filter(({ mayBePrivileged }) => mayBePrivileged);

/**
 * Returns why the spec is privileged if it sets a MAC that a machine outside the cluster may have, such as a router. A
 * VXLAN is exempt, because only there does the cluster know all machines.
 */
export function whyMacPrivileged(state: ClusterState, { source }: VmSpec): string | undefined {
  if (source.kind === 'flake') return undefined;
  const mayImpersonate = source.interfaces.some((one) => {
    if (one.type === 'user' || one.mac === undefined) return false;
    const network = state.table('network').get(one.network);
    return network === undefined || carrierOf(network)?.kind !== 'vxlan';
  });
  return mayImpersonate ? 'Its MAC could be that of a machine outside the cluster: let n3x choose it' : undefined;
}

/**
 * Returns why the spec is privileged if it uses a trunk network. A project's approvals do not apply, because such a VM
 * can pose as any machine on the trunk's VLANs.
 */
export function whyTrunkPrivileged(state: ClusterState, spec: VmSpec): string | undefined {
  const trunk = wantedAddresses(spec).find(({ network }) => state.table('network').get(network)?.spec.link?.trunk);
  return trunk && `Its network ${trunk.network} is a trunk, which has no filters: use the network of each VLAN instead`;
}

/** Returns why the spec is privileged if it publishes a port that a host's n3xd or a DRBD volume has. */
export function whyOwnPortPrivileged(state: ClusterState, { source }: VmSpec): string | undefined {
  const chosen = source.kind === 'inline' ? source.forwards.flatMap(({ hostPort }) => hostPort ?? []) : [];
  const port = chosen.length === 0 ? undefined : furtherOwnPorts(state).find((one) => chosen.includes(one));
  return port === undefined ? undefined : `n3x uses port ${port} on the hosts: publish another one`;
}

/**
 * Returns one sentence that says why the spec needs `vm.privileged`, or undefined if it does not. `approved` lists the
 * flakes, networks and images that the project may use without that permission.
 */
export function whyPrivileged(spec: VmSpec, project: string, approved: Approved | undefined): string | undefined {
  for (const field of GUARDED_FIELDS) {
    const [first] = field.privilegesIn(spec, { project, approved });
    if (first !== undefined) return first;
  }
  return undefined;
}
