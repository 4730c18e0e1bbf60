/** Works out the claims of a VM, and when two claims collide. `claim.ts` says what a claim is. */
import { sharesOf } from '../device/device-uses.ts';
import { allocatedTexts } from '../network/allocated-texts.ts';
import { formatAddress, parseAddress } from '../network/ip.ts';
import { type DataPlace, isOnDisk } from '../volume/data-place.ts';
import { hasOwnCode, isOnSharedStorage } from '../volume/vm-data.ts';
import type { Claim, ReleasedGuest } from './claim.ts';
import type { Evaluated } from './revision.ts';
import type { Interface, Vm } from './vm.ts';
import { projectOf } from './vm-name.ts';

/** Reason of a VM whose host has its build, and waits until the log has granted its claims. */
export const AWAITS_CLAIMS = 'AwaitsClaims';
/** Reason of a VM that was stopped because of a collision, and the code of its warning. */
export const COLLIDES = 'Collides';

const NONE: readonly never[] = [];

/** Identifies a claim, apart from its host. */
export function claimKey({ type, id }: Claim): string {
  return `${type} ${id}`;
}

/** A claim as a noun. */
export function claimText({ type, id }: Claim): string {
  return `the ${type === 'mac' ? 'MAC' : type} ${id}`;
}

/** Whether a list has this claim, for the same host. */
export function hasClaim(claims: readonly Claim[] | undefined, { type, id, hostId }: Claim): boolean {
  return claims?.some((one) => one.type === type && one.id === id && one.hostId === hostId) === true;
}

/** Whether the guest can write to a place by a path that does not depend on the name of its VM. */
export function isWrittenByFullPath(place: DataPlace): boolean {
  return isOnDisk(place) && place.readOnly !== true && (place.fullPath ?? place.path).startsWith('/');
}

/** The host on which the VM's guest runs, or is frozen. */
export function claimHostId({ assignment, takenFrom }: Vm): number | undefined {
  return (assignment ?? takenFrom)?.hostId;
}

function placeClaims(vm: Vm, places: readonly DataPlace[]): Claim[] {
  const hostId = claimHostId(vm);
  return places.filter(isWrittenByFullPath).flatMap((place) => {
    const claim: Claim = { type: place.type === 'image' ? 'image' : 'share', id: place.fullPath ?? place.path };
    if (place.isRemote === true || isOnSharedStorage(vm.spec, place)) return claim;
    return hostId === undefined ? [] : { ...claim, hostId };
  });
}

function isConnected({ type }: Interface): boolean {
  return type !== 'user';
}

/** A quick test that is false for most VMs without claims. */
export function mayHaveClaims({ spec }: Vm): boolean {
  const { source } = spec;
  return (
    hasOwnCode(spec) ||
    (source.kind === 'inline' && (source.shares !== undefined || source.interfaces.some(isConnected)))
  );
}

/** The claims that a VM needs to run the build with this evaluation. */
export function claimsOf(vm: Vm, evaluated: Evaluated | undefined): readonly Claim[] {
  if (!mayHaveClaims(vm)) return NONE;
  const { spec, allocation } = vm;
  const { source } = spec;
  // User networking is a network of its own for each guest.
  const ownMacs =
    source.kind === 'inline' ? allocation.macs.filter((_, at) => source.interfaces[at]?.type !== 'user') : NONE;
  const folders = sharesOf(spec);
  // The interfaces of a test lead nowhere.
  const connected = vm.isolated === true ? undefined : evaluated;
  const macs = new Set([...ownMacs, ...(connected?.macs ?? NONE)]);
  const isOnNetwork = macs.size > 0 || source.kind === 'flake';
  const staticAddresses = ((isOnNetwork && connected?.guest?.addresses) || NONE).map((text) => {
    const address = parseAddress(text);
    return address === undefined ? text : formatAddress(address);
  });
  const addresses = new Set([...allocatedTexts(allocation.addresses), ...staticAddresses]);
  return [
    ...[...macs].map((id): Claim => ({ type: 'mac', id })),
    ...[...addresses].map((id): Claim => ({ type: 'address', id })),
    ...placeClaims(vm, evaluated?.places ?? NONE),
    ...folders.map(({ name }): Claim => ({ type: 'folder', id: name })),
  ];
}

/** Identifies the guest's block in a user's flake, whatever the commit is. Undefined for other sources. */
function blockOf({ spec: { source }, status }: Vm): string | undefined {
  if (source.kind !== 'flake') return undefined;
  const repository = source.ref.replace(/\?.*/, '').replace(/^((?:github|gitlab|sourcehut):[^/]+\/[^/]+)\/.*/, '$1');
  // One repository may have several flakes.
  const folder = /[?&]dir=([^&]+)/.exec(source.ref)?.[1];
  return `${repository}${folder === undefined ? '' : `?dir=${folder}`}#${status.evaluated?.guest?.attribute ?? source.attribute}`;
}

type Lineage = Pick<ReleasedGuest, 'uid' | 'block'>;

/** What a VM has in common with its twins. */
export function lineageOf(vm: Vm): Lineage {
  const block = blockOf(vm);
  return { uid: vm.copyOf?.uid ?? vm.uid, ...(block !== undefined && { block }) };
}

/** Whether two guests come from one original, or from one block. */
export function isSameLineage(a: Lineage, b: Lineage): boolean {
  return a.uid === b.uid || (a.block !== undefined && a.block === b.block);
}

/**
 * Whether two VMs are twins: one is a copy of the other, both are copies of a third, or both come from one block. What
 * twins have in common was written once, so nobody has declared it shared. The template of a set does declare that.
 */
export function areTwins(a: Vm, b: Vm): boolean {
  const isOneSet = a.memberOf !== undefined && a.memberOf.uid === b.memberOf?.uid;
  return !isOneSet && isSameLineage(lineageOf(a), lineageOf(b));
}

/** A VM that is restored under its own name is no copy. */
function isCopy({ name, copyOf }: Vm): boolean {
  return copyOf !== undefined && copyOf.name !== name;
}

/** Whether `vm` is the original of `other`, and so wins against it. Of two VMs from one block, that is the older one. */
export function isOriginalOf(vm: Vm, other: Vm): boolean {
  if (projectOf(vm.name) !== projectOf(other.name) || !areTwins(vm, other)) return false;
  // The cluster hands out vsock ids in the order of creation.
  const isOlder = vm.allocation.cid < other.allocation.cid;
  if (isCopy(vm)) return isOlder && isCopy(other) && other.copyOf?.name === vm.name;
  return isOlder || isCopy(other);
}

/** Whether two claims with the same key mean the same thing. */
export function isSameThing(a: Pick<Claim, 'hostId'>, b: Pick<Claim, 'hostId'>): boolean {
  return a.hostId === undefined || b.hostId === undefined || a.hostId === b.hostId;
}

/** Whether a claim of a VM collides with what another guest holds. `isTwin` says whether that is a twin of the VM. */
export function collides(claim: Claim, other: Pick<Vm, 'claims'>, isTwin: () => boolean): boolean {
  const key = claimKey(claim);
  if (!other.claims?.some((held) => claimKey(held) === key && isSameThing(held, claim))) return false;
  // A folder that two configurations name is meant to be shared.
  return (claim.type !== 'share' && claim.type !== 'folder') || isTwin();
}
