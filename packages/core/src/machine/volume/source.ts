/** Names the snapshot, backup or file that a volume is restored from. */
import { shortId } from '../../model/backup/vm-backups.ts';
import type { VolumeSource } from '../../model/volume/volume.ts';
import { jobFilling } from '../backup/queue.ts';
import type { OwnedVolume } from '../snapshot/find.ts';
import type { ClusterState } from '../state/state.ts';

/**
 * Returns where a volume got its data from, or is getting it from while its `origin` is set. Undefined when that is not
 * known.
 */
export function sourceOf(
  state: ClusterState,
  { volume: { uid, origin, madeFrom }, vm }: OwnedVolume,
): VolumeSource | undefined {
  if (origin === undefined) return madeFrom;
  if (origin.type === 'empty') return undefined;
  if (origin.type === 'snapshot') {
    const { name = origin.snapshot, purpose, vm: source = '' } = state.table('snapshot').get(origin.snapshot) ?? {};
    if (purpose === 'clone') return { type: 'clone', name: source };
    return { type: purpose === 'replica' ? 'replica' : 'snapshot', name };
  }
  // The data comes from a backup or a file, and the job that reads it knows which.
  const job =
    vm === undefined
      ? jobFilling(state, uid)
      : [...state.table('backup').all()].find(({ creates }) => creates?.uid === vm.uid);
  if (job === undefined) return undefined;
  return job.backup === undefined ? { type: 'file' } : { type: 'backup', name: shortId(job.backup) };
}
