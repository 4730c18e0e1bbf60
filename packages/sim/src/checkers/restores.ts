/**
 * Checks restores in place, which give an existing VM the data of a backup. It compares the outcome of each job with
 * what the hosts have really written, and with their guests.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { BackupJob, Replaces } from '@n3x/core/model/backup/backup-job';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const RESTORED_IN_PLACE = rule('S8 restored-in-place', {
  summary: 'a restore in place gives a stopped VM the data of its backup and keeps the old data, or changes nothing',
  promise:
    'After a restore in place, the VM has the data of the backup, and its old volumes stay. A failed one leaves nothing.',
  broken: 'The job has ended with other volumes than it says. Look at the entry that has ended it.',
  shows: ['clients', 'applies'],
});

/** The facts at the moment when a job ends. */
export interface RestoreContext {
  readonly state: ClusterState;
  /** The VM before the entry; undefined if the entry has not changed it. */
  readonly before: Vm | undefined;
  /** The contents of the backup's volumes. */
  readonly saved: readonly number[];
  /** The content that a host has given each restored volume, by its uid. */
  readonly filled: ReadonlyMap<string, number>;
  /** Whether the guest runs on the job's host. */
  readonly runs: boolean;
}

/**
 * For a job that has succeeded, describes how the VM lacks the backup's data or has lost its old volumes. Undefined if
 * all is right.
 */
function whyNotRestored(
  { name, volumes }: Replaces,
  { state, before, saved, filled, runs }: RestoreContext,
): string | undefined {
  if (before === undefined) return 'has not changed';
  if (runs) return 'still runs on its old volumes';
  for (const old of vmVolumes(before)) {
    const position = volumes.findIndex((one) => one.name === old.name);
    const now = state.vm(name)?.volumes?.find((one) => one.name === old.name);
    if (position < 0 && now?.uid !== old.uid) return `has lost its volume ${old.name}, which the backup lacks`;
    // An excluded volume that was lost with its host comes back empty.
    if (position < 0 || (position >= saved.length && state.host(old.place?.hostId) === undefined)) continue;
    const content = now && filled.get(now.uid);
    if (content === undefined || content !== saved[position])
      return `has ${old.name} at ${content}, and the backup at ${saved[position]}`;
    const kept = state.table('volume').get(old.uid);
    if (old.created && old.origin === undefined && (kept === undefined || kept.deleting))
      return `has lost its old volume ${old.uid}`;
  }
  return undefined;
}

/** For a job that has not succeeded, reports a new volume that it has left behind. */
function whyNotUndone({ volumes }: Replaces, { state }: RestoreContext): string | undefined {
  const leftover = volumes.find(({ uid }) => {
    const stored = state.table('volume').get(uid);
    return stored === undefined ? state.indexes.volumeOwner(uid) !== undefined : stored.deleting !== true;
  });
  return leftover && `still has the new volume ${leftover.uid}`;
}

/** Throws a `Violation` unless the outcome of a job that has just ended matches the VM's volumes. */
export function checkRestoredInPlace({ name, state }: BackupJob, replaces: Replaces, context: RestoreContext): void {
  const why = (state === 'done' ? whyNotRestored : whyNotUndone)(replaces, context);
  if (why !== undefined)
    throw new Violation(RESTORED_IN_PLACE, `job ${name} is ${state}, but VM ${replaces.name} ${why}`);
}
