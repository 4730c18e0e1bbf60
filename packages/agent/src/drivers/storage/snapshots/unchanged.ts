/** Finds out whether a snapshot would equal an earlier one. It writes nothing. */
import type { SnapshotAction } from '@n3x/core/ports/snapshots';
import { readFile } from '../../../base/disk.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import type { SnapshotStore } from './snapshot-store.ts';
import { isFirmwareVolume } from './view-choice.ts';

/** False in any doubt, and for volumes without marks, such as folders. */
export async function isUnchanged(
  { volumes: store, snapshots }: { readonly volumes: VolumeStore; readonly snapshots: SnapshotStore },
  { volumes, unlessSameAs: snapshot }: Extract<SnapshotAction, { type: 'take' }>,
): Promise<boolean> {
  if (snapshot === undefined) return false;
  for (const volume of volumes) {
    const found = await store.find(volume);
    const earlier = await snapshots.partOrView({ snapshot, uid: volume.uid });
    if (found === undefined || earlier === undefined || found.epoch < volume.writer) return false;
    if (isFirmwareVolume(volume)) {
      const before = await readFile(await earlier.driver.open(earlier.directory));
      // swtpm cuts off the zeros at the end of its file.
      const now = Buffer.concat([await readFile(found.image)], before.length);
      if (found.bytes > before.length || !now.equals(before)) return false;
    } else {
      const since = await earlier.history?.since(snapshot);
      if (since?.changes.length !== 0 || since.bytes !== found.bytes) return false;
    }
  }
  return true;
}
