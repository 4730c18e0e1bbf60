/**
 * Tracks the writing of a mirror's initial content: a file system, an image, a snapshot or a backup. The volume's host
 * writes it through the open device. No guest starts and no other host takes over until the log records the content as
 * complete. See docs/internals/decisions/mirror-copies.md.
 */
import { vmVolumes } from '../../model/vm/vm.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import { applyVolumeRestored } from '../volume/settings.ts';
import { applyVolumesCreated } from '../volume/volume.ts';
import { awaitsContent } from './awaited.ts';
import type { MirrorCommand } from './commands.ts';
import { findMirrored, type Mirrored } from './mirrored.ts';

function withoutMirror<V extends VmVolume>({ mirror: _, ...volume }: V) {
  return volume;
}

/**
 * Detaches a lost, unfinished mirror from its volume. The mirror's members then delete it, and the volume's host asks
 * for a new mirror.
 */
function abandonMirror(tx: Transaction, { volume, vm, place }: Mirrored): Verdict {
  const { uid, name } = volume;
  // Only a volume without a VM is a record of its own, with a `kind`.
  if ('kind' in volume) tx.put(withoutMirror(volume));
  if (vm !== undefined)
    tx.put({ ...vm, volumes: vmVolumes(vm).map((one) => (one.uid === uid ? withoutMirror(one) : one)) });
  const message = `${place.host} has lost the unfinished mirror of ${name}, and begins another`;
  tx.event({ kind: 'volume', name: uid }, 'VolumeFailed', message, 'warning');
  return done();
}

/** Records that the content is complete, which makes the volume count as restored or created. */
function finish(tx: Transaction, { mirror: { isBegun: _, ...mirror }, volume, vm, place }: Mirrored): Verdict {
  const { hostId } = place;
  // A volume that already counts as created was being restored. Any other is a new volume of its VM.
  if (volume.created) {
    tx.put(mirror);
    return applyVolumeRestored(tx, { type: 'volumeRestored', hostId, uid: volume.uid });
  }
  if (vm?.assignment?.hostId !== hostId) return unchanged();
  tx.put(mirror);
  const { name, uid, assignment } = vm;
  const volumes = [volume.uid];
  return applyVolumesCreated(tx, { type: 'volumesCreated', hostId, name, uid, epoch: assignment.epoch, volumes });
}

/**
 * Applies `mirrorContent`. Only the first report of `whole` or `lost` counts, so that no attempt overwrites content
 * that the log has accepted.
 */
export function applyMirrorContent(tx: Transaction, { hostId, name, stage }: MirrorCommand<'mirrorContent'>): Verdict {
  const known = findMirrored(tx.state, name);
  if (known?.place.hostId !== hostId || !awaitsContent(known.volume)) return unchanged();
  // `begun` counts only before the writing has begun. `whole` and `lost` count only after that.
  if ((stage === 'begun') === (known.mirror.isBegun === true)) return unchanged();
  if (stage !== 'begun') return stage === 'lost' ? abandonMirror(tx, known) : finish(tx, known);
  tx.put({ ...known.mirror, isBegun: true });
  return done();
}
