/**
 * Decides which snapshots are still needed, and on which hosts. The leader uses these rules to propose, and `apply`
 * checks them again, so a late decision never deletes the last replica.
 *
 * A "round" is one snapshot taken for replication. A snapshot's "holders" have it, and its "targets" still have to
 * fetch it. It has a `moment` once it was taken. A "view" is a snapshot that a running QEMU served temporarily, without
 * storing a copy.
 */
import { moveOf } from '../../model/move/move.ts';
import { retained } from '../../model/snapshot/retention.ts';
import { hasViewed, holds, isPending, type Snapshot, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { DEFAULT_RETENTION } from '../../model/volume/protection.ts';
import { lineOf } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { volumeOf } from '../volume/volume-of.ts';
import { holdersOf, type OwnedVolume, snapshotsOf, volumesOf } from './find.ts';
import { newestReplica, replicaPlan } from './replicas.ts';

/** Returns the replication rounds of a volume that must be kept. */
function keptReplicas(state: ClusterState, { volume, vm }: OwnedVolume): (Snapshot | undefined)[] {
  if (vm !== undefined && vm.replication === undefined && replicaPlan(state, vm) === undefined) return [];
  const rounds = snapshotsOf(state, volume, 'replica');
  const isOtherHost = (hostId: number): boolean => hostId !== volume.place?.hostId;
  const whole = rounds.find((round) => holdersOf(state, round).some(({ id }) => isOtherHost(id)));
  // A holder that has lost its disk or left the cluster may come back.
  const hoped = rounds.find(({ holders }) =>
    holders.some(({ hostId, isView }) => isOtherHost(hostId) && isView !== true),
  );
  if (vm === undefined) return [whole, hoped];
  // The next round goes to each host as the difference to the last round it has.
  const bases = (vm.replication?.hostIds ?? []).map(
    (hostId) => rounds.find((round) => holds(round, hostId)) ?? rounds.find((round) => hasViewed(round, hostId)),
  );
  // Keep the newest round that was taken if a target's pool is full, because the next round inherits `fullSinceMs` from
  // it.
  const taken = rounds.find(({ moment }) => moment !== undefined);
  if (taken?.targets.some(({ fullSinceMs }) => fullSinceMs !== undefined) === true) bases.push(taken);
  return [rounds[0], whole, hoped, newestReplica(state, vm)?.snapshot, ...bases];
}

/** Returns the scheduled snapshots of a volume that must be kept. */
function keptScheduled(state: ClusterState, { volume }: OwnedVolume): (Snapshot | undefined)[] {
  const all = snapshotsOf(state, volume, 'schedule');
  const taken = all.filter(({ moment }) => moment !== undefined);
  const { snapshotSeconds, retention = DEFAULT_RETENTION } = volume.protection ?? {};
  // Ending a schedule deletes nothing.
  return snapshotSeconds === undefined ? taken : [all[0], ...retained(retention, taken)];
}

/** Whether a snapshot must stay. */
export function isNeeded(state: ClusterState, snapshot: Snapshot): boolean {
  const { id, purpose } = snapshot;
  // `usersOf` lists the volumes that are being made from the snapshot, or that a failover has replaced with it.
  if (purpose === 'backup' || state.indexes.snapshots.usersOf(id).length > 0) return true;
  if (state.indexes.images.madeFrom(id) !== undefined) return true;
  return volumesOf(state, snapshot).some((owned) => {
    if (purpose === 'user') return true;
    if (purpose === 'clone') return false;
    if (purpose === 'image') return false;
    if (purpose === 'move') return owned.vm !== undefined && moveOf(owned.vm)?.index === snapshot.for;
    const kept = purpose === 'replica' ? keptReplicas(state, owned) : keptScheduled(state, owned);
    return kept.some((one) => one?.id === id);
  });
}

/** Whether the volumes of a pending snapshot are still where they were requested. */
export function canBeTaken(state: ClusterState, { id, parts, hostId }: Snapshot): boolean {
  return parts.every(({ uid, line }) => {
    const volume = volumeOf(state, uid)?.volume;
    // A mirrored volume can return to this host without a copy, and another host may have written to it while this host
    // was reading.
    if (volume?.mirror !== undefined && (volume.place?.since ?? 0) > snapshotIndex(id)) return false;
    return volume?.place?.hostId === hostId && lineOf(volume) === line && state.host(hostId) !== undefined;
  });
}

/** Returns the hosts that should hold a snapshot of this volume, given the snapshot's purpose. */
function hostsFor(state: ClusterState, snapshot: Snapshot, { volume, vm }: OwnedVolume): (number | undefined)[] {
  switch (snapshot.purpose) {
    case 'user':
    case 'schedule':
      return [volume.place?.hostId];
    case 'move': {
      const move = vm && moveOf(vm);
      return move?.index === snapshot.for && move?.step === 'prepare' ? [move.targetId] : [];
    }
    case 'replica': {
      const newest = snapshotsOf(state, volume, 'replica').find(({ moment }) => moment !== undefined);
      // Skips a host that took this round as a view. That is the VM's former host: it gets the next round, with this
      // one as the base.
      const hostIds = (vm?.replication?.hostIds ?? []).filter((hostId) => !hasViewed(snapshot, hostId));
      return newest?.id === snapshot.id ? hostIds : [];
    }
    case 'backup':
    case 'clone':
    case 'image':
      return [];
  }
}

/** The hosts that need a snapshot, sorted. */
function wantedHosts(state: ClusterState, snapshot: Snapshot): number[] {
  const restoring = state.indexes.snapshots.usersOf(snapshot.id).map((uid) => {
    const volume = volumeOf(state, uid)?.volume;
    return volume?.origin?.type === 'snapshot' && volume.origin.snapshot === snapshot.id
      ? volume.place?.hostId
      : undefined;
  });
  const all = [...restoring, ...volumesOf(state, snapshot).flatMap((owned) => hostsFor(state, snapshot, owned))];
  return [...new Set(all.filter((hostId) => hostId !== undefined))].sort((a, b) => a - b);
}

/**
 * Returns the snapshot with its targets and holders as they should be at `index`; the same object when nothing changes.
 * A pending snapshot that can no longer be taken is marked as failed.
 */
export function withWantedHosts(state: ClusterState, snapshot: Snapshot, index: number): Snapshot {
  if (isPending(snapshot)) {
    return canBeTaken(state, snapshot) ? snapshot : { ...snapshot, failure: 'a volume was moved, replaced or deleted' };
  }
  if (snapshot.moment === undefined) return snapshot;
  const wanted = wantedHosts(state, snapshot);
  // A snapshot's record has space for 16 targets.
  const lacking = wanted.filter((hostId) => !holds(snapshot, hostId) && state.host(hostId) !== undefined).slice(0, 16);
  const targets = lacking.map((hostId) => snapshot.targets.find((one) => one.hostId === hostId));
  // Like the old copy of a moved volume, its snapshots stay on the old host until the new copy is known to work.
  const mayRelease =
    (snapshot.purpose === 'user' || snapshot.purpose === 'schedule') &&
    wanted.length > 0 &&
    wanted.every((hostId) => holds(snapshot, hostId) && state.host(hostId) !== undefined) &&
    volumesOf(state, snapshot).every(({ volume }) => volume.former === undefined) &&
    state.indexes.images.madeFrom(snapshot.id) === undefined &&
    state.indexes.snapshots.usersOf(snapshot.id).length === 0;
  const holders = mayRelease ? snapshot.holders.filter(({ hostId }) => wanted.includes(hostId)) : snapshot.holders;
  const hasSameTargets = targets.length === snapshot.targets.length && !targets.includes(undefined);
  if (hasSameTargets && holders.length === snapshot.holders.length) return snapshot;
  return { ...snapshot, holders, targets: lacking.map((hostId, at) => targets[at] ?? { hostId, since: index }) };
}

/**
 * What would be lost with a host, as text: snapshots that only it holds, the only replicas of VMs, and the only data of
 * volumes that are being restored.
 */
export function heldOnlyBy(state: ClusterState, hostId: number): string[] {
  const found = new Set<string>();
  for (const id of state.indexes.snapshots.onHost(hostId)) {
    const snapshot = state.table('snapshot').get(id);
    if (snapshot === undefined || !holds(snapshot, hostId) || !isNeeded(state, snapshot)) continue;
    const isOnlyThisHost = (hosts: readonly { id: number }[]): boolean => hosts.every((host) => host.id === hostId);
    const isUserOrScheduled = snapshot.purpose === 'user' || snapshot.purpose === 'schedule';
    if (isUserOrScheduled && isOnlyThisHost(holdersOf(state, snapshot)))
      found.add(`snapshot ${snapshot.name} of ${snapshot.vm}`);
    if (isOnlyThisHost(holdersOf(state, snapshot))) {
      for (const uid of state.indexes.snapshots.usersOf(id)) {
        const origin = volumeOf(state, uid)?.volume.origin;
        if (origin?.type === 'snapshot' && origin.snapshot === id) found.add(`the data for restoring volume ${uid}`);
      }
    }
    for (const { vm } of volumesOf(state, snapshot)) {
      const replica = vm?.replication === undefined ? undefined : newestReplica(state, vm);
      if (replica?.snapshot.id === id && isOnlyThisHost(replica.hosts)) found.add(`the replica of ${vm?.name}`);
    }
  }
  return [...found];
}
