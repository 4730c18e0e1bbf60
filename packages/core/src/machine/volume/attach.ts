/**
 * Attaches, detaches and creates volumes of existing VMs. These are separate commands, never an edit of the spec, so
 * that leaving out a line can never drop a volume. The VM must be known to be stopped, except for a new volume.
 *
 * A "place" in `dataPlaces` is a disk image or share that the guest's own Nix code declares, and a "declared" volume
 * holds the data of such a place. A volume's `place` field is something else: its host. A `StoredVolume` is a detached
 * volume, which has a record of its own.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { type Host, hostZone } from '../../model/host/host.ts';
import { specImages } from '../../model/image/image-uses.ts';
import { ROOT_VOLUME } from '../../model/vm/boot-limits.ts';
import {
  bootOf,
  isFenced,
  type Vm,
  type VmSpec,
  VOLUMES_MAX,
  type Volume,
  vmResources,
  vmVolumes,
} from '../../model/vm/vm.ts';
import type { DataPlace } from '../../model/volume/data-place.ts';
import { dataPlaceText, volumeObstacle } from '../../model/volume/data-place-text.ts';
import { placesOf, placeTypeOf, serves } from '../../model/volume/vm-data.ts';
import { DEFAULT_POOL, holdsFiles, type StoredVolume, type VmVolume, volumeUid } from '../../model/volume/volume.ts';
import { volumeNameFor } from '../../model/volume/volume-name.ts';
import { busyRefusal } from '../activity/busy.ts';
import { imageRefusal } from '../image/uses.ts';
import { decision } from '../placement/assign.ts';
import { misfits } from '../placement/fit.ts';
import { describeMisfit } from '../placement/fit-text.ts';
import { quotaRefusal } from '../project/quota.ts';
import { takeSnapshotsAlong } from '../snapshot/hand-over.ts';
import { differences, shown } from '../state/difference.ts';
import { withoutVms } from '../state/occupancy.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import { withHome } from '../vm/data-places.ts';
import { withSpec } from '../vm/revisions.ts';
import { bootRefusal } from '../vm/vm.ts';
import type { VolumeCommand } from './commands.ts';
import { declarationOf, fileSystemOf } from './declared.ts';
import { liveRunner, startingRefusal, withProcessKept } from './live.ts';
import { notStoppedRefusal } from './quiet.ts';
import { unknownVolume, volumeOf } from './volume-of.ts';
import {
  detachOrDelete,
  freshVolume,
  placeText,
  takeOverRefusal,
  toVmVolume,
  volumeSpecs,
  withoutOldDiskCount,
  withVolumes,
} from './volumes.ts';

/** The VM as a command would leave it, or the reason why it cannot change. */
type Draft = { readonly vm: Vm } | { readonly refusal: Verdict };

function refused(vm: Vm, message: string): Verdict {
  return no(ERROR_CODES.refused, message, { name: vm.name });
}

/**
 * Why the volumes of a VM cannot change now, whatever the change is. `added` is a new volume, which a running VM may be
 * able to get.
 */
function changeRefusal(state: ClusterState, vm: Vm, added?: Volume): Verdict | undefined {
  const { name, memberOf, spec } = vm;
  if (memberOf !== undefined) {
    const { set } = memberOf;
    return refused(
      vm,
      `VM ${name} belongs to the set ${set}, whose VMs are all alike: its volumes are those of the set`,
    );
  }
  if (spec.source.kind === 'flake') {
    return refused(vm, `VM ${name} is made from a flake of yours, which declares its disks: change them there`);
  }
  // A running VM that can get the new volume without a stop does not have to be stopped.
  if (added && liveRunner(state, vm, added) !== undefined) return undefined;
  const isForGuest = added !== undefined && vm.power === 'running' && vm.assignment !== null;
  const notLive = isForGuest ? (busyRefusal(state, vm, 'hotplug') ?? startingRefusal(state, vm, added)) : undefined;
  return notLive ?? notStoppedRefusal(state, vm, 'changed');
}

/** Why a VM cannot have another volume with this name and mount point. */
function extraVolumeRefusal(vm: Vm, { name, mountPoint }: Pick<Volume, 'name' | 'mountPoint'>): Verdict | undefined {
  const all = volumeSpecs(vm.spec);
  if (vmVolumes(vm).some((one) => one.name === name)) {
    return refused(vm, `VM ${vm.name} has a volume ${name} already: give this one another name`);
  }
  const place = placesOf(vm).find((one) => one.path === `${name}.img`);
  if (place !== undefined)
    return refused(vm, `a module of VM ${vm.name} has ${dataPlaceText(place)}: give this volume another name`);
  const other = all.find((one) => mountPoint !== undefined && one.mountPoint === mountPoint);
  if (other !== undefined) {
    return refused(vm, `VM ${vm.name} mounts its volume ${other.name} at ${mountPoint}: mount this one elsewhere`);
  }
  if (vmVolumes(vm).length >= VOLUMES_MAX)
    return refused(vm, `VM ${vm.name} has ${VOLUMES_MAX} volumes, which is the limit`);
  return undefined;
}

/**
 * Returns the VM with a new list of volumes in which only declared ones differ. Its spec and its build stay the same.
 */
function withDeclaredVolumes({ state }: Transaction, vm: Vm, volumes: VmVolume[]): Vm {
  return withHome(state, withVolumes({ ...vm, generation: vm.generation + 1 }, volumes));
}

/**
 * Returns the VM with a new list of volumes: `specs` in its spec, and `volumes` as their records. A stopped VM stays
 * stopped.
 */
export function withVolumeList(tx: Transaction, vm: Vm, specs: readonly Volume[], volumes: VmVolume[]): Vm {
  const { source } = vm.spec;
  if (source.kind !== 'inline') return vm.dataPlaces === undefined ? vm : withDeclaredVolumes(tx, vm, volumes);
  const spec: VmSpec = { ...vm.spec, source: { ...source, volumes: [...specs] } };
  const listed = withVolumes(withSpec(tx, vm, { spec }), volumes);
  const next = { ...listed, status: withoutOldDiskCount(listed, listed.status) };
  if (vm.power === 'running') return next;
  // The new spec has advanced `poweredGeneration`, so put the old value back. This is no request to start or stop the
  // VM, so the host's last report about its power state stays valid.
  const { poweredGeneration: _, ...rest } = next;
  return vm.poweredGeneration === undefined ? rest : { ...next, poweredGeneration: vm.poweredGeneration };
}

/** Why the VM cannot have its new volumes on its current host. `anew`: whether it is assigned to that host again. */
function fitRefusal(state: ClusterState, before: Vm, after: Vm, volume: string, anew: boolean): Verdict | undefined {
  const host = state.host(after.assignment?.hostId);
  if (host === undefined) return undefined;
  const loads = withoutVms(state.indexes, host.id, hostZone(host), [before]);
  const resourcesBefore = vmResources(before);
  const resourcesAfter = vmResources(after);
  // A new assignment must meet every rule. Otherwise only the rules about storage count, and vCPUs or memory if they
  // grow.
  const blocking = misfits(after, host, loads).filter(({ rule }) => {
    if (anew || rule === 'data' || rule === 'pool' || rule === 'disk' || rule === 'snapshots') return true;
    return (
      (rule === 'vcpu' && resourcesAfter.vcpu > resourcesBefore.vcpu) ||
      (rule === 'memory' && resourcesAfter.memoryMib > resourcesBefore.memoryMib)
    );
  });
  if (blocking.length === 0) return undefined;
  const reasons = blocking.map(describeMisfit).join(' and ');
  return no(
    ERROR_CODES.refused,
    `VM ${after.name} cannot have volume ${volume} on ${host.name}, where the volume is: that host ${reasons}`,
    { name: after.name, host: host.name, rules: blocking.map(({ rule }) => rule) },
  );
}

/** Refuses if the volume is not on the host where the VM is or must be. All volumes of a VM must be on its host. */
function hostMismatchRefusal(state: ClusterState, vm: Vm, { uid, place }: StoredVolume): Verdict | undefined {
  if (place === undefined || state.host(place.hostId) === undefined) {
    const where = place?.host ?? 'a host';
    return refused(
      vm,
      `volume ${uid} is on ${where}, which is no longer a member: it can be attached once that host has joined again`,
    );
  }
  const { name, assignment, spec } = vm;
  const migrateCommand = `\`n3xctl vm migrate ${name} --to ${place.host}\``;
  if (assignment !== null) {
    if (assignment.hostId === place.hostId) return undefined;
    const at = state.host(assignment.hostId)?.name ?? `host ${assignment.hostId}`;
    return refused(
      vm,
      `volume ${uid} is on ${place.host}, and VM ${name} on ${at}: move the VM there first, ${migrateCommand}, or the volume here, \`n3xctl volume move ${uid} --to ${at}\``,
    );
  }
  const other = vmVolumes(vm).find((one) => one.created && one.place?.hostId !== place.hostId);
  if (other !== undefined) {
    return refused(
      vm,
      `volume ${uid} is on ${place.host}, and volume ${other.name} of VM ${name} ${placeText(other)}: all volumes of a VM must be on one host. Once the VM has a host, move it with ${migrateCommand}`,
    );
  }
  const { host } = spec.placement;
  if (host === undefined || host === place.host) return undefined;
  return refused(
    vm,
    `volume ${uid} is on ${place.host}, and VM ${name} may run only on ${host}: run \`n3xctl vm update ${name} --host ${place.host}\` first`,
  );
}

/** The VM that a command changes, or the reason why it cannot. */
function findTarget(tx: Transaction, name: string, ifModifiedIndex: number | undefined): Draft {
  const vm = tx.state.vm(name);
  if (vm === undefined) return { refusal: notFound('vm', name) };
  const conflict = staleRequestRefusal('VM', vm, ifModifiedIndex);
  return conflict === undefined ? { vm } : { refusal: conflict };
}

/** Stores the changed VM. A pending VM gets a fresh status, because it may fit on other hosts now. */
function put(tx: Transaction, vm: Vm): void {
  if (vm.assignment !== null || vm.power === 'stopped') tx.put(vm);
  else tx.putVmStatus(vm, { ...vm.status, phase: 'pending', reason: 'VolumesChanged', message: 'waits for a host' });
}

function addVolumeEvents(tx: Transaction, vm: Vm, volume: VmVolume, reason: string, what: string): void {
  tx.event({ kind: 'vm', name: vm.name }, reason, what);
  tx.event({ kind: 'volume', name: volume.uid }, reason, what);
}

/**
 * Returns the answer if the volume already belongs to this VM: unchanged, or refused if it has another name or mount
 * point. Undefined if it does not belong to the VM.
 */
function alreadyAttached(vm: Vm, uid: string, command: VolumeCommand<'volumeAttach'>): Verdict | undefined {
  const position = vmVolumes(vm).findIndex((one) => one.uid === uid);
  const attached = vmVolumes(vm)[position];
  const current = attached?.declared ? { ...attached.declared, name: attached.name } : volumeSpecs(vm.spec)[position];
  if (current === undefined) return undefined;
  const { as = current.name, mountPoint = current.mountPoint } = command;
  if (as === current.name && mountPoint === current.mountPoint) return unchanged();
  const where = current.mountPoint === undefined ? 'not mounted' : `mounted at ${current.mountPoint}`;
  return refused(
    vm,
    `volume ${uid} is ${current.name} of VM ${vm.name} already, ${where}: detach it before you attach it with other settings`,
  );
}

/**
 * Returns the position of a new volume in the list of a spec. The root volume of an image-based VM comes first, because
 * firmware tries the disks in order.
 */
export function positionOfNew(spec: VmSpec, { name }: Pick<Volume, 'name'>): number {
  return name === ROOT_VOLUME && bootOf(spec.source) !== undefined ? 0 : volumeSpecs(spec).length;
}

/**
 * The VM with its new volume, or the reason why it cannot have it. `taken` are the detached volumes that it takes over.
 */
function draftAttached(
  tx: Transaction,
  vm: Vm,
  volume: VmVolume,
  volumeSpec: Volume,
  taken: StoredVolume[] = [],
): Draft {
  const at = positionOfNew(vm.spec, volumeSpec);
  const listed = withVolumeList(
    tx,
    vm,
    volumeSpecs(vm.spec).toSpliced(at, 0, volumeSpec),
    vmVolumes(vm).toSpliced(at, 0, volume),
  );
  return draftOnHost(tx, vm, listed, volume, taken);
}

/**
 * Checks `listed`, which is `vm` with its new volume. If the volume was last written at a later epoch, the VM is
 * assigned to its host again with a new epoch.
 */
function draftOnHost(tx: Transaction, vm: Vm, listed: Vm, volume: VmVolume, taken: StoredVolume[]): Draft {
  const { assignment } = vm;
  // When a VM writes to a volume, its host stores the epoch of the assignment next to the data. That epoch must never
  // be older than the previous one, `writer`.
  const anew = assignment !== null && volume.writer > assignment.epoch;
  const next: Vm = anew
    ? {
        ...listed,
        assignment: { ...assignment, epoch: tx.index },
        decision: decision(tx, { maker: 'attachment' }, { hostId: assignment.hostId }),
      }
    : listed;
  const refusal =
    bootRefusal(vm.name, next.spec) ??
    quotaRefusal(tx.state, vm, next, `be given volume ${volume.name}`, taken) ??
    fitRefusal(tx.state, vm, next, volume.name, anew);
  return refusal === undefined ? { vm: next } : { refusal };
}

/** Why a volume cannot replace `old` in a member of a set, whose spec and build stay the same. */
function exchangeRefusal(vm: Vm, old: VmVolume, volume: VmVolume, { mountPoint }: Volume): Verdict | undefined {
  const wanted = volumeSpecs(vm.spec).find(({ name }) => name === old.name);
  const differing = [
    volume.sizeMib < (wanted?.sizeMib ?? 0) && 'size',
    volume.fsType !== old.fsType && 'file system',
    volume.pool !== old.pool && 'pool',
    // `madeAs` is the name in the file system's label, if the volume was renamed since. Image-based VMs are exempt.
    volume.madeAs !== old.madeAs && bootOf(vm.spec.source) === undefined && 'file system label',
    mountPoint !== undefined && mountPoint !== wanted?.mountPoint && 'mount point',
  ].filter(Boolean);
  if (differing.length === 0) return undefined;
  const problem = `volume ${volume.uid} differs from ${old.name} of the set ${vm.memberOf?.set} in its ${differing.join(', ')}`;
  return refused(vm, `${problem}: attach it to a single VM, and copy the data`);
}

/** Gives a member of a set an existing volume instead of `old`, which is kept as a detached volume. */
function replaceMemberVolume(tx: Transaction, vm: Vm, old: VmVolume, stored: StoredVolume, asked: Volume): Verdict {
  const volume = { ...(old.protection && { protection: old.protection }), ...toVmVolume(stored, asked) };
  const others = vmVolumes(vm).filter((one) => one !== old);
  const refusal =
    exchangeRefusal(vm, old, volume, asked) ??
    notStoppedRefusal(tx.state, vm, 'changed') ??
    busyRefusal(tx.state, vm, 'detachment') ??
    disposableRefusal(vm, stored.uid) ??
    hostMismatchRefusal(tx.state, withVolumes(vm, others), stored);
  if (refusal !== undefined) return refusal;
  const volumes = vmVolumes(vm).map((one) => (one === old ? volume : one));
  return putExchanged(tx, vm, { ...vm, volumes, generation: vm.generation + 1 }, { stored, volume, old });
}

/**
 * Checks and stores `next`: the VM after the detached volume `stored` has become its `volume`. `old`, the volume that
 * this replaces, is detached.
 */
function putExchanged(
  tx: Transaction,
  vm: Vm,
  next: Vm,
  { stored, volume, old }: { stored: StoredVolume; volume: VmVolume; old: VmVolume | undefined },
): Verdict {
  const draft = draftOnHost(tx, vm, next, volume, [stored]);
  if ('refusal' in draft) return draft.refusal;
  tx.delete(stored);
  // The VM's record must drop its old volume before that is stored as a detached one.
  put(tx, draft.vm);
  if (old !== undefined) detachOrDelete(tx, vm, old, true);
  takeSnapshotsAlong(tx, vm.name, stored);
  const kept = old?.created ? `, and ${old.uid} is detached` : '';
  addVolumeEvents(
    tx,
    vm,
    volume,
    'VolumeAttached',
    `volume ${volume.uid} is ${volume.name} of VM ${vm.name} now${kept}`,
  );
  return done({ generation: draft.vm.generation });
}

/** The image or share of the guest's configuration that has this mount point, or else this volume name. */
function placeFor(vm: Vm, name: string, mountPoint: string | undefined): DataPlace | undefined {
  const { dataPlaces = [] } = vm;
  const nameOf = (place: DataPlace) =>
    vmVolumes(vm).find((one) => serves(one, place))?.name ?? volumeNameFor(place.path);
  return dataPlaces
    .filter((place) => volumeObstacle(place, dataPlaces) === undefined)
    .find((place) => (mountPoint === undefined ? nameOf(place) === name : place.mountPoint === mountPoint));
}

/**
 * For a VM that has not been built yet, assumes the place that the volume served before. The first build must then
 * declare that place.
 */
function formerPlace(
  vm: Vm,
  { declared, fsType }: StoredVolume,
  mountPoint: string | undefined,
): DataPlace | undefined {
  const isUnbuilt = vm.dataPlaces !== undefined && vm.status.evaluated === undefined;
  // A generated guest takes any other volume as a further disk.
  const needsPlace = vm.spec.source.kind === 'flake' || holdsFiles(fsType);
  if (declared === undefined || !isUnbuilt || !needsPlace || vm.adoptedAt !== undefined) return undefined;
  return { ...declared, ...(mountPoint !== undefined && { mountPoint }), type: placeTypeOf(fsType), fsType };
}

/** Returns advice for a volume that matches no place in the guest's own configuration. */
function placeAdviceText(vm: Vm): string {
  const { name, dataPlaces = [] } = vm;
  const usable = dataPlaces.filter((place) => volumeObstacle(place, dataPlaces) === undefined);
  const mountPoints = usable.flatMap(({ mountPoint }) => mountPoint ?? []);
  return mountPoints.length === 0
    ? `declare an image or a share in the configuration of VM ${name}, and start it once`
    : `give --mount one of ${mountPoints.join(', ')}, which VM ${name} declares`;
}

/** Attaches an existing volume to a place. The volume that has served that place so far is kept, detached. */
function attachToPlace(tx: Transaction, vm: Vm, stored: StoredVolume, place: DataPlace): Verdict {
  const { state } = tx;
  const old = vmVolumes(vm).find((one) => serves(one, place));
  const others = vmVolumes(vm).filter((one) => one !== old);
  const name =
    old?.name ??
    volumeNameFor(
      place.path,
      others.map((one) => one.name),
    );
  const wanted = old?.fsType ?? fileSystemOf(place);
  const refusal =
    takeOverRefusal(
      state,
      vm.name,
      {
        name,
        sizeMib: stored.sizeMib,
        fsType: holdsFiles(wanted) && holdsFiles(stored.fsType) ? stored.fsType : wanted,
      },
      stored.uid,
    ) ??
    // `extraVolumeRefusal` is called only for its message about the maximum number of volumes.
    (others.length < VOLUMES_MAX ? undefined : extraVolumeRefusal(vm, { name })) ??
    notStoppedRefusal(state, vm, 'changed') ??
    busyRefusal(state, vm, 'detachment') ??
    disposableRefusal(vm, stored.uid) ??
    hostMismatchRefusal(state, withVolumes(vm, others), stored);
  if (refusal !== undefined) return refusal;
  const settings = old?.protection && { protection: old.protection };
  const volume = {
    ...settings,
    ...toVmVolume(stored, { name }),
    declared: declarationOf(place, stored.declared?.isShared),
  };
  const { dataPlaces = [] } = vm;
  const listed = dataPlaces.some(({ path }) => path === place.path)
    ? vm
    : { ...vm, dataPlaces: [...dataPlaces, place] };
  return putExchanged(tx, vm, withDeclaredVolumes(tx, listed, [...others, volume]), { stored, volume, old });
}

/**
 * Applies `volumeAttach`. The detached volume serves a place of the guest's configuration, replaces a volume of a set's
 * member, or becomes a further disk in the spec.
 */
export function applyVolumeAttach(tx: Transaction, command: VolumeCommand<'volumeAttach'>): Verdict {
  const { uid } = command;
  const vm = tx.state.vm(command.name);
  // Attaching twice is fine, whatever index the second request names.
  const already = vm === undefined ? undefined : alreadyAttached(vm, uid, command);
  if (already !== undefined) return already;
  const found = findTarget(tx, command.name, command.ifModifiedIndex);
  if ('refusal' in found) return found.refusal;
  const known = volumeOf(tx.state, uid)?.volume;
  const { sizeMib = 1, fsType = 'ext4', pool = DEFAULT_POOL } = known ?? {};
  const stored = tx.state.table('volume').get(uid);
  const place =
    stored &&
    (placeFor(found.vm, command.as ?? stored.name, command.mountPoint) ??
      formerPlace(found.vm, stored, command.mountPoint));
  if (stored !== undefined && place !== undefined) return attachToPlace(tx, found.vm, stored, place);
  if (holdsFiles(fsType)) {
    const wayOut = stored === undefined ? 'detach it first' : placeAdviceText(found.vm);
    return refused(found.vm, `volume ${uid} holds a share, and cannot be the disk of a guest: ${wayOut}`);
  }
  if (stored !== undefined && found.vm.spec.source.kind === 'flake' && found.vm.dataPlaces !== undefined)
    return refused(
      found.vm,
      `only its flake can give VM ${found.vm.name} a further disk: ${placeAdviceText(found.vm)}`,
    );
  // After a restore, the spec still names the replaced volume in `from`. A spec with the same `from` twice is invalid,
  // so the new entry then leaves it out.
  const isAlreadyInSpec = volumeSpecs(found.vm.spec).some(({ from }) => from === uid);
  const asked: Volume = {
    name: command.as ?? known?.name ?? uid,
    sizeMib,
    fsType,
    ...(isAlreadyInSpec ? {} : { from: uid }),
    ...(command.mountPoint === undefined ? {} : { mountPoint: command.mountPoint }),
    ...(pool === DEFAULT_POOL ? {} : { pool }),
  };
  const takeoverRefusal = takeOverRefusal(tx.state, found.vm.name, asked, uid);
  if (takeoverRefusal !== undefined || stored === undefined) {
    return takeoverRefusal ?? unknownVolume(uid);
  }
  const old = found.vm.memberOf && vmVolumes(found.vm).find(({ name }) => name === asked.name);
  if (old !== undefined) return replaceMemberVolume(tx, found.vm, old, stored, asked);
  const refusal =
    changeRefusal(tx.state, found.vm) ??
    extraVolumeRefusal(found.vm, asked) ??
    disposableRefusal(found.vm, uid) ??
    hostMismatchRefusal(tx.state, found.vm, stored);
  if (refusal !== undefined) return refusal;
  const volume = toVmVolume(stored, asked);
  const draft = draftAttached(tx, found.vm, volume, asked, [stored]);
  if ('refusal' in draft) return draft.refusal;
  tx.delete(stored);
  put(tx, draft.vm);
  const { name } = draft.vm;
  takeSnapshotsAlong(tx, name, stored);
  addVolumeEvents(
    tx,
    draft.vm,
    volume,
    'VolumeAttached',
    `volume ${uid}, ${placeText(stored)}, is ${volume.name} of VM ${name} now`,
  );
  return done({ generation: draft.vm.generation });
}

function disposableRefusal(vm: Vm, uid: string): Verdict | undefined {
  if (vm.spec.disposable !== true) return undefined;
  const message = `VM ${vm.name} is disposable, so a move or a failover may delete its volumes: volume ${uid} has data. Change that first, \`n3xctl vm update ${vm.memberOf?.set ?? vm.name} --no-disposable\``;
  return refused(vm, message);
}

/** `volumeCreate`. The host creates the volume before the VM starts, as for a new VM. */
export function applyVolumeCreate(tx: Transaction, command: VolumeCommand<'volumeCreate'>): Verdict {
  const asked: Volume = command.volume;
  const vm = tx.state.vm(command.name);
  const existing = vm === undefined ? undefined : volumeSpecs(vm.spec).find(({ name }) => name === asked.name);
  if (vm !== undefined && existing !== undefined && !vm.deleting) {
    const { from: _, ...there } = existing;
    const found = differences(there, asked);
    if (found.length === 0) return unchanged();
    const differenceText = found
      .map(({ path, old, new: next }) => `${path} is ${shown(old)}, asked for ${shown(next)}`)
      .join('; ');
    return no(
      ERROR_CODES.conflict,
      `VM ${vm.name} has a volume ${asked.name} already: ${differenceText}. Give this one another name`,
      {
        name: vm.name,
        volume: asked.name,
      },
    );
  }
  const found = findTarget(tx, command.name, command.ifModifiedIndex);
  if ('refusal' in found) return found.refusal;
  const runner = liveRunner(tx.state, found.vm, asked);
  const refusal = changeRefusal(tx.state, found.vm, asked) ?? extraVolumeRefusal(found.vm, asked);
  if (refusal !== undefined) return refusal;
  const { assignment } = found.vm;
  const host = assignment === null ? undefined : tx.state.host(assignment.hostId);
  const place = host === undefined ? {} : { place: { hostId: host.id, host: host.name, since: tx.index } };
  const volume: VmVolume = { ...freshVolume(asked, volumeUid(tx.index, tx.newVolumes)), ...place };
  const draft = draftAttached(tx, found.vm, volume, asked);
  if ('refusal' in draft) return draft.refusal;
  const images = specImages(draft.vm.spec).filter((use) => use.volume?.name === asked.name);
  const unusable = imageRefusal(tx.state, draft.vm.name, images);
  if (unusable !== undefined) return unusable;
  tx.newVolumes += 1;
  put(tx, runner === undefined ? draft.vm : withProcessKept(found.vm, draft.vm, runner, volume.uid));
  addVolumeEvents(tx, draft.vm, volume, 'VolumeAdded', `VM ${draft.vm.name} gets a new volume ${volume.name}`);
  return done({ generation: draft.vm.generation });
}

/**
 * Why the VM could not start without the volume: with no volumes left it needs a lease, which its host may not support.
 */
function fenceRefusal(host: Host | undefined, before: Vm, after: Vm): Verdict | undefined {
  if (host === undefined || isFenced(before.spec) || !isFenced(after.spec) || host.facts?.fence?.works === true) {
    return undefined;
  }
  const why = host.facts?.fence?.message ?? 'it has not been tested yet';
  const { name } = before;
  return refused(
    before,
    `without a volume VM ${name} would fail over, but ${host.name} has no working fencing watchdog (${why}): first run \`n3xctl vm update ${name} --failover off\``,
  );
}

/** `volumeDetach`. Keeps the data, even if the volume was not marked to be kept. */
export function applyVolumeDetach(tx: Transaction, command: VolumeCommand<'volumeDetach'>): Verdict {
  const { uid } = command;
  const owned = volumeOf(tx.state, uid);
  if (owned === undefined) return unknownVolume(uid);
  if (owned.vm === undefined) return unchanged();
  const { vm } = owned;
  const conflict = staleRequestRefusal('VM', vm, command.ifModifiedIndex);
  if (conflict !== undefined) return conflict;
  const isDeclared = owned.volume.declared !== undefined;
  const busy = isDeclared ? notStoppedRefusal(tx.state, vm, 'changed') : changeRefusal(tx.state, vm);
  const refusal = busy ?? busyRefusal(tx.state, vm, 'detachment');
  if (refusal !== undefined) return refusal;
  const position = vmVolumes(vm).findIndex((one) => one.uid === uid);
  const volume = vmVolumes(vm)[position];
  if (volume === undefined) return unchanged();
  const without = <T>(list: readonly T[]): T[] => list.filter((_, at) => at !== position);
  const volumes = without(vmVolumes(vm));
  const next =
    volume.declared === undefined
      ? withVolumeList(tx, vm, without(volumeSpecs(vm.spec)), volumes)
      : withDeclaredVolumes(
          tx,
          { ...vm, detachedPaths: [...new Set(vm.detachedPaths).add(volume.declared.path)] },
          volumes,
        );
  const lossRefusal = bootRefusal(vm.name, next.spec) ?? fenceRefusal(tx.state.host(vm.assignment?.hostId), vm, next);
  if (lossRefusal !== undefined) return lossRefusal;
  put(tx, next);
  detachOrDelete(tx, next, volume, true);
  const fate = volume.created
    ? `stays ${placeText(volume)} as the detached volume ${uid}`
    : 'was never created, and is removed';
  addVolumeEvents(tx, next, volume, 'VolumeDetached', `volume ${volume.name} of VM ${vm.name} ${fate}`);
  return done({ generation: next.generation });
}
