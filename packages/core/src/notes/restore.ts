/** Notes on the restore of a snapshot. */

import { firstFew } from '../base/first-few.ts';
import { partOf } from '../machine/snapshot/restore.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { Transaction } from '../machine/state/transaction.ts';
import { draftUpdate } from '../machine/vm/update.ts';
import type { Note } from '../model/note.ts';
import type { Snapshot } from '../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';

/** Returns a note if a VM shuts down for the restore. `vm` is its record after the request. */
export function stopNotes(vm: Vm | undefined): Note[] {
  if (vm?.stoppedForRestore === undefined) return [];
  return [{ code: 'StopsForRestore', message: `${vm.name} shuts down for the restore, and then starts again` }];
}

/**
 * Returns a note, for the restore of a whole VM, on the volumes that were added after the snapshot and keep their data.
 */
export function laterVolumeNotes(vm: Vm, snapshot: Snapshot): Note[] {
  const later = vmVolumes(vm).flatMap((volume) => (partOf(snapshot, volume) === undefined ? volume.name : []));
  if (later.length === 0) return [];
  const message = `volume ${firstFew(later, 4)} came after snapshot ${snapshot.name}, and keeps its present data`;
  return [{ code: 'LaterVolumesStay', message }];
}

/**
 * Returns the VM as it will be with the snapshot's build, which it gets once it has stopped. Undefined if it has that
 * build already.
 */
export function rolledBackFor(state: ClusterState, vm: Vm, { of }: Snapshot): Vm | undefined {
  // `of.build` is the generation of the build that the VM had at the snapshot.
  const past = vm.revisions?.find(({ generation }) => generation === of?.build && generation !== vm.revision?.restores);
  const draft = past && draftUpdate(new Transaction(state, state.index, 0), vm, { spec: past.spec, restores: past });
  return draft !== undefined && 'vm' in draft ? draft.vm : undefined;
}
