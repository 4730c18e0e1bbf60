/**
 * Restores volumes from snapshots. Nothing is overwritten: a new volume takes the place of the old one, and the old one
 * stays as a volume without a VM. The new volume continues the old one's "line", the identity under which a volume's
 * snapshots are kept.
 *
 * A snapshot has one "part" for each of its volumes. A volume has an `origin` while it is being filled from a snapshot,
 * and its `place` is its host.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { isPending, type Snapshot, type SnapshotPart, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { type PastRevision, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import {
  createdIndexOf,
  lineOf,
  type StoredVolume,
  usedMib,
  type VmVolume,
  volumeUid,
  withoutPoolMove,
} from '../../model/volume/volume.ts';
import { busyRefusal } from '../activity/busy.ts';
import { inForce } from '../in-force.ts';
import { withoutVolumes } from '../mirror/awaited.ts';
import { peerProblem } from '../mirror/fill-problem.ts';
import { dataQuotaRefusal } from '../project/quota.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { isSuperseded } from '../state/unused-data.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { differsOnlyInVolumes } from '../vm/rollback.ts';
import { draftUpdate, putUpdate } from '../vm/update.ts';
import { notStoppedRefusal } from '../volume/quiet.ts';
import { detachedEmptyMib, failureProblem, freeMib, moreRoomText, spaceShortage } from '../volume/room.ts';
import { dataFits, type RestoredVolume } from '../volume/thin.ts';
import { unknownVolume, volumeOf } from '../volume/volume-of.ts';
import { toVmVolume, volumeSpecs } from '../volume/volumes.ts';
import type { SnapshotCommand } from './commands.ts';
import { holdersOf, isOfDeletedVm } from './find.ts';
import { putWithTargets } from './snapshot.ts';

/**
 * A replaced volume gets a new line. This offset keeps that line's id apart from the uids of the new volumes in the
 * same entry.
 */
const LINE_OFFSET = 100;

/** Returns the new line of the old volume at `position`, when the entry at `index` replaces it. */
export function oldLineAt(index: number, position: number): string {
  return volumeUid(index, LINE_OFFSET + position);
}

/** Whether a line began when its volume was replaced. */
export function isOldLine(line: string): boolean {
  return Number(line.split('-')[1]) >= LINE_OFFSET;
}

/** A volume and its replacement. */
export interface Replacement {
  readonly old: VmVolume;
  readonly next: VmVolume;
  /** The line that the old volume continues on. */
  readonly oldLine: string;
}

/** The part of a snapshot that has the data of a volume. */
export function partOf({ parts }: Snapshot, volume: VmVolume): SnapshotPart | undefined {
  return parts.find(({ line }) => line === lineOf(volume));
}

/** The new volumes that the entry at `index` would make on `host`, for each of `volumes` in the snapshot. */
export function replacements(
  index: number,
  snapshot: Snapshot,
  volumes: readonly VmVolume[],
  host: Host,
): Replacement[] {
  return volumes.flatMap((old, position) => {
    const part = partOf(snapshot, old);
    // A folder that others use, or did at the snapshot, stays as it is.
    if (part === undefined || part.isLeftOut === true || old.declared?.isShared === true) return [];
    // Drop the fields that describe the old volume's image.
    const { former: _f, usedBytes: _u, problem: _p, growing: _g, missing: _m, mirror: _r, way: _w, ...kept } = old;
    const next: VmVolume = {
      ...withoutPoolMove(kept),
      uid: volumeUid(index, position),
      line: part.line,
      // The snapshot may be of the image that the folder was unpacked from.
      ...(old.fsType === 'folder' && { fsType: part.fsType, sizeMib: part.sizeMib }),
      writer: 0,
      place: { hostId: host.id, host: host.name, since: index },
      origin: { type: 'snapshot', snapshot: snapshot.id, uid: part.uid },
    };
    return [{ old, next, oldLine: oldLineAt(index, position) }];
  });
}

/** The VM with its new volumes. */
export function withReplaced(vm: Vm, replaced: readonly Replacement[]): Vm {
  const volumes = vmVolumes(vm).map((volume) => replaced.find(({ old }) => old.uid === volume.uid)?.next ?? volume);
  return { ...vm, volumes, generation: vm.generation + 1 };
}

/**
 * Like {@link withReplaced}, for a stopped VM. The third argument is the VM with any other changes of this entry. It
 * keeps `poweredGeneration`: the VM is not asked to start or stop, so the host's last report about that stays valid.
 */
export function withRestored(vm: Vm, replaced: readonly Replacement[], updatedVm = vm): Vm {
  const { poweredGeneration: _, ...next } = withReplaced(updatedVm, replaced);
  const { poweredGeneration } = vm;
  return poweredGeneration === undefined ? next : { ...next, poweredGeneration };
}

/** Stores the replaced volumes as volumes without a VM. Returns the uids of those with data. */
export function storeReplaced(
  tx: Transaction,
  vm: string,
  replaced: readonly Replacement[],
  why: NonNullable<StoredVolume['replaced']>,
): string[] {
  const kept: string[] = [];
  for (const { old, oldLine } of replaced) {
    const { keep: _k, origin, protection: _p, problem: _t, ...fields } = old;
    const stored = { ...fields, kind: 'volume', line: oldLine, formerVm: vm, createdAtMs: tx.atMs } as const;
    if (origin === undefined) {
      tx.put<StoredVolume>({ ...stored, replaced: why, modifiedIndex: tx.index });
      kept.push(old.uid);
    } else if (tx.state.host(old.place?.hostId) !== undefined) {
      // No VM has started with it, so it has no new data.
      tx.put<StoredVolume>({ ...stored, deleting: true, modifiedIndex: tx.index });
    }
  }
  return kept;
}

/**
 * Like {@link storeReplaced}, for a replacement from a snapshot. It also makes the host of the new volumes fetch that
 * snapshot.
 */
export function storeReplacedAndFetch(
  tx: Transaction,
  vm: string,
  replaced: readonly Replacement[],
  by: { readonly by: 'failover' | 'restore'; readonly snapshot: Snapshot; readonly untilMs?: number },
): string[] {
  const { snapshot } = by;
  const kept = storeReplaced(tx, vm, replaced, { ...by, snapshot: snapshot.id, afterMs: snapshot.atMs });
  putWithTargets(tx, snapshot);
  return kept;
}

/** Why nothing can be restored from a snapshot now; undefined when it can. `owner` is the VM of the volumes. */
export function sourceProblem(state: ClusterState, snapshot: Snapshot, owner: string): string | undefined {
  const { failure, holders } = snapshot;
  if (projectOf(snapshot.vm) !== projectOf(owner)) return 'it belongs to another project';
  if (isPending(snapshot)) return 'it has not been taken yet';
  if (failure !== undefined) return `it could not be taken: ${failure}`;
  if (snapshot.purpose === 'backup') return 'it belongs to a backup: restore that instead';
  if (snapshot.purpose === 'image') return 'it belongs to an image: create a VM from that instead';
  if (holdersOf(state, snapshot).some(({ reachable }) => reachable)) return undefined;
  return `it is on ${holders.map(({ host }) => host).join(', ')}, and that host or its disk is gone: bring it back`;
}

function refuse({ id, name }: Snapshot, why: string): Verdict {
  return no(ERROR_CODES.refused, `snapshot ${name} cannot be restored: ${why}`, { id });
}

/**
 * Plans replacement volumes on the host of the old ones. Returns a refusal if that host is unreachable, or if quota,
 * space or a mirror's peer is lacking.
 */
function planInPlace(
  tx: Transaction,
  snapshot: Snapshot,
  volumes: readonly VmVolume[],
  vm?: Vm,
): Replacement[] | Verdict {
  const place = volumes[0]?.place;
  const host = tx.state.host(place?.hostId);
  if (host?.reachable !== true) {
    const wayOut = 'bring it back, or restore to a new volume with --as';
    return refuse(snapshot, `the volume is on ${place?.host ?? 'no host'}, which is unreachable: ${wayOut}`);
  }
  // A volume that is still being restored is not kept.
  const keptVolumes = volumes.filter(({ origin }) => origin === undefined);
  const diskMib = keptVolumes.reduce((sum, { sizeMib }) => sum + sizeMib, 0);
  const failed = `snapshot ${snapshot.name} cannot be restored beside the current data`;
  const overQuota = dataQuotaRefusal(tx.state, snapshot.vm, failed, { adds: { diskMib } });
  if (overQuota !== undefined) return overQuota;
  const replaced = replacements(tx.index, snapshot, volumes, host);
  if (replaced.length === 0 && volumes.some(({ fsType }) => fsType === 'folder'))
    return no(
      ERROR_CODES.refused,
      `snapshot ${snapshot.name} replaces no folder that others use, or did then: get its files from a backup`,
    );
  // Each new volume takes over the reserved space of the old one. No guest writes to a replaced volume, so only its
  // data counts.
  const extraSpace = volumes.map((volume) => {
    const stored = tx.state.table('volume').get(volume.uid);
    const hasNoReservation = stored !== undefined && isSuperseded(stored);
    return { pool: volume.pool, sizeMib: hasNoReservation ? volume.sizeMib : usedMib(volume) };
  });
  // A pool that an earlier restore has overcommitted has no unreserved space, so there it is enough that the data fits.
  const onOvercommittedPools = volumes
    .filter(({ pool }) => (freeMib(tx.state, host, pool) ?? 0) < 0)
    .map((volume) => ({ ...volume, dataMib: usedMib(volume) }));
  const problem =
    restoreSpaceProblem(tx.state, host, extraSpace, onOvercommittedPools) ??
    peerProblem(tx.state, host, volumes, vm && withoutVolumes(vm, volumes));
  return problem === undefined ? replaced : refuse(snapshot, problem);
}

/**
 * Why a host lacks the additional disk space for a restore; undefined when it has enough. The empty parts of replaced
 * volumes count as free. For the volumes in `thin`, it is enough that their data fits into the pool, and not their full
 * size. `keepsData` says that the host keeps the current data too.
 */
export function restoreSpaceProblem(
  state: ClusterState,
  host: Host,
  needed: readonly Pick<VmVolume, 'pool' | 'sizeMib'>[],
  thin: readonly RestoredVolume[],
  keepsData = true,
): string | undefined {
  const broken = failureProblem(host, needed);
  if (broken !== undefined) return `${host.name} ${broken}`;
  const spareMib = (pool: string): number =>
    detachedEmptyMib(state, host, pool, (one) => one.replaced !== undefined && !isSuperseded(one));
  const lacking = needed.filter(({ pool }) => !dataFits(state, host, pool, thin));
  const lackOfSpace = spaceShortage(state, host, lacking, spareMib);
  return (
    lackOfSpace &&
    `${keepsData ? 'the current data is kept beside it, and ' : ''}${host.name} ${lackOfSpace}. ${roomAdvice(host)}`
  );
}

function roomAdvice(host: Host | undefined): string {
  return host === undefined ? 'Delete a volume there' : `To make room, ${moreRoomText(host)}`;
}

function addRestoredEvent(
  tx: Transaction,
  about: { kind: 'vm' | 'volume'; name: string },
  snapshot: Snapshot,
  kept: string[],
) {
  const keptText = kept.length === 0 ? '' : `; the previous data is kept as ${kept.join(', ')}`;
  tx.event(about, 'Restored', `rolls back to snapshot ${snapshot.name}${keptText}`);
}

/** The volumes of a VM that go back to a snapshot. */
interface Restore {
  readonly snapshot: Snapshot;
  readonly volumes: readonly VmVolume[];
  /** A dry run: only checks the restore, as if the VM had stopped. */
  readonly isTrial: boolean;
}

/** Replaces volumes of a VM. The last argument is the VM with any other changes of this entry. */
function restoreVm(tx: Transaction, vm: Vm, { snapshot, volumes, isTrial }: Restore, updatedVm = vm): Verdict {
  const replaced =
    busyRefusal(tx.state, vm, 'rollback') ??
    (isTrial ? undefined : notStoppedRefusal(tx.state, vm, 'restored')) ??
    planInPlace(tx, snapshot, volumes, vm);
  if (!Array.isArray(replaced)) return replaced;
  if (isTrial) return unchanged();
  tx.put(withRestored(vm, replaced, updatedVm));
  const kept = storeReplacedAndFetch(tx, vm.name, replaced, { by: 'restore', snapshot });
  addRestoredEvent(tx, { kind: 'vm', name: vm.name }, snapshot, kept);
  return done({ uid: replaced[0]?.next.uid ?? '', kept: kept.join(',') });
}

/**
 * Restores to a new volume without a VM, named `as`. It goes to the host `preferredHostId`, that of the old volume, if
 * possible.
 */
function restoreAs(
  tx: Transaction,
  snapshot: Snapshot,
  part: SnapshotPart,
  as: string,
  preferredHostId?: number,
): Verdict {
  const failed = `snapshot ${snapshot.name} cannot be restored as ${as}`;
  const overQuota = dataQuotaRefusal(tx.state, snapshot.vm, failed, { adds: { diskMib: part.sizeMib } });
  if (overQuota !== undefined) return overQuota;
  const hosts = [tx.state.host(preferredHostId), ...holdersOf(tx.state, snapshot)];
  const usable = hosts.flatMap((one) => (one?.reachable === true ? [one] : []));
  const host = usable.find((one) => failureProblem(one, [part]) === undefined) ?? usable[0];
  const broken = host && failureProblem(host, [part]);
  if (broken !== undefined) return refuse(snapshot, `${host?.name} ${broken}`);
  const lackOfSpace = host === undefined ? 'is unreachable' : spaceShortage(tx.state, host, [part]);
  if (host === undefined || lackOfSpace !== undefined)
    return refuse(snapshot, `${host?.name} ${lackOfSpace}. ${roomAdvice(host)}`);
  const missingPeer = peerProblem(tx.state, host, [part]);
  if (missingPeer !== undefined) return refuse(snapshot, missingPeer);
  for (const other of tx.state.table('volume').all()) {
    if (other.name !== as || other.deleting === true || projectOf(other.formerVm) !== projectOf(snapshot.vm)) continue;
    return refuse(snapshot, `volume ${other.uid} has the name ${as}: choose another name`);
  }
  const { pool, sizeMib, fsType, madeAs = part.name } = part;
  const uid = volumeUid(tx.index, 0);
  tx.put<StoredVolume>({
    kind: 'volume',
    uid,
    name: as,
    pool,
    sizeMib,
    fsType,
    created: true,
    writer: 0,
    formerVm: snapshot.vm,
    ...(inForce(tx.state, 9) && isOfDeletedVm(tx.state, snapshot) && { vmDeleted: true }),
    ...(madeAs === as ? {} : { madeAs }),
    place: { hostId: host.id, host: host.name, since: tx.index },
    origin: { type: 'snapshot', snapshot: snapshot.id, uid: part.uid },
    createdAtMs: tx.atMs,
    modifiedIndex: tx.index,
  });
  putWithTargets(tx, snapshot);
  tx.event({ kind: 'volume', name: uid }, 'Restored', `${as} is made from snapshot ${snapshot.name} on ${host.name}`);
  return done({ uid, kept: '' });
}

/** Applies `volumeRestore` without stopping a VM. With `isTrial`, the restore of a VM's volume is only checked. */
export function restoreVolume(tx: Transaction, command: SnapshotCommand<'volumeRestore'>, isTrial = false): Verdict {
  const found = volumeOf(tx.state, command.uid);
  if (found === undefined) return unknownVolume(command.uid);
  const snapshot = tx.state.table('snapshot').get(command.snapshot);
  if (snapshot === undefined) return notFound('snapshot', command.snapshot);
  const { volume, vm } = found;
  const stored = tx.state.table('volume').get(volume.uid);
  const part = partOf(snapshot, volume);
  if (part === undefined) return refuse(snapshot, `it is not a snapshot of volume ${volume.name} (${volume.uid})`);
  const problem = sourceProblem(tx.state, snapshot, vm?.name ?? stored?.formerVm ?? '');
  if (problem !== undefined) return refuse(snapshot, problem);
  if (command.as !== undefined) return restoreAs(tx, snapshot, part, command.as, volume.place?.hostId);
  if (vm !== undefined) return restoreVm(tx, vm, { snapshot, volumes: [volume], isTrial });
  if (stored === undefined || stored.deleting === true) return refuse(snapshot, 'the volume is being deleted');
  if (stored.moving !== undefined) return refuse(snapshot, 'the volume is moving: try again when it has arrived');
  const replaced = planInPlace(tx, snapshot, [toVmVolume(stored, { name: stored.name, keep: false })]);
  if (!Array.isArray(replaced)) return replaced;
  const { formerVm, createdAtMs, standalone, vmDeleted } = stored;
  const inherited = { kind: 'volume', formerVm, createdAtMs, ...(standalone && { standalone }) } as const;
  tx.delete(stored);
  for (const { next } of replaced) tx.put({ ...next, ...inherited, modifiedIndex: tx.index });
  const kept = storeReplacedAndFetch(tx, formerVm, replaced, { by: 'restore', snapshot });
  const uid = replaced[0]?.next.uid ?? '';
  for (const one of [uid, ...kept].flatMap((each) => tx.state.table('volume').get(each) ?? []))
    if (vmDeleted) tx.put({ ...one, vmDeleted });
  addRestoredEvent(tx, { kind: 'volume', name: uid }, snapshot, kept);
  return done({ uid, kept: kept.join(',') });
}

/**
 * Whether the VM got this volume after the snapshot was taken. The replacement of a volume in the snapshot does not
 * count. `past` is the build that the VM had at the snapshot.
 */
function wasAddedAfter(volume: VmVolume, { id, parts }: Snapshot, past: PastRevision | undefined): boolean {
  if (parts.some(({ name }) => name === volume.name)) return false;
  const isNewInSpec = past !== undefined && !volumeSpecs(past.spec).some(({ name }) => name === volume.name);
  return (isNewInSpec && volume.declared === undefined) || createdIndexOf(lineOf(volume)) > snapshotIndex(id);
}

/** The volumes that a restore of a whole VM replaces: all but those that the VM or its build did not have then. */
function volumesToRestore(vm: Vm, snapshot: Snapshot): VmVolume[] {
  // `of` is the state of the VM at the snapshot.
  const build = snapshot.of?.uid === vm.uid ? snapshot.of.build : undefined;
  const past = vm.revisions?.find(({ generation }) => generation === build);
  const places = past?.evaluated?.places;
  const isAdded = (volume: VmVolume) => build !== undefined && wasAddedAfter(volume, snapshot, past);
  // A volume is `declared` if the VM's own Nix code defines it. It is new if the old build had no data at its path or
  // mount point.
  const isNewInBuild = ({ declared }: VmVolume) =>
    declared !== undefined &&
    places?.every(({ path, mountPoint }) => path !== declared.path && (mountPoint ?? '') !== declared.mountPoint) ===
      true;
  return vmVolumes(vm).filter(
    (volume) => partOf(snapshot, volume) !== undefined || !(isNewInBuild(volume) || isAdded(volume)),
  );
}

/** Whether a snapshot can restore a whole VM. */
export function canRestoreWholeVm(snapshot: Snapshot, vm: Vm): boolean {
  const volumes = volumesToRestore(vm, snapshot);
  return volumes.length > 0 && volumes.every((volume) => partOf(snapshot, volume) !== undefined);
}

/** Applies `vmRestore` without stopping the VM. With `isTrial`, the restore is only checked. */
export function restoreWhole(tx: Transaction, command: SnapshotCommand<'vmRestore'>, isTrial = false): Verdict {
  const vm = tx.state.vm(command.name);
  if (vm === undefined) return notFound('vm', command.name);
  const snapshot = tx.state.table('snapshot').get(command.snapshot);
  if (snapshot === undefined) return notFound('snapshot', command.snapshot);
  const volumes = volumesToRestore(vm, snapshot);
  const restore = { snapshot, volumes, isTrial };
  const lacking = volumes.find((volume) => partOf(snapshot, volume) === undefined);
  if (lacking !== undefined || volumes.length === 0) {
    const includedNames = volumes
      .filter((one) => partOf(snapshot, one) !== undefined)
      .map(({ name }) => `${vm.name}/${name}`);
    const commandText = ` with \`n3xctl snapshot restore VM/VOLUME ${snapshot.name}\`. It has ${includedNames.join(', ')}`;
    const how = includedNames.length > 0 ? commandText : '';
    return refuse(
      snapshot,
      `it does not have volume ${lacking?.name ?? ''} of VM ${vm.name}: restore single volumes${how}`,
    );
  }
  const problem = sourceProblem(tx.state, snapshot, vm.name);
  if (problem !== undefined) return refuse(snapshot, problem);
  const build = snapshot.of?.uid === vm.uid ? snapshot.of.build : undefined;
  const { generation = 1, restores } = vm.revision ?? {};
  // The VM has the snapshot's build if that is its current one, or if a rollback has restored it.
  const hasThatBuild = build === generation || (build !== undefined && build === restores);
  if (command.withBuild !== true || hasThatBuild) return restoreVm(tx, vm, restore);
  const past = vm.memberOf === undefined ? vm.revisions?.find((one) => one.generation === build) : undefined;
  if (past === undefined) {
    const wayOut =
      'restore only the data with --keep-build, or one volume with `n3xctl snapshot restore VM/VOLUME SNAPSHOT`';
    return refuse(snapshot, `VM ${vm.name} cannot roll back to the build that it had then: ${wayOut}`);
  }
  if (differsOnlyInVolumes(vm, past)) return restoreVm(tx, vm, restore);
  const draft = draftUpdate(tx, vm, { spec: past.spec, restores: past });
  if ('refusal' in draft) return draft.refusal;
  const verdict = restoreVm(tx, vm, restore, draft.vm);
  if (verdict.ok && !isTrial) putUpdate(tx, { ...draft, vm: tx.state.vm(vm.name) ?? draft.vm });
  return verdict;
}
