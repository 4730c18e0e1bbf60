/**
 * Lets a VM's snapshots follow it when a user undoes a restore or a failover. They belong to the line of the volume
 * that the VM gives up, and would be deleted with it. A volume has a `line` only if a restore or a failover has
 * replaced it, or made it.
 */
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { createdIndexOf, lineOf, type StoredVolume, type VmVolume } from '../../model/volume/volume.ts';
import { inForce } from '../in-force.ts';
import type { Transaction } from '../state/transaction.ts';
import { snapshotsOf } from './find.ts';
import { isOldLine } from './restore.ts';
import { putWithTargets } from './snapshot.ts';
import { userAndScheduledSnapshots } from './standing.ts';

const HAND_OVER_SINCE = 9;

/** Moves the snapshots of users and schedules. Replicas stay, because they stand for the present data of their volume. */
function handOver(tx: Transaction, from: StoredVolume, to: VmVolume): void {
  const takenNames = new Set(snapshotsOf(tx.state, to).map(({ name }) => name));
  for (const snapshot of userAndScheduledSnapshots(tx.state, from)) {
    const part = snapshot.parts.find(({ line }) => line === lineOf(from));
    // A volume cannot be restored from a snapshot that is larger than itself.
    if (snapshot.moment === undefined || part?.fsType !== to.fsType || part.sizeMib > to.sizeMib) continue;
    if (snapshot.parts.some(({ line }) => line === lineOf(to))) continue;
    const parts = snapshot.parts.map((one) => (one === part ? { ...one, line: lineOf(to) } : one));
    putWithTargets(tx, { ...snapshot, parts, name: takenNames.has(snapshot.name) ? snapshot.id : snapshot.name });
  }
}

/** Whether a VM has given up this volume, which a restore or a failover had brought or taken before. */
function wasGivenUp({ line, replaced, deleting, standalone }: StoredVolume): boolean {
  return line !== undefined && (replaced ?? deleting ?? standalone) === undefined;
}

/**
 * Whether `volume` was replaced on the line of `givenUp`. Names cannot tell that once their VM is deleted, because any
 * later VM may have the same ones.
 */
function isOfSameHistory(tx: Transaction, givenUp: StoredVolume, volume: VmVolume): boolean {
  const line = lineOf(givenUp);
  const parts = snapshotsOf(tx.state, givenUp).flatMap((snapshot) => snapshot.parts.filter((one) => one.line === line));
  // A line is named after its first volume. One entry makes a replacement, and the new line of what it replaces.
  return [line, givenUp.uid, ...parts.map(({ uid }) => uid)].some(
    (uid) =>
      uid === volume.uid || (isOldLine(lineOf(volume)) && createdIndexOf(uid) === createdIndexOf(lineOf(volume))),
  );
}

/** Call this after the detached volume `back` was attached to the VM `name`. */
export function takeSnapshotsAlong(tx: Transaction, name: Vm['name'], back: StoredVolume): void {
  if (back.line === undefined || back.formerVm !== name || !inForce(tx.state, HAND_OVER_SINCE)) return;
  const volume = tx.state.vm(name)?.volumes?.find(({ uid }) => uid === back.uid);
  if (volume === undefined) return;
  // `createdAtMs` is the time at which a volume was detached.
  const [last] = [...tx.state.table('volume').all()]
    .filter((one) => one.formerVm === name && one.vmDeleted === back.vmDeleted)
    .filter((one) => one.name === volume.name && wasGivenUp(one))
    .filter((one) => one.vmDeleted !== true || isOfSameHistory(tx, one, volume))
    .sort((a, b) => b.createdAtMs - a.createdAtMs || (a.uid < b.uid ? -1 : 1));
  if (last !== undefined && (back.replaced !== undefined || last.createdAtMs >= back.createdAtMs))
    handOver(tx, last, volume);
}

/**
 * Call this before a detached volume is deleted. Its VM may have got the replaced volume back in another way: through
 * `from` in its spec, or in an older command format.
 */
export function rescueSnapshots(tx: Transaction, doomed: StoredVolume): void {
  if (!wasGivenUp(doomed) || isOldLine(lineOf(doomed)) || !inForce(tx.state, HAND_OVER_SINCE)) return;
  const volume = vmVolumes(tx.state.vm(doomed.formerVm) ?? {}).find(({ name }) => name === doomed.name);
  if (volume?.line === undefined || !isOldLine(volume.line)) return;
  if (doomed.vmDeleted !== true || isOfSameHistory(tx, doomed, volume)) handOver(tx, doomed, volume);
}
