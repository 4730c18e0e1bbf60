/**
 * Invariants of snapshots. They are written from the rules, independently of `apply`. A "line" is the history of a
 * volume, which its replacement continues after a restore or a failover.
 */
import { type Snapshot, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import { lineOf } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';

function checkSnapshot(state: ClusterState, snapshot: Snapshot, found: string[]): void {
  const { id, moment, failure, holders, targets, parts } = snapshot;
  const wrong = (what: string): void => void found.push(`snapshot ${id} ${what}`);
  if (snapshotIndex(id) > state.index) wrong('refers to a future index');
  if (moment !== undefined && failure !== undefined) wrong('was taken and has failed');
  if ((moment === undefined) !== (holders.length === 0)) wrong(`has ${holders.length} holders`);
  if (moment === undefined && targets.length > 0) wrong('has targets before it was taken');
  for (const list of [holders, targets]) {
    if (new Set(list.map(({ hostId }) => hostId)).size < list.length) wrong('lists a host twice');
  }
  for (const { line } of parts) if (!state.indexes.snapshots.ofLine(line).includes(id)) wrong('is not indexed');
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
    const mayBeUsed = snapshot?.moment !== undefined || snapshot?.purpose === 'clone';
    if (!mayBeUsed || !snapshot.parts.some((part) => part.uid === origin.uid)) {
      found.push(`volume ${uid} is made from ${origin.uid} in snapshot ${origin.snapshot}, which does not exist`);
    }
  }
}
