/**
 * Finds the snapshots of volumes, and the volumes of snapshots. A snapshot has one "part" for each of its volumes, and
 * its "holders" are the hosts that have it.
 *
 * Snapshots belong to a "line": the history of a volume, which its replacement continues after a restore or a failover.
 * A "view" is a temporary point-in-time image that a running QEMU serves, and is not a copy of the data.
 */
import type { Host } from '../../model/host/host.ts';
import {
  hasViewed,
  holds,
  isPending,
  type Snapshot,
  type SnapshotPurpose,
  snapshotIndex,
} from '../../model/snapshot/snapshot.ts';
import { comesFrom, lineOf, type VmVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { volumeOf } from '../volume/volume-of.ts';

/** A volume, and its VM if it has one. */
export type OwnedVolume = NonNullable<ReturnType<typeof volumeOf>>;

/** The snapshots of a volume, newest first: all of them, or those with one purpose. */
export function snapshotsOf(
  state: ClusterState,
  volume: Pick<VmVolume, 'uid' | 'line'>,
  purpose?: SnapshotPurpose,
): Snapshot[] {
  const table = state.table('snapshot');
  const all = state.indexes.snapshots.ofLine(lineOf(volume)).flatMap((id) => table.get(id) ?? []);
  return purpose === undefined ? all : all.filter((snapshot) => snapshot.purpose === purpose);
}

/** Returns the volumes that this snapshot belongs to now. Deleted ones are left out. */
export function volumesOf(state: ClusterState, { parts }: Snapshot): OwnedVolume[] {
  return parts.flatMap(({ line }) => volumeOf(state, state.indexes.snapshots.volumeOfLine(line)) ?? []);
}

/** Whether all volumes of a snapshot were left by a VM that is gone. */
export function isOfDeletedVm(state: ClusterState, snapshot: Snapshot): boolean {
  const volumes = volumesOf(state, snapshot);
  return volumes.length > 0 && volumes.every(({ volume }) => 'kind' in volume && volume.vmDeleted === true);
}

/**
 * Whether a snapshot belongs to the VM with this name: it has a volume of that VM, or one that was detached from it. If
 * no VM has the name, the name means the deleted VMs that had it.
 */
export function isOfVm(state: ClusterState, snapshot: Snapshot, name: string): boolean {
  if (state.vm(name) === undefined) return snapshot.vm === name;
  return volumesOf(state, snapshot).some(({ volume, vm }) =>
    'kind' in volume ? comesFrom(volume, name) : vm?.name === name,
  );
}

/** The members of the cluster that have the whole snapshot. */
export function holdersOf(state: ClusterState, snapshot: Snapshot): Host[] {
  return sourcesOf(state, snapshot).filter(({ id }) => holds(snapshot, id));
}

/** The members that can send a snapshot: its holders, and a host whose view has not ended. */
export function sourcesOf(state: ClusterState, snapshot: Snapshot): Host[] {
  return snapshot.holders.flatMap(({ hostId, missing }) => (missing === true ? [] : (state.host(hostId) ?? [])));
}

/**
 * Why a volume that is being restored cannot get its snapshot; undefined while a host can supply it. `origin` is what
 * the volume is filled from, and `place` is its host.
 */
export function originProblem(
  state: ClusterState,
  { origin, place }: Pick<VmVolume, 'origin' | 'place'>,
): string | undefined {
  const snapshot = origin?.type === 'snapshot' ? state.table('snapshot').get(origin.snapshot) : undefined;
  if (snapshot === undefined || isPending(snapshot)) return undefined;
  if (snapshot.failure !== undefined) {
    return `the data of ${snapshot.vm} could not be copied (${snapshot.failure}): delete this clone, and clone again`;
  }
  if (holdersOf(state, snapshot).some(({ id, reachable }) => reachable || id === place?.hostId)) return undefined;
  const hosts = snapshot.holders.map(({ host }) => host).join(', ');
  return `snapshot ${snapshot.name} is only on ${hosts}: bring such a host back, with its disk and its name`;
}

/**
 * Finds a snapshot of the line that the first host, the receiver, holds, so that only the difference needs sending. It picks
 * the one nearest to the Raft index `near`, other than the snapshot of that index itself. One that the sender lacks comes
 * later: its changes since then are known only if they have moved with the volume. A view counts too, but comes last if it
 * is on the receiver, which may then have to compare its whole volume.
 */
export function receiverBase(
  state: ClusterState,
  line: string,
  [receiver, sender]: readonly [number, number],
  near: number,
): { readonly snapshot: string; readonly uid: string } | undefined {
  const distance = ({ id }: Snapshot): number => Math.abs(snapshotIndex(id) - near);
  const knows = (snapshot: Snapshot, hostId: number): boolean => holds(snapshot, hostId) || hasViewed(snapshot, hostId);
  const rank = (snapshot: Snapshot): number =>
    2 * Number(hasViewed(snapshot, receiver)) + Number(!knows(snapshot, sender));
  // A failover has split the line. The old volume still shares the snapshot at which that happened.
  const stored = state.table('volume').get(state.indexes.snapshots.volumeOfLine(line));
  const splitSnapshot = state.table('snapshot').get(stored?.replaced?.snapshot);
  const [base] = [...snapshotsOf(state, { uid: line }), ...(splitSnapshot === undefined ? [] : [splitSnapshot])]
    .filter((snapshot) => distance(snapshot) > 0 && knows(snapshot, receiver))
    .sort((a, b) => rank(a) - rank(b) || distance(a) - distance(b));
  const part = base?.parts.find((one) => one.line === line) ?? base?.parts.find(({ name }) => name === stored?.name);
  return base === undefined || part === undefined ? undefined : { snapshot: base.id, uid: part.uid };
}
