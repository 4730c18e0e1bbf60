/**
 * Checks that snapshots and replicas settle once faults stop: replicas are fresh, snapshots are on the hosts of their
 * volumes, and nothing is left over on a disk or in the log. Each `why…` function describes what has not settled, or
 * returns undefined.
 */

import { NONE } from '@n3x/core/base/none';
import { activeJobs } from '@n3x/core/machine/backup/queue';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host/host';
import { holds, isPending, type Snapshot } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { poolAbilities, poolFailure } from '@n3x/core/model/volume/pool';
import { DEFAULT_RETENTION } from '@n3x/core/model/volume/protection';
import { DEFAULT_POOL, lineOf, type StoredVolume, type VmVolume } from '@n3x/core/model/volume/volume';
import type { SimulatedHost } from '../world/simulated-host.ts';
import { otherHolders, replicasOf, wantsReplicas } from './replicas.ts';
import { type DataWorld, volumesFor } from './snapshots.ts';

/** Maximum age in ms of a fresh replica or scheduled snapshot. Workloads ask for one every 5 to 8 s. */
const FRESH_MS = 15_000;
/** Maximum number of replicas of a VM in the log: the one in progress, the newest, and its predecessor. */
const REPLICAS_MAX = 3;

/** What these rules look at. */
interface DataContext {
  readonly state: ClusterState;
  readonly history: DataWorld['history'];
  readonly snapshots: readonly Snapshot[];
  /** The machines of the members that have not failed permanently, by id. */
  readonly living: ReadonlyMap<number, SimulatedHost>;
}

function firstReason<T>(items: Iterable<T>, why: (item: T) => string | undefined): string | undefined {
  for (const item of items) {
    const reason = why(item);
    if (reason !== undefined) return reason;
  }
  return undefined;
}

/** The first reason why snapshots and replicas have not settled. Undefined when they have. */
export function whyDataNotSettled(state: ClusterState, { history, hosts }: DataWorld): string | undefined {
  const members = hosts().filter(({ id, isRetired }) => !isRetired && state.host(id) !== undefined);
  const living = new Map(members.map((host) => [host.id, host]));
  const context = { state, history, living, snapshots: [...state.table('snapshot').all()] };
  const stored = [...state.table('volume').all()];
  return (
    firstReason(context.snapshots, (snapshot) => whySnapshotUnsettled(context, snapshot)) ??
    firstReason(members, (host) => whyDiskUnsettled(context, host)) ??
    firstReason([...[...state.vms()].flatMap(vmVolumes), ...stored], (volume) => whyVolumeUnsettled(context, volume)) ??
    firstReason(state.vms(), (vm) => whySchedulesUnsettled(context, vm) ?? whyReplicasUnsettled(context, vm))
  );
}

function hasInstantSnapshots(host: Host | undefined): boolean {
  return host !== undefined && poolAbilities(host, DEFAULT_POOL)?.snapshots === 'instant';
}

function canReplicate(host: Host | undefined): boolean {
  return hasInstantSnapshots(host) || (host !== undefined && poolAbilities(host, DEFAULT_POOL)?.replicates === true);
}

/**
 * Reports a snapshot that is pending, that has outlived its purpose, or that is not on exactly the hosts of its
 * volumes.
 */
function whySnapshotUnsettled({ state, living }: DataContext, snapshot: Snapshot): string | undefined {
  const { id, purpose, holders } = snapshot;
  if (isPending(snapshot)) return `snapshot ${id} is still pending`;
  // A backup's snapshot stays on the host that took it. `backups-settled.ts` checks for how long.
  if (purpose === 'backup') return undefined;
  const volumes = volumesFor(state, snapshot);
  const isRestoredFromIt = (volume: VmVolume | StoredVolume) =>
    volume.origin?.type === 'snapshot' && volume.origin.snapshot === id;
  const allVolumes = [...[...state.vms()].flatMap(vmVolumes), ...state.table('volume').all()];
  // A snapshot may stay while a volume is restored from it, or while a replaced volume refers to it.
  if (
    allVolumes.some((volume) => isRestoredFromIt(volume) || ('replaced' in volume && volume.replaced?.snapshot === id))
  )
    return undefined;
  if (purpose === 'move' || purpose === 'clone') return `snapshot ${id} has outlived its ${purpose}`;
  if (volumes.length === 0) return `snapshot ${id} has outlived its volumes`;
  // A view is a temporary snapshot that only serves a replica or a backup. It rightly counts as missing afterwards.
  const missing = holders.find(
    ({ hostId, missing, isView }) =>
      missing === true && isView !== true && living.get(hostId)?.volumes.disk.snapshots.has(id),
  );
  if (missing !== undefined) return `${missing.host} has snapshot ${id}, but counts as missing it`;
  if (purpose === 'replica' || !holders.some(({ hostId }) => living.has(hostId) && holds(snapshot, hostId)))
    return undefined;
  const volumePlaces = volumes.flatMap(({ place }) => place ?? []);
  const lacking = volumePlaces.find(({ hostId }) => living.has(hostId) && !holds(snapshot, hostId));
  if (lacking !== undefined) return `snapshot ${id} has not followed its volume to ${lacking.host}`;
  // Other hosts may keep the snapshot while the host of a volume is dead, or while the old copy of a moved volume
  // remains.
  if (!volumePlaces.every(({ hostId }) => living.has(hostId)) || volumes.some(({ former }) => former !== undefined))
    return undefined;
  const needlessHolder = holders.find(
    ({ hostId }) => living.has(hostId) && !volumePlaces.some((home) => home.hostId === hostId),
  );
  return needlessHolder && `${needlessHolder.host} still holds snapshot ${id}, but none of its volumes`;
}

/**
 * Reports a failed pool, a view (a temporary snapshot) that nobody reads, or a snapshot that the log does not want on
 * this host.
 */
function whyDiskUnsettled({ state }: DataContext, { id: hostId, name, volumes }: SimulatedHost): string | undefined {
  const host = state.host(hostId);
  if (host !== undefined && poolFailure(host, DEFAULT_POOL) !== undefined)
    return `the pool of ${name} counts as failed`;
  return firstReason(volumes.disk.snapshots.keys(), (id) => {
    const known = state.table('snapshot').get(id);
    const isRead = (known?.targets.length ?? 0) > 0 || activeJobs(state).some(({ snapshot }) => snapshot === id);
    if (volumes.disk.snapshots.get(id)?.view?.isReleased === false && !isRead)
      return `${name} keeps the view ${id}, which nobody reads`;
    const wanted = [...(known?.holders ?? []), ...(known?.targets ?? [])];
    return wanted.some((one) => one.hostId === hostId) ? undefined : `snapshot ${id} is left over on ${name}`;
  });
}

/**
 * Reports a volume on a living host that is not created, restored or resized yet. `origin` says where its data must
 * still come from.
 */
function whyVolumeUnsettled(
  { state, living }: DataContext,
  { uid, place, origin, sizeMib, fsType }: VmVolume | StoredVolume,
): string | undefined {
  const host = place && living.get(place.hostId);
  if (host === undefined) return undefined;
  if (origin?.type === 'empty') return `volume ${uid} is not created yet`;
  if (origin?.type === 'snapshot') {
    const holders = state.table('snapshot').get(origin.snapshot)?.holders;
    return holders?.every(({ hostId }) => !living.has(hostId)) ? undefined : `volume ${uid} is not restored yet`;
  }
  // A folder has no limit that its host would have to set.
  if (fsType === 'folder') return undefined;
  const actualMib = host.volumes.disk.images.get(uid)?.sizeMib ?? sizeMib;
  return actualMib === sizeMib ? undefined : `volume ${uid} has ${actualMib} of ${sizeMib} MiB`;
}

function isFresh({ history }: DataContext, { id }: Snapshot): boolean {
  return history.nowMs() - (history.taken(id)?.atMs ?? Number.NEGATIVE_INFINITY) <= FRESH_MS;
}

/** Reports a volume with too many scheduled snapshots, or without a fresh one while its VM runs. */
function whySchedulesUnsettled(context: DataContext, vm: Vm): string | undefined {
  return firstReason(vmVolumes(vm), (volume) => {
    const { uid, protection, place } = volume;
    if (protection?.snapshotSeconds === undefined) return undefined;
    const scheduled = context.snapshots.filter(
      ({ purpose, parts }) => purpose === 'schedule' && parts[0]?.line === lineOf(volume),
    );
    const { last = 1 } = protection.retention ?? DEFAULT_RETENTION;
    if (scheduled.length > last + 1)
      return `volume ${uid} has ${scheduled.length} scheduled snapshots, and keeps ${last}`;
    const isDue = vm.status.phase === 'running' && hasInstantSnapshots(context.state.host(place?.hostId));
    return isDue && !scheduled.some((one) => isFresh(context, one))
      ? `volume ${uid} has no fresh scheduled snapshot`
      : undefined;
  });
}

/** Reports a VM with unwanted or too many replicas, or with a fresh replica on too few hosts. */
function whyReplicasUnsettled(context: DataContext, vm: Vm): string | undefined {
  const { state, living, history } = context;
  const { name } = vm;
  const volumes = vmVolumes(vm);
  // A failover keeps the snapshot that it started from, for the volumes that it has replaced. Such snapshots do not
  // count.
  const bases = [...state.table('volume').all()].map(({ replaced }) => replaced?.snapshot);
  const isOwn = ({ line }: Snapshot['parts'][number]) => volumes.some((volume) => lineOf(volume) === line);
  const vmReplicas = context.snapshots.filter(
    ({ id, purpose, parts }) => purpose === 'replica' && parts.every(isOwn) && !bases.includes(id),
  );
  if (!wantsReplicas(vm))
    return vmReplicas.length > 0 ? `VM ${name} still has replica ${vmReplicas[0]?.id}, and wants none` : undefined;
  if (vmReplicas.length > REPLICAS_MAX) return `VM ${name} has ${vmReplicas.length} replicas in the log`;
  const volumeHostId = volumes[0]?.place?.hostId ?? NONE;
  if (!living.has(volumeHostId) || !canReplicate(state.host(volumeHostId))) return undefined;
  if (volumes.some(({ created, origin }) => !created || origin !== undefined) || vm.assignment === null)
    return undefined;
  const others = [...state.hosts()].filter(
    (host) => host.id !== volumeHostId && canReplicate(host) && host.cordonedSinceMs === undefined,
  );
  const expectedHolders = Math.min(
    others.length,
    Math.max(...volumes.map(({ protection }) => protection?.replicas ?? 1)),
  );
  const isCurrent = (snapshot: Snapshot) =>
    volumes.every(({ uid }) => history.taken(snapshot.id)?.contents.get(uid) === (history.newest(uid)?.content ?? 0));
  const fresh = replicasOf(state, vm).filter((one) => isFresh(context, one) || isCurrent(one));
  const holders = new Set(fresh.flatMap((one) => otherHolders(state, vm, one).map(({ hostId }) => hostId)));
  return holders.size >= expectedHolders
    ? undefined
    : `VM ${name} has a fresh replica on ${holders.size} of ${expectedHolders} hosts`;
}
