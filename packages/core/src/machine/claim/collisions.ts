/** Finds the guests that have what a VM claims, and describes that to users. */
import { ERROR_CODES } from '../../base/errors.ts';
import { firstFew } from '../../base/first-few.ts';
import type { Host } from '../../model/host/host.ts';
import type { Claim } from '../../model/vm/claim.ts';
import {
  AWAITS_CLAIMS,
  areTwins,
  claimKey,
  claimsOf,
  claimText,
  collides,
  hasClaim,
  isOriginalOf,
  isSameLineage,
  isSameThing,
  lineageOf,
} from '../../model/vm/claims.ts';
import { parseAttribute } from '../../model/vm/flake-attribute.ts';
import { buildGeneration, type Vm } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/** The command format since which a guest starts only with its claims. */
export const CLAIMS_SINCE = 9;

/** Maximum number of claims that a message names. */
const NAMED_MAX = 3;

/** A claim that another guest has: a VM, or a microVM on `host` that n3x does not manage. */
export type Collision =
  | { readonly claim: Claim; readonly vm: Vm }
  | { readonly claim: Claim; readonly vm?: undefined; readonly unmanaged: string; readonly host: Host };

type UnmanagedGuest = NonNullable<NonNullable<Host['facts']>['unmanaged']>[number];

/** Whether an unmanaged guest is the original of a VM, or comes from the same block. */
function isTwinOf({ copyOf, spec: { source }, status: { evaluated } }: Vm, { name, macs }: UnmanagedGuest): boolean {
  if (source.kind !== 'flake') return copyOf?.name === name;
  // Another host may have a block of its own with that name.
  if (macs.length > 0 && !macs.some((mac) => evaluated?.macs?.includes(mac))) return false;
  const { configuration, guest = configuration } = parseAttribute(evaluated?.guest?.attribute ?? source.attribute);
  return copyOf?.name === name || guest === name;
}

/**
 * Whether an unmanaged guest has a claim of a VM. Hosts report only its MACs. The log knows the rest if n3x has handed
 * it back. Otherwise a twin of the VM has all that their configuration says.
 */
function unmanagedHas(vm: Vm, claim: Claim, guest: UnmanagedGuest, { id: hostId, released }: Host): boolean {
  if (claim.type === 'mac') return guest.macs.includes(claim.id);
  const known = released?.find(({ name }) => name === guest.name);
  if (known !== undefined) return collides(claim, known, () => isSameLineage(lineageOf(vm), known));
  if (!isTwinOf(vm, guest)) return false;
  if (claim.type === 'address') return vm.status.evaluated?.guest?.addresses?.includes(claim.id) === true;
  return claim.type !== 'folder' && isSameThing(claim, { hostId });
}

function hostsWithUnmanaged(state: ClusterState): Host[] {
  const hosts: Host[] = [];
  for (const host of state.hosts()) if (host.facts?.unmanaged !== undefined) hosts.push(host);
  return hosts.sort((a, b) => a.id - b.id);
}

function unmanagedCollisions(state: ClusterState, vm: Vm, claims: readonly Claim[]): Collision[] {
  const found: Collision[] = [];
  for (const host of hostsWithUnmanaged(state)) {
    for (const guest of host.facts?.unmanaged ?? []) {
      // That is the VM itself, whose adoption the host has yet to report.
      if (guest.name === vm.name && host.id === vm.assignment?.hostId) continue;
      for (const claim of claims)
        if (unmanagedHas(vm, claim, guest, host)) found.push({ claim, unmanaged: guest.name, host });
    }
  }
  return found;
}

/** The other VMs that hold one of these claims of a VM. */
function vmCollisions(state: ClusterState, vm: Vm, claims: readonly Claim[]): Collision[] {
  return claims.flatMap((claim) =>
    [...state.indexes.claims.holders(claimKey(claim))].sort().flatMap((name) => {
      const other = state.vm(name);
      return other !== undefined && other.uid !== vm.uid && collides(claim, other, () => areTwins(vm, other))
        ? { claim, vm: other }
        : [];
    }),
  );
}

/** Whether only the guest's own flake and its host's configuration say where its links lead. */
function hasOwnLinks({ spec: { source } }: Vm): boolean {
  return source.kind === 'flake' && (source.networks ?? []).length === 0;
}

/** Whether the guest that has a claim comes from the same original or block as a VM. */
function isRelative(vm: Vm, collision: Collision): boolean {
  if (collision.vm !== undefined) return isSameLineage(lineageOf(vm), lineageOf(collision.vm));
  const { host, unmanaged } = collision;
  const known = host.released?.find(({ name }) => name === unmanaged);
  if (known !== undefined) return isSameLineage(lineageOf(vm), known);
  return host.facts?.unmanaged?.some((guest) => guest.name === unmanaged && isTwinOf(vm, guest)) === true;
}

/**
 * Whether a user may declare a collision harmless. One image never is. One MAC is, for two blocks on separate bridges
 * or routed taps, which n3x cannot see. A copy has the links of its original.
 */
export function isShareable(vm: Vm, collision: Collision): boolean {
  const { claim, vm: other = vm } = collision;
  if (claim.type !== 'mac') return claim.type !== 'image';
  return hasOwnLinks(vm) && hasOwnLinks(other) && !isRelative(vm, collision);
}

function withoutShared(vm: Vm, collisions: readonly Collision[]): Collision[] {
  return collisions.filter((one) => {
    const key = claimKey(one.claim);
    return !((vm.sharedClaims?.includes(key) || one.vm?.sharedClaims?.includes(key)) && isShareable(vm, one));
  });
}

/** The other guests that have one of these claims of a VM. */
export function collisionsOf(state: ClusterState, vm: Vm, claims: readonly Claim[]): Collision[] {
  if (claims.length === 0) return [];
  return withoutShared(vm, [...vmCollisions(state, vm, claims), ...unmanagedCollisions(state, vm, claims)]);
}

/** The claims that a VM needs for the build with this evaluation, and does not hold. */
export function missingClaims(vm: Vm, evaluated = vm.status.evaluated): Claim[] {
  return claimsOf(vm, evaluated).filter((claim) => !hasClaim(vm.claims, claim));
}

/** Whether the evaluation in the status is of the build that the VM should run, and not of an earlier one. */
export function isEvaluationCurrent(vm: Vm): boolean {
  const { revision, status, generation } = vm;
  if ((revision?.state ?? 'ready') === 'ready' || (status.built?.generation ?? 0) >= buildGeneration(vm)) return true;
  return status.reason === AWAITS_CLAIMS && status.observedGeneration === generation;
}

/** Whether a collision ends without a user: the other VM is about to stop, or is a copy that must give way. */
export function isPassing(vm: Vm, { vm: other }: Collision): boolean {
  return other !== undefined && (other.power === 'stopped' || other.deleting || isOriginalOf(vm, other));
}

/** The collisions that keep a VM from starting until a user acts. */
export function lastingCollisions(state: ClusterState, vm: Vm): Collision[] {
  if (!inForce(state, CLAIMS_SINCE) || !isEvaluationCurrent(vm)) return [];
  return collisionsOf(state, vm, missingClaims(vm)).filter((one) => !isPassing(vm, one));
}

/**
 * The collisions that a new copy will have on a host. It has no build yet, so it is judged by that of its original,
 * without the MACs that n3x has given to that VM.
 */
export function expectedCollisions(state: ClusterState, copy: Vm, original?: Vm, hostId?: number): Collision[] {
  const known = original?.status.evaluated;
  const macs = known?.macs?.filter((mac) => !original?.allocation.macs.includes(mac));
  const status = { ...copy.status, ...(known && { evaluated: { ...known, macs } }) };
  const assignment = hostId === undefined ? null : { hostId, epoch: state.index };
  return lastingCollisions(state, { ...copy, status, assignment });
}

function holderText(name: string, collision: Collision): string {
  if (collision.vm === undefined) return `the unmanaged microVM ${collision.unmanaged} on ${collision.host.name}`;
  return projectOf(collision.vm.name) === projectOf(name) ? `VM ${collision.vm.name}` : 'a VM of another project';
}

/** Says who has what the VM `name` needs, such as `VM wiki has the MAC 02:00:00:00:00:07`. It names one guest. */
export function collisionText(name: string, collisions: readonly Collision[]): string {
  const [holder] = collisions.map((one) => holderText(name, one));
  const claims = collisions.filter((one) => holderText(name, one) === holder).map(({ claim }) => claimText(claim));
  return `${holder} has ${firstFew([...new Set(claims)], NAMED_MAX)}`;
}

/** Like {@link collisionText}, with the ways out. */
export function collisionAdvice(vm: Vm, collisions: readonly Collision[]): string {
  const { name } = vm;
  const mayShare = collisions.every((one) => isShareable(vm, one));
  const sharing = mayShare ? `. To let both use that, run \`n3xctl vm start ${name} --yes\`` : '';
  return `${collisionText(name, collisions)}: stop that guest, or change the configuration of ${name}${sharing}`;
}

/** Refuses to start a VM that would collide with a running guest. */
export function collisionRefusal(state: ClusterState, vm: Vm): Verdict | undefined {
  const collisions = lastingCollisions(state, vm);
  if (collisions.length === 0) return undefined;
  const message = `VM ${vm.name} cannot start, because ${collisionAdvice(vm, collisions)}`;
  return no(ERROR_CODES.conflict, message, { name: vm.name });
}

/** Why no VM can get this name: it would be a second guest beside one that n3x does not manage. */
export function unmanagedNameProblem(state: ClusterState, name: string): string | undefined {
  const host = hostsWithUnmanaged(state).find(({ facts }) => facts?.unmanaged?.some((one) => one.name === name));
  if (host === undefined) return undefined;
  return `a microVM ${name} that n3x does not manage runs on ${host.name}: take it over with \`n3xctl vm adopt ${name}\`, stop it, or choose another name`;
}

/** Returns a warning for a VM that a collision has stopped, or whose guest ran beside its twin before n3x knew of it. */
export function collisionProblem(state: ClusterState, vm: Vm): string | undefined {
  if (vm.collision !== undefined) return vm.collision.message;
  if (vm.claims === undefined || vm.power !== 'running') return undefined;
  // A host's own configuration may have started a second guest from the same block.
  const find = vm.spec.source.kind === 'flake' ? collisionsOf : vmCollisions;
  const collisions = withoutShared(vm, find(state, vm, vm.claims)).filter((one) => !isPassing(vm, one));
  if (collisions.length === 0) return undefined;
  const mayShare = collisions.every((one) => isShareable(vm, one));
  const sharing = mayShare
    ? `. If that is harmless, stop ${vm.name} once, and run \`n3xctl vm start ${vm.name} --yes\``
    : '';
  return `${collisionText(vm.name, collisions)} too, and both run: stop one of them, or change its configuration${sharing}`;
}
