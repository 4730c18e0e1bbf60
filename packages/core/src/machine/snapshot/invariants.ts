/**
 * Invariants of snapshots. They are written from the rules, independently of `apply`. A "line" is the history of a
 * volume, which its replacement continues after a restore or a failover. A snapshot has a `moment` once it was taken.
 * Its `holders` have it, and its `targets` must fetch it.
 */
import { type Snapshot, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import { lineOf } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';

function checkSnapshot(state: ClusterState, snapshot: Snapshot, found: string[]): void {
  const { id, moment, failure, holders, targets, parts } = snapshot;
  const report = (what: string): void => void found.push(`snapshot ${id} ${what}`);
  if (snapshotIndex(id) > state.index) report('refers to a future index');
  if (moment !== undefined && failure !== undefined) report('was taken and has failed');
  // A snapshot has holders exactly if it was taken.
  if ((moment === undefined) !== (holders.length === 0)) report(`has ${holders.length} holders`);
  if (moment === undefined && targets.length > 0) report('has targets before it was taken');
  for (const list of [holders, targets]) {
    if (new Set(list.map(({ hostId }) => hostId)).size < list.length) report('lists a host twice');
  }
  for (const { line } of parts) if (!state.indexes.snapshots.ofLine(line).includes(id)) report('is not indexed');
}

/** Checks all snapshots, and the volumes that depend on them. */
export function checkSnapshots(state: ClusterState, found: string[]): void {
  for (const snapshot of state.table('snapshot').all()) checkSnapshot(state, snapshot, found);
  const lines = new Map<string, string>();
  const stored = [...state.table('volume').all()].filter(({ deleting }) => deleting !== true);
  for (const volume of [...[...state.vms()].flatMap(vmVolumes), ...stored]) {
    const { uid, origin } = volume;
    const other = lines.get(lineOf(volume));
    if (other !== undefined) found.push(`volumes ${uid} and ${other} continue the same line`);
    lines.set(lineOf(volume), uid);
    if (origin?.type !== 'snapshot') continue;
    const snapshot = state.table('snapshot').get(origin.snapshot);
    // Only a clone may depend on a snapshot that has not been taken yet.
    const mayBeUsed = snapshot?.moment !== undefined || snapshot?.purpose === 'clone';
    if (!mayBeUsed || !snapshot.parts.some((part) => part.uid === origin.uid)) {
      found.push(`volume ${uid} is made from ${origin.uid} in snapshot ${origin.snapshot}, which does not exist`);
    }
  }
}
