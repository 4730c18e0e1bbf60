/** Notes on the restore of a snapshot. */

import { firstFew } from '../base/first-few.ts';
import { partOf } from '../machine/snapshot/restore.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { Transaction } from '../machine/state/transaction.ts';
import { draftUpdate } from '../machine/vm/update.ts';
import type { Note } from '../model/note.ts';
import type { Snapshot } from '../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';
import { snapshotGapNotes } from './backup-gaps.ts';
import { restoredSettingsNotes, rollbackNotes } from './vm-change.ts';

/** Yields notes on the volumes that the restore of a whole VM leaves alone, because only it or the snapshot has them. */
function* untouchedVolumeNotes(vm: Vm, snapshot: Snapshot): Generator<Note> {
  const later = vmVolumes(vm).flatMap((volume) => (partOf(snapshot, volume) === undefined ? volume.name : []));
  if (later.length > 0) {
    const message = `volume ${firstFew(later, 4)} came after snapshot ${snapshot.name}, and keeps its present data`;
    yield { code: 'LaterVolumesStay', message };
  }
  const parts = vmVolumes(vm).map((volume) => partOf(snapshot, volume));
  const gone = snapshot.parts.flatMap((part) => (parts.includes(part) ? [] : part.name));
  if (gone.length > 0) {
    const message = `volume ${firstFew(gone, 4)} was detached after snapshot ${snapshot.name}, and does not come back`;
    yield { code: 'DetachedVolumesStay', message };
  }
}

/** The notes on the restore of a whole VM. `before` is the state with `vm`, and `after` the one after the request. */
export function restoreNotes(
  before: ClusterState,
  after: ClusterState,
  vm: Vm,
  snapshot: Snapshot,
  withBuild = false,
): Note[] {
  const stops = after.vm(vm.name)?.stoppedForRestore !== undefined;
  const stop: Note = {
    code: 'StopsForRestore',
    message: `${vm.name} shuts down for the restore, and then starts again`,
  };
  // A VM that is still shutting down gets the snapshot's build later. The notes must describe it as it will be.
  const coming = stops && withBuild ? rolledBackFor(before, vm, snapshot) : undefined;
  return [
    ...(stops ? [stop] : []),
    ...restoredSettingsNotes(vm, coming ?? after.vm(vm.name)),
    // Unlike a rollback, a restore does not keep the present volumes.
    ...rollbackNotes(after, vm, coming).filter(({ code }) => code !== 'VolumesStay'),
    ...untouchedVolumeNotes(vm, snapshot),
    ...snapshotGapNotes(vm),
  ];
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
