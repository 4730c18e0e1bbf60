/**
 * Checks requests for snapshots, and records them as pending. The host with the data takes each snapshot later, and
 * reports it.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { copyMib } from '../../model/mirror/mirror.ts';
import {
  SNAPSHOTS_MAX,
  type Snapshot,
  type SnapshotPurpose,
  snapshotId,
  snapshotIndex,
} from '../../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { unsavedText } from '../../model/volume/data-place-text.ts';
import { canBeViewed, poolAbilities, poolFailure } from '../../model/volume/pool.ts';
import { unsavedPlaces } from '../../model/volume/vm-data.ts';
import { holdsFiles, lineOf, type StoredVolume, type VmVolume } from '../../model/volume/volume.ts';
import { busyProblem } from '../activity/busy.ts';
import { jobFilling } from '../backup/queue.ts';
import { dataQuotaRefusal } from '../project/quota.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { notStoppedRefusal } from '../volume/quiet.ts';
import { changingPool, unknownVolume, volumeOf } from '../volume/volume-of.ts';
import type { SnapshotCommand } from './commands.ts';
import { snapshotsOf } from './find.ts';

const BETTER_POOL = 'a pool on XFS, btrfs, ZFS or LVM thin';
/** The purposes for which a full copy is acceptable if the pool has no instant snapshots. */
const WORTH_A_COPY: readonly (SnapshotPurpose | undefined)[] = ['user', 'backup', 'clone', 'image'];

/** The volumes of a snapshot. They are on one host. */
export interface SnapshotSubject {
  readonly vm?: Vm | undefined;
  /** Default: all volumes of the VM. */
  readonly volumes?: readonly (VmVolume | StoredVolume)[];
  /** Default: a scheduled snapshot or one for a move, which have the same needs. */
  readonly purpose?: SnapshotPurpose;
}

export interface SnapshotRequest extends SnapshotSubject {
  readonly purpose: SnapshotPurpose;
  /** For a move or a backup: the log index at which it began. */
  readonly for?: number;
  readonly name?: string | undefined;
  readonly quiesce?: Snapshot['quiesce'];
}

function volumesIn({ vm, volumes }: SnapshotSubject): readonly (VmVolume | StoredVolume)[] {
  return volumes ?? (vm === undefined ? [] : vmVolumes(vm));
}

function isStopped(state: ClusterState, vm: Vm): boolean {
  return vm.power === 'stopped' && notStoppedRefusal(state, vm, '') === undefined;
}

/**
 * Why the pool of a volume cannot take scheduled snapshots of it; undefined when it can. `runs` says that a
 * guest may be writing. The pool then needs instant snapshots, because each snapshot would otherwise be a full copy.
 */
export function poolProblem(state: ClusterState, volume: VmVolume, runs: boolean): string | undefined {
  // The snapshots of a folder share their unchanged files, on every file system.
  if (volume.mirror === undefined) return abilityProblem(state, volume, runs && volume.fsType !== 'folder');
  return `pool ${volume.pool} is mirrored, and has no instant snapshots for replicas and schedules: schedule backups`;
}

/** Like {@link poolProblem}, for replicas. They are read only once, so a view of the volume is enough. */
export function replicaPoolProblem(state: ClusterState, vm: Vm | undefined, volume: VmVolume, runs: boolean) {
  const host = state.host(volume.place?.hostId);
  if (vm === undefined || host === undefined || volume.mirror !== undefined) return poolProblem(state, volume, runs);
  const hasViews = poolAbilities(host, volume.pool)?.replicates === true;
  return hasViews && runs ? liveCopyProblem(state, vm, volume) : poolProblem(state, volume, runs);
}

/** Why the volume's host or pool cannot take a snapshot. While the guest runs, only an instant snapshot counts. */
function abilityProblem(state: ClusterState, { place, pool }: VmVolume, runs: boolean): string | undefined {
  const host = state.host(place?.hostId);
  if (host === undefined) return `its host ${place?.host} has left the cluster`;
  const abilities = poolAbilities(host, pool);
  const where = `pool ${pool} of ${host.name}`;
  const failure = poolFailure(host, pool);
  if (failure !== undefined) return `${where} has failed: ${failure.message}`;
  if (abilities === undefined) return `${where} has not reported its capabilities: check that it exists and is mounted`;
  if (abilities.snapshots === 'none')
    return `${where} cannot take snapshots: ${abilities.note ?? `it is on ${abilities.backend}`}`;
  if (abilities.snapshots === 'instant' || !runs) return undefined;
  return `${where} is on ${abilities.backend}, which has no instant snapshots for ${abilities.replicates ? '' : 'replicas and '}schedules: schedule backups, or use ${BETTER_POOL}`;
}

/**
 * Why the volume of a running VM cannot get a snapshot for a backup, a clone, an image or a user; undefined when it
 * can. For these purposes a full copy is acceptable, but only QEMU or its storage daemon can make one while the guest runs.
 */
export function liveCopyProblem(state: ClusterState, vm: Vm, volume: VmVolume): string | undefined {
  const host = state.host(volume.place?.hostId);
  const abilities = host && poolAbilities(host, volume.pool);
  if (abilities?.snapshots !== 'copy') return abilityProblem(state, volume, true);
  const failed = abilityProblem(state, volume, false);
  if (failed !== undefined) return failed;
  const { source } = vm.spec;
  // Only the host knows the hypervisor of a flake.
  if (source.kind !== 'inline' || source.hypervisor === 'qemu' || holdsFiles(volume.fsType)) return undefined;
  if (canBeViewed(source.hypervisor) && abilities.replicates === true) return undefined;
  return `pool ${volume.pool} of ${host?.name} is on ${abilities.backend}, and ${source.hypervisor} cannot copy the volumes of a running VM: stop the VM, or use qemu, cloud-hypervisor or ${BETTER_POOL}`;
}

function purposeProblem(state: ClusterState, { vm, purpose }: SnapshotSubject, volume: VmVolume, runs: boolean) {
  if (purpose === 'replica') return replicaPoolProblem(state, vm, volume, runs);
  if (!WORTH_A_COPY.includes(purpose)) return poolProblem(state, volume, runs);
  return runs && vm !== undefined ? liveCopyProblem(state, vm, volume) : abilityProblem(state, volume, false);
}

function noVolumesText(vm: Vm | undefined): string {
  return vm !== undefined && unsavedPlaces(vm).length > 0
    ? `it ${unsavedText(vm)}`
    : 'it has no volumes that n3x manages';
}

/** Why no snapshot can be taken now; undefined when it can. */
export function snapshotProblem(state: ClusterState, subject: SnapshotSubject): string | undefined {
  const { vm } = subject;
  const volumes = volumesIn(subject);
  const runs = vm !== undefined && vm.assignment !== null && !isStopped(state, vm);
  const busy = vm && busyProblem(state, vm, runs ? 'snapshot' : 'stoppedSnapshot');
  if (busy !== undefined) return busy;
  if (volumes.length === 0) return noVolumesText(vm);
  const moving = vm === undefined ? changingPool(state, { volumes: [...volumes] }) : undefined;
  if (moving !== undefined) return `volume ${moving.name} moves to another pool: try again when that is done`;
  for (const volume of volumes) {
    const { name, created, origin, place } = volume;
    if (!created) return `volume ${name} does not exist yet: its host creates it before the VM first starts`;
    if ('deleting' in volume && volume.deleting === true) return `volume ${name} is being deleted`;
    if (origin !== undefined || (vm === undefined && jobFilling(state, volume.uid) !== undefined))
      return `volume ${name} is being restored: try again when that is done`;
    if (state.host(place?.hostId)?.reachable === false) return `its host ${place?.host} is unreachable`;
    const problem = purposeProblem(state, subject, volume, runs);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Why the volume cannot have one more snapshot with this name: the name is in use, or the limit is reached. */
function nameOrLimitProblem(state: ClusterState, volume: VmVolume, name: string): string | undefined {
  const kept = snapshotsOf(state, volume).filter(({ purpose }) => purpose === 'user' || purpose === 'schedule');
  if (kept.some((one) => one.name === name && one.failure === undefined)) {
    return `volume ${volume.name} already has a snapshot ${name}: choose another name, or delete that one`;
  }
  if (kept.length < SNAPSHOTS_MAX) return undefined;
  return `volume ${volume.name} has ${SNAPSHOTS_MAX} snapshots, which is the limit: delete some`;
}

/** Adds a pending snapshot, at most one per entry. The result has its `id`. A refusal changes nothing. */
export function requestSnapshot(tx: Transaction, request: SnapshotRequest): Verdict {
  const { state } = tx;
  const { vm, purpose } = request;
  const volumes = volumesIn(request);
  const id = snapshotId(tx.index);
  const name = request.name ?? id;
  const [first] = volumes;
  const isKept = purpose === 'user' || purpose === 'schedule';
  const problem =
    snapshotProblem(state, request) ??
    (/^s\d+$/.test(request.name ?? '') ? `${name} looks like the id of a snapshot: choose another name` : undefined) ??
    volumes.map((volume) => (isKept ? nameOrLimitProblem(state, volume, name) : undefined)).find(Boolean);
  const what = request.volumes === undefined ? `VM ${vm?.name}` : `volume ${first?.name}`;
  if (problem !== undefined || first?.place === undefined) {
    return no(ERROR_CODES.refused, `no snapshot of ${what} can be taken: ${problem}`, { name: vm?.name ?? first?.uid });
  }
  const owner = vm?.name ?? ('formerVm' in first ? first.formerVm : first.name);
  // Only a user's snapshot is checked against the quota. A schedule has counted since it was set, and n3x deletes the
  // other kinds by itself.
  const snapshotMib = purpose === 'user' ? volumes.reduce((sum, { sizeMib }) => sum + sizeMib, 0) : 0;
  const overQuota = dataQuotaRefusal(state, owner, `no snapshot of ${what} can be taken`, { adds: { snapshotMib } });
  if (overQuota !== undefined) return overQuota;
  // The new attempt replaces a failed one with the same name.
  for (const volume of volumes) for (const old of snapshotsOf(state, volume)) if (old.name === name) tx.delete(old);
  // The snapshot records the state of its VM in `of`.
  const of = vm && { uid: vm.uid, generation: vm.generation, build: vm.revision?.generation ?? 1 };
  tx.put<Snapshot>({
    kind: 'snapshot',
    id,
    name,
    purpose,
    hostId: first.place.hostId,
    atMs: tx.atMs,
    modifiedIndex: tx.index,
    vm: owner,
    ...(vm === undefined || of === undefined ? {} : { of: isStopped(state, vm) ? { ...of, stopped: true } : of }),
    ...(request.for === undefined ? {} : { for: request.for }),
    ...(request.quiesce === undefined ? {} : { quiesce: request.quiesce }),
    parts: volumes.map((volume) => {
      const { uid, name, pool, fsType, madeAs } = volume;
      const sizeMib = copyMib(volume);
      const leftOut = volume.declared?.isShared && request.purpose !== 'backup' && { isLeftOut: true as const };
      return {
        uid,
        line: lineOf(volume),
        name,
        pool,
        sizeMib,
        fsType,
        ...(madeAs === undefined ? {} : { madeAs }),
        ...leftOut,
      };
    }),
    holders: [],
    targets: [],
  });
  return done({ id });
}

export function applyVolumeSnapshot(tx: Transaction, { uid, as, quiesce }: SnapshotCommand<'volumeSnapshot'>): Verdict {
  const found = volumeOf(tx.state, uid);
  if (found === undefined) return unknownVolume(uid);
  return requestSnapshot(tx, { vm: found.vm, volumes: [found.volume], purpose: 'user', name: as, quiesce });
}

export function applyVmSnapshot(tx: Transaction, { name, as, quiesce }: SnapshotCommand<'vmSnapshot'>): Verdict {
  const vm = tx.state.vm(name);
  return vm === undefined ? notFound('vm', name) : requestSnapshot(tx, { vm, purpose: 'user', name: as, quiesce });
}

/**
 * Applies `snapshotDue`, the leader's request for a replica, a scheduled snapshot or one for a move. Ignored if one
 * with that purpose was requested after the index `after`.
 */
export function applySnapshotDue(tx: Transaction, { purpose, uid, after }: SnapshotCommand<'snapshotDue'>): Verdict {
  const found = volumeOf(tx.state, uid);
  if (found === undefined) return unchanged();
  const { vm, volume } = found;
  const [newest] = snapshotsOf(tx.state, volume, purpose);
  if (newest !== undefined && snapshotIndex(newest.id) > after) return unchanged();
  if (purpose === 'schedule') {
    const hasSchedule = volume.protection?.snapshotSeconds !== undefined;
    return hasSchedule ? requestSnapshot(tx, { vm, volumes: [volume], purpose }) : unchanged();
  }
  if (purpose === 'replica') return vm?.replication === undefined ? unchanged() : requestSnapshot(tx, { vm, purpose });
  const move = vm?.moving;
  return move !== undefined && 'index' in move ? requestSnapshot(tx, { vm, purpose, for: move.index }) : unchanged();
}
