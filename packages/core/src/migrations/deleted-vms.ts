/** Before command format 9, a detached volume knew only the name of its last VM, which a later VM may have. */
import { snapshotIndex } from '../model/snapshot/snapshot.ts';
import type { Vm } from '../model/vm/vm.ts';
import { comesFrom, lineOf, type StoredVolume } from '../model/volume/volume.ts';
import type { Records } from './records.ts';

/** Tells whether a detached volume has the name of a renamed VM as `formerVm`, but was left by another VM. */
type IsForeign = (volume: StoredVolume, vm: Vm) => boolean;

/** Judges by the events, as far as the history still has them. */
function byEvents({ state }: Records): IsForeign {
  const renameIndexes = new Map<string, number>();
  const keptAtMs = new Map<string, number>();
  for (const { about, reason, index, atMs } of state.events()) {
    if (about.kind === 'vm' && reason === 'Renamed') renameIndexes.set(about.name, index);
    // Only the deletion of a VM has this event.
    if (about.kind === 'volume' && reason === 'Kept') keptAtMs.set(about.name, atMs);
  }
  // A rename changes the records of all volumes that it takes along.
  return ({ uid, modifiedIndex, createdAtMs }, { name }) =>
    modifiedIndex < (renameIndexes.get(name) ?? 0) || keptAtMs.get(uid) === createdAtMs;
}

/** Judges by the last snapshot: a VM that is gone has taken it, and no later assignment has written to the volume. */
function bySnapshots({ state }: Records): IsForeign {
  const living = new Set([...state.vms()].map(({ uid }) => uid));
  const last = new Map<string, { readonly index: number; readonly vmUid: string }>();
  for (const { id, of, parts } of state.table('snapshot').all()) {
    const index = snapshotIndex(id);
    for (const { line } of parts)
      if (of !== undefined && index > (last.get(line)?.index ?? 0)) last.set(line, { index, vmUid: of.uid });
  }
  return (volume, { assignment }) => {
    const snapshot = last.get(lineOf(volume));
    if (snapshot === undefined || living.has(snapshot.vmUid)) return false;
    return volume.writer < snapshot.index && volume.writer !== assignment?.epoch;
  };
}

/**
 * Marks the volumes whose last VM is gone: no VM has its name, or one that is younger than the detachment, or one that
 * got the name by a rename. No record has the time of a rename, so a volume without a sign of another VM stays with it.
 */
export function markVolumesOfDeletedVms(records: Records): void {
  const vms = new Map([...records.state.vms()].map((vm) => [vm.name, vm]));
  const signs = [byEvents(records), bySnapshots(records)];
  for (const volume of [...records.state.table('volume').all()]) {
    if (!comesFrom(volume, volume.formerVm) || volume.deleting === true) continue;
    const vm = vms.get(volume.formerVm);
    const isGone =
      vm === undefined ||
      volume.createdAtMs < vm.createdAtMs ||
      (vm.renamed !== undefined && signs.some((isForeign) => isForeign(volume, vm)));
    if (isGone) records.put({ ...volume, vmDeleted: true });
  }
}
