/** Finds a mirror together with its volume, and changes that volume wherever it is stored. */

import type { Mirror, VolumeMirror } from '../../model/mirror/mirror.ts';
import { streamOf } from '../../model/move/move.ts';
import { isPending } from '../../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { StoredVolume, VmVolume, VolumePlace } from '../../model/volume/volume.ts';
import { snapshotsOf } from '../snapshot/find.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { volumeOf } from '../volume/volume-of.ts';

/** A mirror that is in use. */
export interface Mirrored {
  readonly mirror: Mirror;
  readonly volume: VmVolume | StoredVolume;
  /** The volume's own field `mirror`, which names the mirror and its peer. */
  readonly link: VolumeMirror;
  /** The host that has the volume. */
  readonly place: VolumePlace;
  readonly vm: Vm | undefined;
  /** Whether a snapshot of the volume is still pending. */
  readonly isRead: boolean;
}

/** The mirror with this name; undefined when it does not exist or its volume no longer refers to it. */
export function findMirrored(state: ClusterState, name: string): Mirrored | undefined {
  const mirror = state.table('mirror').get(name);
  const found = mirror === undefined ? undefined : volumeOf(state, mirror.volume);
  if (mirror === undefined || found === undefined) return undefined;
  const { mirror: link, place } = found.volume;
  if (link?.name !== name || place === undefined) return undefined;
  return { ...found, mirror, link, place, isRead: snapshotsOf(state, found.volume).some(isPending) };
}

/**
 * Returns the epoch under which a host may open the mirror while its owner still has it open: the index of the live
 * migration to that host. Undefined for any other host.
 */
export function incomingEpoch({ vm }: Mirrored, hostId: number): number | undefined {
  const stream = vm && streamOf(vm);
  return stream?.targetId === hostId ? stream.index : undefined;
}

/** Changes fields of a volume, with or without a VM. */
export function changeVolume(
  tx: Transaction,
  uid: string,
  changes: Partial<Pick<VmVolume, 'mirror' | 'writer'>>,
): void {
  const stored = tx.state.table('volume').get(uid);
  const vm = volumeOf(tx.state, uid)?.vm;
  if (stored !== undefined) tx.put({ ...stored, ...changes });
  else if (vm !== undefined) {
    tx.put({ ...vm, volumes: vmVolumes(vm).map((one) => (one.uid === uid ? { ...one, ...changes } : one)) });
  }
}
