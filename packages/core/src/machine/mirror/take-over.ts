/** Moves a mirrored volume to another host without copying it. */

import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { canTakeOver, poolEngine, type VolumeMirror } from '../../model/mirror/mirror.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { StoredVolume, VmVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';

/**
 * Returns the volume placed on `host`, and updates its mirror. No guest may be executing on the volume. With DRBD, the
 * former host becomes the peer. It has every acknowledged write until the new host records that it continues alone.
 */
export function takeOver<V extends VmVolume | StoredVolume>(tx: Transaction, volume: V, host: Host): V {
  const { place, mirror: link } = volume;
  const mirror = tx.state.table('mirror').get(link?.name);
  assert(place !== undefined && link !== undefined && mirror !== undefined, `${volume.uid} has a mirror`);
  const isCeph = link.engine === 'rbd';
  tx.put({ ...mirror, revision: tx.index, ...(isCeph ? { members: [{ hostId: host.id, epoch: 0 }] } : {}) });
  const message = `${host.name} takes ${volume.name} over from ${place.host}, without a copy`;
  tx.event({ kind: 'volume', name: volume.uid }, 'TakenOver', message);
  const peer = { hostId: place.hostId, host: place.host, inSync: true };
  const next: VolumeMirror = isCeph ? link : { ...link, peer };
  return { ...volume, place: { hostId: host.id, host: host.name, since: tx.index }, mirror: next };
}

/**
 * Whether the receiver of the live migration with this index has opened the mirror of a volume, and the log knows that.
 */
export function isOpenToReceiver(state: ClusterState, { mirror }: VmVolume, moveIndex: number): boolean {
  return state.table('mirror').get(mirror?.name)?.incoming?.epoch === moveIndex;
}

/**
 * Like {@link takeOver}, for the log entry that hands a running guest over. The receiving host has already opened the
 * mirror, and may write to it from now on.
 */
export function handOver(tx: Transaction, volume: VmVolume, host: Host): VmVolume {
  const taken = takeOver(tx, volume, host);
  const stored = tx.state.table('mirror').get(volume.mirror?.name);
  assert(stored?.incoming !== undefined, `${host.name} has opened ${volume.uid}`);
  const { incoming, ...mirror } = stored;
  const { epoch } = incoming;
  const members = mirror.members.map((one) => (one.hostId === host.id ? { ...one, epoch } : one));
  const formerClient = mirror.opened?.client;
  tx.put({ ...mirror, members, opened: incoming, ...(formerClient !== undefined && { formerClient }) });
  return { ...taken, writer: epoch };
}

/** Whether all data of a VM survives the loss of its host. */
export function isMirroredElsewhere(vm: Vm): boolean {
  const volumes = vmVolumes(vm).filter(({ created }) => created);
  if (volumes.some(({ origin }) => origin !== undefined)) return false;
  return volumes.length > 0 && volumes.every(({ mirror }) => mirror !== undefined && mirror.peer?.inSync !== false);
}

/**
 * Returns the name of a VM's peer if that host is reachable but still resyncing, so that the VM can move there soon.
 */
export function catchingUp(state: ClusterState, vm: Vm): string | undefined {
  const peers = vmVolumes(vm).flatMap(({ mirror }) => (mirror?.peer?.inSync === false ? mirror.peer : []));
  return peers.find(({ hostId }) => state.host(hostId)?.reachable === true)?.host;
}

/**
 * Deletes the mirrored volumes that a removed host still had to delete. Other hosts then delete what is left of them.
 */
export function finishMirroredDeletions(tx: Transaction, host: Host): void {
  const due = [...tx.state.table('volume').all()]
    .filter(({ deleting, place }) => deleting === true && place?.hostId === host.id)
    .filter(({ mirror, created, pool }) => mirror !== undefined || (!created && poolEngine(host, pool) !== undefined));
  for (const volume of due.sort((a, b) => (a.uid < b.uid ? -1 : 1))) tx.delete(volume);
}

/**
 * Applies `volumeMove` to a mirrored volume without a VM. The move is done immediately, even if the volume's host is
 * lost.
 */
export function moveMirrored(tx: Transaction, volume: StoredVolume, link: VolumeMirror, hostName: string): Verdict {
  const { uid, pool } = volume;
  const host = tx.state.hostByName(hostName);
  if (host === undefined) return notFound('host', hostName);
  if (volume.place?.hostId === host.id) return unchanged({ hostId: host.id });
  const refuse = (why: string): Verdict =>
    no(ERROR_CODES.refused, `volume ${uid} cannot be moved to ${host.name}: ${why}`, { uid, host: host.name });
  if (volume.origin !== undefined) return refuse('it is being restored: try again when that is done');
  if (!canTakeOver(volume, host)) {
    const only =
      link.peer === undefined ? `a host with the Ceph pool ${pool}` : `${link.peer.host}, while it is in sync,`;
    return refuse(`it is mirrored, so only ${only} can take it over`);
  }
  if (!host.reachable) return refuse('that host is unreachable');
  tx.put(takeOver(tx, volume, host));
  return done({ hostId: host.id });
}
