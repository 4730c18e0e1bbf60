/**
 * Compares the volumes that a host's guests use with the state, to find "lost changes": log entries that a recovery of
 * the cluster has lost. The two also differ in ordinary work, for example between a restore and the next start. So a
 * difference counts only with proof of such a loss. Pure.
 */
import type { ClusterState } from '../../machine/state/state.ts';
import type { VolumeCommand } from '../../machine/volume/commands.ts';
import { foundInUseProblem } from '../../machine/volume/differing.ts';
import { mayReportLostChanges } from '../../machine/volume/found.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import { isLostIndex } from '../../model/cluster/cluster.ts';
import { type HostFacts, UNRECORDED_MAX } from '../../model/host/host.ts';
import { TPM_VOLUME } from '../../model/vm/boot-limits.ts';
import { type Vm, VOLUMES_MAX, vmVolumes } from '../../model/vm/vm.ts';
import type { GuestVolume } from '../../model/volume/found-volumes.ts';
import { createdIndexOf } from '../../model/volume/volume.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { FoundVolumes, ObservedVolume } from '../../ports/volumes.ts';
import { isBeforeRecovery } from '../lost-future.ts';
import { isForgottenVolume, isOwnVm } from '../marks.ts';
import { ownerOf } from '../vm/renamed.ts';

/** A host with its observed microVMs. */
export interface HostGuests {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly observed: readonly ObservedVm[];
}

/** A host with its guests and its volumes. */
export interface HostDisks extends HostGuests {
  readonly volumes: {
    /** By uid; null before the first observation. */
    readonly observed: ReadonlyMap<string, ObservedVolume> | null;
    readonly failed?: FoundVolumes['failed'] | undefined;
    readonly unreadable?: FoundVolumes['unreadable'] | undefined;
  };
}

/** What the log has yet to learn about a guest. `unsure`: it has an unknown volume that the host cannot read now. */
export type LostChanges = VolumeCommand<'vmChangesLost'> | 'unsure';

type Guest = ObservedVm & Required<Pick<ObservedVm, 'managed'>>;

function isOwn({ state, hostId }: HostGuests, guest: ObservedVm): guest is Guest {
  return guest.managed !== undefined && isOwnVm(state, hostId, { name: guest.name, ...guest.managed });
}

/** Whether a recovery has lost the creation of a volume. */
function isUnrecorded(state: ClusterState, uid: string): boolean {
  return isLostIndex(state.cluster, createdIndexOf(uid)) && volumeOf(state, uid) === undefined;
}

/** The volumes of a guest that still exist. */
function existingVolumesOf({ state, volumes }: HostDisks, vm: Vm, guest: Guest): GuestVolume[] {
  const hasOpenVolume = guest.volumes?.some(({ isOpen }) => isOpen) === true;
  const all = (guest.volumes ?? []).flatMap(({ uid, name, isOpen, declared }) => {
    const recorded = volumeOf(state, uid);
    // Earlier versions of n3xd left the links of detached volumes behind, so skip a closed volume that is not this
    // VM's. The TPM's volume only looks closed, because another process has it open.
    const isOldLink = hasOpenVolume && !isOpen && name !== TPM_VOLUME.name && recorded?.vm?.uid !== vm.uid;
    if (recorded !== undefined && isOldLink) return [];
    const details = recorded?.volume ?? volumes.observed?.get(uid);
    if (details === undefined) return [];
    const namesake = vmVolumes(vm).find((one) => one.name === name);
    const { pool, sizeMib = 1, fsType = namesake?.fsType ?? 'none' } = details;
    return { uid, name, pool, sizeMib: Math.max(1, sizeMib), fsType, ...(declared && { declared }) };
  });
  return all.sort((a, b) => createdIndexOf(a.uid) - createdIndexOf(b.uid)).slice(0, VOLUMES_MAX);
}

/** Whether a guest has written to one of its volumes here, after a move that a recovery has lost. */
function hasMovedHere({ state, hostId, volumes }: HostDisks, used: readonly GuestVolume[]): boolean {
  return used.some(({ uid }) => {
    const place = volumeOf(state, uid)?.volume.place;
    if (place === undefined) return false;
    const epoch = volumes.observed?.get(uid)?.epoch ?? 0;
    return isLostIndex(state.cluster, epoch) && place.host !== state.host(hostId)?.name && place.since < epoch;
  });
}

/** Whether a guest belongs to the VM's assignment, or to a later assignment to this host that a recovery has lost. */
export function isAssigned({ state, hostId }: HostGuests, { assignment }: Vm, { managed }: ObservedVm): boolean {
  if (assignment?.hostId !== hostId || managed === undefined) return false;
  return (
    managed.epoch === assignment.epoch ||
    (managed.epoch > assignment.epoch && isLostIndex(state.cluster, managed.epoch))
  );
}

/**
 * Whether a lost change has left the guest with other volumes than the state records. `isStartLost` means that the
 * guest was started at a generation that the state does not have.
 */
function volumesDiffer(
  host: HostDisks,
  vm: Vm,
  guest: Guest,
  used: readonly GuestVolume[],
  isStartLost: boolean,
): boolean {
  if (guest.volumes === undefined || vm.spec.disposable === true) return false;
  if (used.some(({ uid }) => isUnrecorded(host.state, uid))) return true;
  if (hasMovedHere(host, used)) return true;
  const recorded = vmVolumes(vm).filter(({ mirror }) => mirror === undefined);
  const extra = used.filter(({ uid }) => !recorded.some((one) => one.uid === uid));
  // Only volumes that were placed before the recovery count. A start before the recovery could not have used a later
  // one.
  const lacksOne = recorded.some(
    ({ uid, place }) => isBeforeRecovery(host.state, place?.since ?? 0) && !used.some((one) => one.uid === uid),
  );
  if (isStartLost) return extra.length > 0 || lacksOne;
  const hasExtraOpen = guest.volumes.some(({ uid, isOpen }) => isOpen && extra.some((one) => one.uid === uid));
  return hasExtraOpen && isAssigned(host, vm, guest);
}

/**
 * Returns the report of a guest's lost changes, `unsure` if it has an unknown volume that cannot be read now, or
 * undefined if the log lacks nothing.
 */
function lostChangesOf(host: HostDisks, vm: Vm, guest: Guest): LostChanges | undefined {
  const { state, hostId, volumes } = host;
  const isUnread = (uid: string): boolean =>
    volumes.observed === null ||
    (!volumes.observed.has(uid) && (volumes.failed !== undefined || volumes.unreadable?.includes(uid) === true));
  const { builtGeneration, startedGeneration = 0, restarts } = guest.managed;
  const isReported = startedGeneration <= (vm.lostGeneration ?? 0);
  if (!isReported && guest.volumes?.some(({ uid }) => isUnrecorded(state, uid) && isUnread(uid))) return 'unsure';
  // A higher generation or restart count on the host proves a loss only if the report makes the state catch up with it.
  // That needs the assigned host.
  const catchesUp = vm.assignment?.hostId === hostId;
  const isAhead = Math.max(builtGeneration, startedGeneration) > vm.generation || restarts > vm.restarts;
  const used = existingVolumesOf(host, vm, guest);
  const isDifferent = volumesDiffer(host, vm, guest, used, catchesUp && startedGeneration > vm.generation);
  if (!isDifferent && !(catchesUp && isAhead)) return undefined;
  return {
    type: 'vmChangesLost',
    hostId,
    name: vm.name,
    uid: vm.uid,
    ifGeneration: vm.generation,
    builtGeneration,
    startedGeneration,
    restarts,
    ...(isDifferent && { volumes: used }),
  };
}

const NONE: ReadonlyMap<string, LostChanges> = new Map();

/** The lost changes that the state does not know yet, by uid of their VM. */
export function lostChanges(host: HostDisks): ReadonlyMap<string, LostChanges> {
  const { state, hostId } = host;
  if (state.cluster?.recoveries === undefined) return NONE;
  const all = new Map<string, LostChanges>();
  for (const guest of host.observed) {
    if (!isOwn(host, guest)) continue;
    const vm = ownerOf(state, guest);
    const changes = vm && mayReportLostChanges(state, vm, hostId) ? lostChangesOf(host, vm, guest) : undefined;
    if (changes !== undefined) all.set(guest.managed.uid, changes);
  }
  return all;
}

/**
 * Returns why a volume is reserved for a guest other than that of `vm`, and how to free it. Undefined when it is free.
 */
export function inUseProblem(host: HostGuests, uid: string, vm: Vm | undefined): string | undefined {
  const { state, hostId } = host;
  const otherGuest = host.observed.find((guest) => {
    const used = guest.volumes?.find((one) => one.uid === uid);
    if (used === undefined || !isOwn(host, guest) || guest.managed.uid === vm?.uid) return false;
    const owner = ownerOf(state, guest);
    // An adopted microVM may have a volume of another cluster with this uid.
    if (owner?.spec.source.kind === 'flake' && used.declared === undefined) return false;
    return used.isOpen === true || (owner === undefined && guest.process !== undefined);
  });
  const openText = otherGuest && `the microVM ${otherGuest.name} has volume ${uid} open: shut that guest down first`;
  return foundInUseProblem(state, hostId, uid, vm?.name) ?? openText;
}

/** Why a snapshot or a copy of this volume would not be the data of its VM's guest. */
export function wrongDiskProblem(host: HostDisks, uid: string): string | undefined {
  const { state, observed } = host;
  const vm = volumeOf(state, uid)?.vm;
  if (vm === undefined) return inUseProblem(host, uid, vm);
  const lost = lostChanges({ ...host, observed: observed.filter(({ managed }) => managed?.uid === vm.uid) }).get(
    vm.uid,
  );
  const namesake = observed.find(({ name }) => name === vm.name)?.managed;
  const isReplaced = namesake !== undefined && namesake.uid !== vm.uid && isLostIndex(state.cluster, namesake.epoch);
  if (vm.foundVolumes !== undefined || lost === 'unsure' || lost?.volumes !== undefined || isReplaced)
    return `a cluster recovery lost a change to the volumes of ${vm.name}: see \`n3xctl vm show ${vm.name}\``;
  return inUseProblem(host, uid, vm);
}

/**
 * Lists the volumes and microVMs whose creation a recovery has lost, and that belong to no VM of the state. Undefined
 * if there are none.
 */
export function unrecordedOn(host: HostDisks): HostFacts['unrecorded'] {
  const { state, observed } = host;
  if (state.cluster?.recoveries === undefined) return undefined;
  const vms = observed
    .filter((guest) => isOwn(host, guest) && isLostIndex(state.cluster, guest.managed.epoch) && !ownerOf(state, guest))
    .map(({ name }) => name.slice(0, 128));
  const unknown = [...(host.volumes.observed?.values() ?? [])].filter(({ uid }) => isUnrecorded(state, uid));
  const reports = unknown.length === 0 ? [] : [...lostChanges(host).values()];
  const reported = reports.flatMap((one) => (one === 'unsure' ? [] : (one.volumes ?? [])));
  const volumes = unknown
    .filter(({ uid }) => isForgottenVolume(state, uid) && !reported.some((one) => one.uid === uid))
    .map(({ pool, uid }) => `${pool}/${uid}`);
  if (vms.length + volumes.length === 0) return undefined;
  return { vms: vms.sort().slice(0, UNRECORDED_MAX), volumes: volumes.sort().slice(0, UNRECORDED_MAX) };
}
