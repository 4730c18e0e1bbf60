/**
 * Checks the claims on ports of the cluster's virtual IP. A VM or a set claims a port through a forward in its spec,
 * and keeps it until the spec changes or the object is deleted.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import type { VmSet } from '../../model/set/vm-set.ts';
import type { Forward, VmSpec } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/** One port of the cluster's virtual IP. */
export interface PortClaim {
  readonly protocol: Forward['protocol'];
  readonly port: number;
  /** Index of its forward in the spec. */
  readonly at: number;
}

/** The ports of the cluster's virtual IP that a spec asks for. */
export function portClaims({ source }: VmSpec): PortClaim[] {
  if (source.kind !== 'inline') return [];
  return source.forwards.flatMap(({ protocol, clusterPort: port }, at) =>
    port === undefined ? [] : { protocol, port, at },
  );
}

/** For example `443/tcp`. */
export function claimText({ port, protocol }: PortClaim): string {
  return `${port}/${protocol}`;
}

/**
 * Whether the port is in n3x's own range, or a host has moved its peer port or its remote API there. A host's address
 * has the form `/ip4/ADDRESS/tcp/PORT`.
 */
export function isN3xPort(state: ClusterState, { protocol, port }: PortClaim): boolean {
  if (port >= 7420 && port <= 7449) return true;
  if (protocol !== 'tcp') return false;
  return [...state.hosts()].some(
    ({ addresses, facts }) =>
      addresses.some((one) => Number(one.split('/')[4]) === port) ||
      facts?.api?.urls.some((url) => Number(/:(\d+)\/?$/.exec(url)?.[1] ?? 443) === port),
  );
}

/** The VM or set that holds a port. The members of a set share its ports. */
export interface PortHolder {
  readonly kind: 'VM' | 'set';
  readonly name: string;
}

/** The holder of the ports of VM `name`, which may be a member of `set`. */
export function holderOf(name: string, set?: string): PortHolder {
  return set === undefined ? { kind: 'VM', name } : { kind: 'set', name: set };
}

/**
 * Returns the claims of a set, even if it has no members. The ports of the last good revision stay claimed, because a
 * failed update returns to that revision.
 */
export function claimsOfSet(set: VmSet): PortClaim[] {
  const used = set.revisions.filter(({ number }) => number === set.current || number === set.good);
  return used.flatMap(({ template }) => portClaims(template));
}

/** Finds the holder of a port by scanning all sets and VMs. Few specs claim a port, so there is no index. */
function findHolder(state: ClusterState, claim: PortClaim): PortHolder | undefined {
  const includesClaim = (claims: readonly PortClaim[]) => claims.map(claimText).includes(claimText(claim));
  const set = [...state.table('vmset').all()].find((one) => includesClaim(claimsOfSet(one)));
  if (set !== undefined) return { kind: 'set', name: set.name };
  const vm = [...state.vms()].find(({ spec }) => includesClaim(portClaims(spec)));
  return vm && holderOf(vm.name, vm.memberOf?.set);
}

/** Why the VM or set `name` cannot have this port; undefined when it can. */
export function claimProblem(state: ClusterState, name: string, claim: PortClaim): string | undefined {
  const holder = findHolder(state, claim);
  if (holder === undefined) return isN3xPort(state, claim) ? 'n3x itself uses it' : undefined;
  if (holder.name === name) return undefined;
  const isSameProject = projectOf(holder.name) === projectOf(name);
  return isSameProject ? `${holder.kind} ${holder.name} has it` : `a ${holder.kind} of another project has it`;
}

/** Refuses a spec with a port of the cluster's virtual IP that the VM or set cannot have. */
export function clusterPortRefusal(state: ClusterState, { kind, name }: PortHolder, spec: VmSpec): Verdict | undefined {
  const seen = new Set<string>();
  for (const claim of portClaims(spec)) {
    const port = claimText(claim);
    const why = seen.has(port) ? 'the port is named twice' : claimProblem(state, name, claim);
    seen.add(port);
    if (why === undefined) continue;
    const message = `${kind} ${name} cannot have port ${port} of the cluster's virtual IP, because ${why}: choose another with --publish PORT:GUEST,cluster`;
    return no(ERROR_CODES.conflict, message, { name, port });
  }
  return undefined;
}
