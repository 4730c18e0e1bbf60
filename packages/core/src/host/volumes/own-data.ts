/** Decides what a host may do to data that lies at a guest's own path, or that a volume shares with snapshots. Pure. */

import { inForce } from '../../machine/in-force.ts';
import { partOf } from '../../machine/snapshot/restore.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import { snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { lineOf } from '../../model/volume/volume.ts';
import type { PartRef } from '../../ports/snapshots.ts';

/**
 * Whether the data of a volume must leave its path once the guest no longer runs with it here, so that nobody mistakes it
 * for the live data. It stays if n3x has never taken it over, and if others use it too.
 */
export function mustVacate(state: ClusterState, uid: string): boolean {
  const volume = volumeOf(state, uid)?.volume;
  return volume?.created === true && volume.declared?.isShared !== true;
}

/**
 * The parts of snapshots that a host may give up, so that a volume gets their files without a copy. They have brought the
 * volume's data to this host, where they protect nothing, and no restore waits for them.
 */
export function expendableParts(state: ClusterState, hostId: number, uid: string): PartRef[] {
  const volume = volumeOf(state, uid)?.volume;
  if (volume?.place?.hostId !== hostId || !inForce(state, 9)) return [];
  const { snapshots } = state.indexes;
  const isAwaited = (id: string) =>
    snapshots.usersOf(id).some((user) => volumeOf(state, user)?.volume.origin !== undefined);
  const { since } = volume.place;
  return snapshots.ofLine(lineOf(volume)).flatMap((id) => {
    const snapshot = state.table('snapshot').get(id);
    // A later snapshot is for other hosts. If the log lacks its report, this host would take it a second time.
    if (snapshot?.moment === undefined || snapshotIndex(id) > since) return [];
    const part = snapshot.purpose === 'replica' || snapshot.purpose === 'move' ? partOf(snapshot, volume) : undefined;
    return part === undefined || isAwaited(id) ? [] : { snapshot: id, uid: part.uid };
  });
}
